"""Calculations, comparisons and logic."""

import pytest
from tests.languages.feel.evaluation import failure_of, written


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("2 + 3 * 4", "14"),
        ("(2 + 3) * 4", "20"),
        ("10 - 4 - 3", "3"),
        ("-3 ** 2", "9"),
        ("7 / 2", "3.5"),
        ("price + 0.20 = 0.30", "true"),
        ("2 / 3", "0.6666666666666666666666666666666667"),
        ("1.5e3", "1500"),
        (".5 * 2", "1"),
        ("9999999999999999999999999999999999 + 1", "10000000000000000000000000000000000"),
        ('"no. " + string(amount)', '"no. 120"'),
    ],
)
def test_calculations_are_exact(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("amount >= 120", "true"),
        ("amount != 120", "false"),
        ('customer < "Bob"', "true"),
        ("coupon = null", "true"),
        ("amount = null", "false"),
        ("amount between 100 and 120", "true"),
        ("[1, 2] = [1, 2.0]", "true"),
        ("{a: 1, b: 2} = {b: 2, a: 1}", "true"),
        ("{a: 1} = {a: 2}", "false"),
        ("amount > coupon", "null"),
        ("amount > unknown", "null"),
    ],
)
def test_comparisons(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("paid and amount > 100", "true"),
        ("not(paid) or amount > 100", "true"),
        ("false or true and false", "false"),
        ("coupon and false", "false"),
        ("coupon or true", "true"),
        ("coupon and true", "null"),
        ("coupon or false", "null"),
    ],
)
def test_logic_treats_null_as_unknown(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("amount in (100, 120)", "true"),
        ("amount in (< 50, > 110)", "true"),
        ("amount in [100..120)", "false"),
        ("amount in ([0..50], 120)", "true"),
        ("2 in codes", "true"),
        ('customer in ("Bob", "Eve")', "false"),
        ("amount in > 100", "true"),
        ("amount in []", "false"),
    ],
)
def test_a_value_is_tested_against_several(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("amount instance of number", "true"),
        ("customer instance of number", "false"),
        ("coupon instance of string", "false"),
        ("codes instance of list<number>", "true"),
        ("mixed instance of list<number>", "false"),
        ("order instance of context<total: number>", "true"),
        ('@"P1D" instance of days and time duration', "true"),
        ("[1..2] instance of range<number>", "true"),
        ("(function(a) a) instance of function<number> -> number", "true"),
    ],
)
def test_types(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("customer > 5", "> does not work for string and number"),
        ('amount = "120"', "= does not work for number and string"),
        ('"no. " + amount', "+ does not work for string and number"),
        ("amount / 0", "division by zero"),
        ("0 ** -1", "** has no result for these values"),
        ("10 ** 9999", "** has no result for these values"),
        ("-customer", "- does not work for string"),
        ("customer and true", "and does not work for string and boolean"),
        ('amount in ("1", "2")', "in does not work for number and list of string"),
        ("[5..1]", "the start of a range must not be above its end"),
        ('[1.."z"]', ".. does not work for number and string"),
        ("paid and customer > 5", "> does not work for string and number in customer > 5"),
        ("today().length", ".length does not work for date"),
    ],
)
def test_operator_errors_name_the_expression_and_the_types(text, reason):
    assert failure_of(text) == f"'={text}': {reason}"


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("customer > 5 or paid", "true"),
        ("paid or customer > 5", "true"),
        ("customer > 5 and amount = 0", "false"),
        ("some code in mixed satisfies code = 1", "true"),
        ("every code in mixed satisfies code = 2", "false"),
        ("get or else(amount / 0, -1)", "-1"),
        ('is defined(date("soon"))', "false"),
        ('date("soon") = null', "true"),
        ('null != number("many")', "false"),
    ],
)
def test_an_error_in_an_irrelevant_operand_is_ignored(text, result):
    assert written(text) == result
