"""Whatever an expression does, it ends with a value or an EvaluationError, of which the engine makes an incident."""

import random

import pytest
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, as_text, encode_json
from flowplane_engine.languages.feel.functions import FUNCTIONS
from tests.languages.feel.evaluation import NOW_MS, ORDER

_VALUES = [
    "0", "-1", "2.5", "10 ** 33", '"text"', '""', "null", "true", "amount", "codes", "mixed", "order", "unknown",
    "item", "partial", "[]", '"2024-01-31"', '@"2024-01-31"', '@"10:00:00Z"', '@"2024-01-31T10:00@Europe/Paris"',
    "{a: 1}", '@"P1M"', '@"PT36H"', '@"P999999999Y"', "[1..5]", "(< 5)", "(function(a) a + 1)",
    "(function(a, b) a < b)",
]  # fmt: skip
_OPERATORS = ["+", "-", "*", "/", "**", "=", "!=", "<", ">=", "and", "or", "in"]
_SHAPES = [
    "({} {operator} {})",
    "{}[{}]",
    "{}.{part}",
    "-{}",
    "[{}, {}]",
    "{{a: {}, b: a}}",
    "(if {} then {} else {})",
    "(for item in {} return {})",
    "(some item in {} satisfies {})",
    "({} between {} and {})",
]


def _make_expression(choice, depth):
    if not depth:
        return choice(_VALUES)
    shape = choice(_SHAPES)
    if choice([True, False]):
        name = choice(sorted(FUNCTIONS))
        shape = f"{name}({', '.join(['{}'] * len(choice(FUNCTIONS[name]).parameters))})"
    parts = [_make_expression(choice, choice(range(depth))) for _ in range(shape.count("{}"))]
    return shape.format(*parts, operator=choice(_OPERATORS), part=choice(["a", "year", "hour", "time offset", "start"]))


@pytest.mark.parametrize("seed", range(10))
def test_random_expressions(seed):
    choice = random.Random(seed).choice
    values = 0
    for _ in range(300):
        expression = Expression(f"={_make_expression(choice, 3)}")
        try:
            value = expression.evaluate(Context(ORDER, NOW_MS, steps=10_000, size=100_000))
        except EvaluationError as error:
            if "unexpectedly" in str(error):
                raise
            continue
        values += 1
        assert isinstance(as_text(value), str)
        assert encode_json(value)
    assert values > 50
