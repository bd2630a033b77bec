"""`if`, loops, and functions that an expression defines."""

import pytest
from tests.languages.feel.evaluation import failure_of, written


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ('if amount > 100 then "large" else "small"', '"large"'),
        ("if coupon then 1 else 2", "2"),
        ("if unknown > 5 then 1 else 2", "2"),
        ("if paid then if amount > 500 then 1 else 2 else 3", "2"),
        ("(if paid then 1 else 2) + 1", "2"),
    ],
)
def test_conditions(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("for code in codes return code * 10", "[30, 10, 20]"),
        ("for i in 1..3 return i", "[1, 2, 3]"),
        ("for i in 3..1 return i", "[3, 2, 1]"),
        ("for i in (1..4) return i", "[2, 3]"),
        ("for i in 1..2, j in i..2 return [i, j]", "[[1, 1], [1, 2], [2, 2]]"),
        ('for day in @"2024-02-28"..@"2024-03-01" return day.day', "[28, 29, 1]"),
        ("for i in 1..4 return if i < 3 then 1 else partial[-1] + partial[-2]", "[1, 1, 2, 3]"),
        ("for i in 1..3 return partial", "[[], [[]], [[], [[]]]]"),
        ("for i in 1..3 return count(for j in 1..i return partial)", "[1, 2, 3]"),
        ("for i in amount return i", "[120]"),
        ("for i in [] return i", "[]"),
        ("for i in coupon return i", "null"),
    ],
)
def test_for(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("some code in codes satisfies code > 2", "true"),
        ("some code in codes satisfies code > 3", "false"),
        ("every code in codes satisfies code > 0", "true"),
        ("some a in codes, b in codes satisfies a + b = 5", "true"),
        ("every code in [] satisfies code > 0", "true"),
        ("some item in order.items satisfies item.price > 30", "true"),
        ("every item in order.items satisfies item.price > 0", "null"),
    ],
)
def test_some_and_every(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("(function(a, b) a - b)(5, 3)", "2"),
        ("(function(a, b) a - b)(b: 5, a: 3)", "-2"),
        ("{tax: function(net: number) net * 0.2, result: tax(amount)}.result", "24"),
        ("{f: function(n) if n < 2 then 1 else n * f(n - 1), result: f(10)}.result", "3628800"),
        ("{count: count(codes), more: count + 1}.more", "4"),
        ("{count: function(list) 0, result: count(codes)}.result", "0"),
    ],
)
def test_functions_of_the_expression(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("if customer then 1 else 2", "a condition gave string, not boolean"),
        ("if customer > 5 then 1 else 2", "> does not work for string and number in customer > 5"),
        ("every code in mixed satisfies code < 5", "< does not work for string and number in code < 5"),
        ("some code in codes satisfies code", "a condition gave number, not boolean"),
        ('for i in ["a".."c"] return i', "for does not work for range"),
        ("{f: amount, result: f(1)}", "a call does not work for number in f(1)"),
        ("(function(a) a)(1, 2)", "the function takes 1 arguments, not 2"),
        ("(function(a) a)(b: 2)", "the parameters of the function are a"),
        ("(function(a: number) a)(customer)", "the function does not take a string as 'a'"),
    ],
)
def test_failures(text, reason):
    assert failure_of(text) == f"'={text}': {reason}"
