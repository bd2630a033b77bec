"""An expression cannot block the engine: excessive work is rejected in advance."""

import pytest
from flowplane_engine.languages.feel import Context, EvaluationError, Expression
from tests.languages.feel.evaluation import evaluate, failure_of

# Each entry is twice as large as the one before.
DOUBLED = "{a0: [1, 1], " + ", ".join(f"a{i}: [a{i - 1}, a{i - 1}]" for i in range(1, 60)) + "}"


@pytest.mark.parametrize(
    "text",
    [
        "for i in 1..10 ** 12 return i",
        "for i in 1..9999, j in 1..9999 return 1",
        "some i in 1..10 ** 12 satisfies false",
        "{f: function(n) if n < 2 then n else f(n - 1) + f(n - 2), result: f(45)}.result",
        f"flatten({DOUBLED}.a59)",
        f"{DOUBLED} = {DOUBLED}",
        f"distinct values([{DOUBLED}])",
    ],
)
def test_too_many_steps(text):
    assert failure_of(text, steps=20_000).endswith("the expression takes too many steps")


@pytest.mark.parametrize(
    "text",
    [
        DOUBLED,
        f"string({DOUBLED})",
        f"to json({DOUBLED})",
        'for i in 1..99 return if i = 1 then "ab" else partial[-1] + partial[-1]',
        "for i in 1..2000 return partial",
        "{long: string join(for i in 1..1000 return customer), result: string join(for i in 1..1000 return long)}",
        'replace(string join(for i in 1..1000 return "a"), "a", string join(for i in 1..1000 return "b"))',
    ],
)
def test_too_much_data(text):
    assert failure_of(text, size=100_000).endswith("the expression produces too much data")


def test_all_expressions_of_a_step_share_its_limits():
    context = Context({}, 0, steps=1000)
    loop = Expression("=for i in 1..300 return i")
    for _ in range(3):
        assert len(loop.evaluate(context)) == 300
    with pytest.raises(EvaluationError, match="too many steps"):
        loop.evaluate(context)


def test_infinite_recursion_is_stopped():
    assert failure_of("(function(f) f(f))(function(f) f(f))").endswith("functions call each other too deeply")


def test_a_regular_expression_that_would_take_years():
    text = f'matches("{"a" * 60}!", "^(a|aa)+$")'
    assert failure_of(text, pattern_seconds=0.01).endswith("'^(a|aa)+$' takes too long")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("(" * 5000, "nested too deeply"),
        ("-" * 5000 + "1", "nested too deeply"),
        ("1" + " + 1" * 5000, "too many nested parts"),
        ("order" + ".total" * 5000, "fewer properties and filters in a row"),
        ("9" * 7000, "this number is too large"),
        ("1 " * 60_000, "an expression can have at most 100,000 characters"),
    ],
)
def test_an_expression_that_is_too_long_is_refused_when_it_is_read(text, problem):
    error = Expression(f"={text}").error
    assert problem in error
    assert len(error) < 500


def test_a_long_list_of_conditions_is_fine():
    assert evaluate(" or ".join(f"amount = {number}" for number in range(200))) is True


@pytest.mark.parametrize(
    "pattern", ["a{200000}", "(a{400}[)]){400,}", "(?x)(a{4 00}) {400}", "(" * 16 + "a" + ")+" * 16]
)
def test_a_pattern_cannot_fill_the_memory_while_it_is_compiled(pattern):
    assert "too many repetitions" in failure_of(f'matches("a", "{pattern}")')


def test_optional_and_consecutive_repetitions_do_not_multiply():
    assert evaluate('matches("a", "(a{1,9999}){1,9999}|(b{999})(c{999})")') is True
