"""The conditions in a decision table's cells."""

import pytest
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, UnaryTests


def matches(text, value):
    context = Context({"limit": 10, "allowed": ["a", "b"], "is_open": True, "is_paid": False}, 0)
    return UnaryTests(text).matches(Expression(f"={value}").evaluate(context), context)


@pytest.mark.parametrize(
    ("text", "passing", "failing"),
    [
        ("", "null", None),
        (" - ", '"a"', None),
        ("5", "5.0", '"5"'),
        ("-5", "-5", "5"),
        ('"a", "b"', '"b"', "null"),
        ("< 5, > 10", "11", "7"),
        ("<= limit", "10", "null"),
        ("[1..5[", "1", "5"),
        ("]1..5]", "5", "1"),
        ("(1..5), 9", "9", "1"),
        ('not("a", "b")', "null", '"a"'),
        ("not(< 5)", "5", "null"),
        ("not([1..5[)", "5", "2"),
        ("not(null)", "0", "null"),
        ("null", "null", "false"),
        ('!= "a"', "1", '"a"'),
        ("true", "true", '"yes"'),
        ("false", "false", "null"),
        ("allowed", '"a"', '"c"'),
        ('starts with(?, "A")', '"Ann"', '"Bo"'),
        ("? > 1 and ? < 3", "2", "3"),
        ("not(? = 1) and is_open", "2", "1"),
        ('not(contains(?, "x"))', '"a"', '"x"'),
        ("limit > 5", '"anything"', None),
        ("is_open", "true", "false"),
        ('>= date("2030-01-01")', 'date("2030-01-01")', 'date("2029-12-31")'),
        ("is_paid = false", "false", None),
        ('"none", > 5', '"none"', "5"),
    ],
)
def test_a_cell_tests_its_input(text, passing, failing):
    assert matches(text, passing) is True
    assert failing is None or matches(text, failing) is False


@pytest.mark.parametrize("value", ["null", "1"])
@pytest.mark.parametrize("text", ["gone", "gone > 5", "< gone", "[1..gone]", "not(gone)", "not(? > gone)"])
def test_a_missing_variable_matches_nothing(text, value):
    assert matches(text, value) is False


@pytest.mark.parametrize("text", [">= 100", "[1..200]", "not(< 5)"])
def test_a_comparison_by_order_with_another_type_is_an_error(text):
    with pytest.raises(EvaluationError, match="cannot be compared with a string"):
        matches(text, '"99"')


@pytest.mark.parametrize("text", ["<", '"a" "b"', "not(1", "[1..", "'a'", "(" * 500, "nothing(1)"])
def test_a_cell_that_cannot_be_read_says_so(text):
    assert UnaryTests(text).error


@pytest.mark.parametrize(
    "text", ["1", "-1.50", '"a"', '""', "true", "null", "<1", ">= 2", "[1..2)", "]1..2]", "[2..1]"]
)
def test_a_plain_cell_matches_as_a_compiled_one(text):
    def outcome(cell, value):
        try:
            return matches(cell, value)
        except EvaluationError:
            return "error"

    for value in ("1", "2", "-1.5", '"a"', '""', "true", "false", "null", "[1]"):
        assert outcome(text, value) == outcome(f"{text} // compiled", value), value
