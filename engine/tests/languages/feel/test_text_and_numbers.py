"""Functions for text, numbers and JSON."""

import pytest
from tests.languages.feel.evaluation import evaluate, failure_of, written


@pytest.mark.parametrize(
    ("text", "result"),
    [
        (r'"line\nnext \u00e9 \"quoted\""', r'"line\nnext é \"quoted\""'),
        ('string length("naïve 😀")', "7"),
        ('substring("invoice", 3)', '"voice"'),
        ('substring("invoice", -5, 2)', '"vo"'),
        ('substring("invoice", 3, 99)', '"voice"'),
        ('upper case("é")', '"É"'),
        ('lower case("ABC")', '"abc"'),
        ('substring before("a@b.eu", "@")', '"a"'),
        ('substring after("a@b.eu", "@")', '"b.eu"'),
        ('substring after("a@b.eu", "#")', '""'),
        ('contains("invoice", "voice")', "true"),
        ('starts with("invoice", "in")', "true"),
        ('ends with("invoice", "in")', "false"),
        ('trim("  a ")', '"a"'),
        ('is blank(" ")', "true"),
        ('string join(["a", null, "b"], ", ")', '"a, b"'),
        ('string join(["a", "b"], ", ", "<", ">")', '"<a, b>"'),
        ('to base64("FEEL")', '"RkVFTA=="'),
        ("string(1.50)", '"1.50"'),
        ('string([1, "a", null, {b: @"P1D"}])', r'"[1, \"a\", null, {b:P1D}]"'),
        ("string(null)", "null"),
        ("upper case(coupon)", "null"),
        ("string length(uuid())", "36"),
    ],
)
def test_text(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ('matches("order 17", "[0-9]+$")', "true"),
        ('matches("ORDER", "order")', "false"),
        ('matches("ORDER", "order", "i")', "true"),
        (r'matches("a\nb", "a.b")', "false"),
        (r'matches("a\nb", "a.b", "s")', "true"),
        ('matches("ab", "a b", "x")', "true"),
        ('matches("e", "[a-z-[aeiou]]")', "false"),
        ('replace("2024-01-31", "([0-9]+)-([0-9]+)-([0-9]+)", "$3.$2.$1")', '"31.01.2024"'),
        ('split("a;b;;c", ";")', '["a", "b", "", "c"]'),
        ('extract("items 12 and 34", "[0-9]+")', '["12", "34"]'),
    ],
)
def test_regular_expressions(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ('number("1200.5")', "1200.5"),
        ('number("1.200,5", ".", ",")', "1200.5"),
        ("decimal(2.5, 0)", "2"),
        ("decimal(1 / 3, 2)", "0.33"),
        ("floor(-1.5)", "-2"),
        ("ceiling(1.234, 2)", "1.24"),
        ("round up(1.21, 1)", "1.3"),
        ("round down(-1.29, 1)", "-1.2"),
        ("round half up(2.5, 0)", "3"),
        ("round half down(2.5, 0)", "2"),
        ("abs(-5)", "5"),
        ('abs(@"-P1D")', '@"P1D"'),
        ("modulo(-7, 3)", "2"),
        ("modulo(7, -3)", "-2"),
        ("sqrt(2.25)", "1.5"),
        ("decimal(exp(1), 5)", "2.71828"),
        ("decimal(log(10), 5)", "2.30259"),
        ("even(4)", "true"),
        ("odd(-3)", "true"),
        ("random number() in [0..1)", "true"),
    ],
)
def test_numbers(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        (r'from json("{\"a\": [1, 2.50]}").a', "[1, 2.50]"),
        ('to json({a: [1, null], b: @"2024-01-31"})', r'"{\"a\":[1,null],\"b\":\"2024-01-31\"}"'),
        ('is(@"10:00:00Z", @"10:00:00+00:00")', "true"),
        ('is(@"10:00:00Z", @"11:00:00+01:00")', "false"),
        ("is defined(unknown)", "false"),
        ("is defined(order.total)", "true"),
        ("get or else(coupon, 0)", "0"),
        ("not(paid)", "false"),
        ("not(coupon)", "null"),
        ("assert(amount, amount > 0)", "120"),
        ('substring(start position: 3, string: "invoice")', '"voice"'),
        ("decimal(scale: 1, n: 1.25)", "1.2"),
        ("sum(list: codes)", "6"),
        ("string length([customer])", "3"),
        ("count(amount)", "1"),
    ],
)
def test_functions_for_any_value(text, result):
    assert written(text) == result


def test_each_uuid_is_a_new_one():
    assert evaluate("uuid()") != evaluate("uuid()")


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("string length(amount)", "string length() does not work for number"),
        ('number("many")', "number(): the text is not a number"),
        ('number("1", ".", ".")', "number(): the separators must differ: comma, point or, for grouping, space"),
        ('substring("a", 0)', "substring(): positions start at 1 or -1, and the length cannot be negative"),
        ("sqrt(-1)", "sqrt() has no result for these values"),
        ("log(0)", "log(): only numbers above 0 have a logarithm"),
        ("modulo(1, 0)", "modulo() has no result for these values"),
        ("decimal(1, 9999)", "decimal(): the scale must be from -6111 to 6176"),
        ('matches("a", "a", "q")', "matches(): the valid flags are s, m, i and x, not 'q'"),
        ("not(amount)", "not() does not work for number"),
        ('assert(amount, amount > 500, "the amount is too small")', "the amount is too small"),
    ],
)
def test_failures(text, reason):
    assert failure_of(text) == f"'={text}': {reason}"


def test_a_wrong_pattern_and_wrong_json_are_quoted():
    assert "'(a' is not a regular expression" in failure_of('matches("a", "(a")')
    assert "this JSON cannot be read" in failure_of('from json("{")')
