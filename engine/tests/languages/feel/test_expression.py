"""Expression syntax, error messages and JSON conversion."""

from decimal import Decimal

import pytest
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, as_text, decode_json, encode_json
from flowplane_engine.languages.feel.expression import compile_text
from tests.languages.feel.evaluation import evaluate, failure_of, written


@pytest.mark.parametrize(
    "text",
    [
        "=amount>100",
        "  = amount > 100  ",
        "=\n  amount\n    > 100\n",
        "=\tamount\u00a0>\u200b 100\r\n",
        '=status = "new"',
        "=status = “new”",
        "=status = „new“",
        "= amount > 100 // only large orders",
        "= /* only\nlarge */ amount > 100",
        "=Monthly  Total > 100",
        "=Monthly\nTotal > 100",
        "=`order-id` = 7",
        "=größe > 100 and größe < 200",
    ],
)
def test_common_spellings_of_a_condition_are_accepted(text):
    variables = {"amount": 150, "status": "new", "Monthly Total": 150, "order-id": 7, "größe": 150}
    expression = Expression(text)
    assert not expression.error
    assert expression.evaluate(Context(variables, 0), "boolean") is True


def test_a_text_without_an_equals_sign_is_a_constant():
    expression = Expression("amount > 100")
    assert expression.is_constant
    assert expression.evaluate(Context({}, 0), "string") == "amount > 100"


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "character 1: expected a value, found the end"),
        ("amount > ", "character 10: expected a value, found the end"),
        ("amount > > 5", "character 10: expected a value, found '>'"),
        ("amount\n  > (5", "line 2, character 7: expected ',' or ')', found the end"),
        ("if paid then 1", "character 15: expected 'else', found the end"),
        ('"open', "character 1: this string is not closed"),
        ("1 /* open", "character 3: this comment is not closed"),
        ("{a: 1, a: 2}", "character 8: the key 'a' appears twice in this context"),
        ('@"2024-02-30"', "is not a date, time or duration: day "),
        ("amount == 5", "expected a value, found '=' (compare with a single '=')"),
        ("a && b", "found '&' (write 'and')"),
        ("a || b", "found '|' (write 'or')"),
        ("!paid", "found '!' (write 'not( )')"),
        ("status = 'new'", 'found "\'" (write strings in double quotation marks)'),
        ("${amount}", "found '$' (write the expression without ${ })"),
        ("conut(codes)", "there is no function 'conut'; did you mean 'count'?"),
        ("contains(customer)", "the function is contains(string: string, match: string)"),
        ("contains(text: customer, match: 1)", "the function is contains(string: string, match: string)"),
        ("substring(string: customer, 1)", "arguments must be all positional or all uniquely named"),
        ("amount instance of money", "there is no type 'money'"),
        ("(1, 2)", "is not a value: write a list in square brackets"),
    ],
)
def test_syntax_errors_are_explained(text, problem):
    expression = Expression(f"={text}")
    assert problem in expression.error
    with pytest.raises(EvaluationError) as error:
        expression.evaluate(Context({}, 0))
    assert str(error.value) == expression.error


@pytest.mark.parametrize(
    ("text", "expected", "reason"),
    [
        ("unknown > 5", ["boolean"], "null, not a boolean: there is no variable 'unknown'; > does not work for null"),
        ("order.discount", ["number"], "null, not a number: there is no 'discount'"),
        ("codes[9]", ["number", "string"], "null, not a number or a string: there is no item 9"),
        ("amount", ["string"], "number, not a string"),
    ],
)
def test_an_unexpected_result_type_is_explained(text, expected, reason):
    assert f"'={text}' gave {reason}" in failure_of(text, *expected)


def test_reasons_are_those_of_the_last_expression():
    context = Context({}, 0)
    Expression("=first").evaluate(context)
    with pytest.raises(EvaluationError, match=r"^'=null' gave null, not a boolean$"):
        Expression("=null").evaluate(context, "boolean")


def test_the_same_text_is_compiled_once():
    text = "=amount * 17 > 4"
    Expression(text)
    compiled = compile_text.cache_info().misses
    assert Expression(text).evaluate(Context({"amount": 1}, 0))
    assert compile_text.cache_info().misses == compiled


def test_values_of_one_evaluation_do_not_change_the_next():
    expression = Expression("={list: [1]}")
    expression.evaluate(Context({}, 0))["list"].append(2)
    assert expression.evaluate(Context({}, 0)) == {"list": [1]}


def test_json_keeps_numbers_as_they_are():
    data = b'{"price":1.10,"large":12345678901234567890123,"none":null}'
    assert decode_json(data) == {"price": Decimal("1.10"), "large": 12345678901234567890123, "none": None}
    assert encode_json(decode_json(data)) == data


def test_deeply_nested_json_is_an_error_whether_or_not_this_python_can_read_it():
    with pytest.raises(EvaluationError, match=r"cannot be read|nested too deeply"):
        encode_json(decode_json(b"[" * 5000 + b"]" * 5000))


@pytest.mark.parametrize("data", [b"{", b"1e999999999", b"1" * 5000])
def test_json_that_cannot_be_read_is_an_error_of_the_evaluation(data):
    with pytest.raises(EvaluationError, match="this JSON cannot be read"):
        decode_json(data)


def test_ranges_tests_and_functions_have_a_text():
    assert written("[1..5)") == "[1..5)"
    assert as_text(evaluate("[< 5, function(a, b) a]")) == "[< 5, function(a, b)]"


@pytest.mark.parametrize(
    "text",
    [
        "and([true, paid]) and or([false, paid])",
        'from base64(to base64("Zoë")) = "Zoë"',
        'get value(context: order, key: "total") = 50',
        "count(get entries(context: order)) = 2",
    ],
)
def test_function_and_parameter_aliases(text):
    assert evaluate(text) is True


def test_a_whole_number_with_a_point_is_a_whole_number():
    assert evaluate('for i in 1..from json("2.0") return i') == [1, 2]
    assert as_text(decode_json(b"7.0")) == "7"


def test_a_tiny_number_does_not_become_a_huge_text():
    assert len(as_text(decode_json(b"1e-9999999"))) == 1
    with pytest.raises(EvaluationError, match="out of range"):
        decode_json(b"1e-99999999999999999999999")
