"""Evaluates expressions about one order, at one time."""

import pytest
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, as_text, decode_json

NOW_MS = 1_709_208_000_000  # 2024-02-29T12:00:00Z, a Thursday
ORDER = decode_json(
    b"""{
        "amount": 120, "price": 0.10, "customer": "Ada", "paid": true, "coupon": null, "Delivery Address": "Main St 1",
        "order-id": "A-7", "codes": [3, 1, 2], "mixed": [1, "one"], "ordered": "2024-01-31",
        "order": {"total": 50, "items": [
            {"name": "pen", "price": 2, "tags": ["office", "blue"]},
            {"name": "lamp", "price": 30.5, "tags": []},
            {"name": "gift", "price": null, "tags": ["free"]}
        ]}
    }"""
)


def evaluate(text, *expected, **limits):
    expression = Expression(f"={text}")
    assert not expression.error
    return expression.evaluate(Context(ORDER, NOW_MS, **limits), *expected)


def written(text):
    """Return the result as `string()` writes it within a list, so that "1" is not 1."""
    return as_text([evaluate(text)])[1:-1]


def failure_of(text, *expected, **limits):
    with pytest.raises(EvaluationError) as error:
        evaluate(text, *expected, **limits)
    return str(error.value)
