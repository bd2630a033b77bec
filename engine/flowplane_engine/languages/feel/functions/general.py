"""Functions for values of any type."""

from __future__ import annotations

from typing import Any

from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.errors import EvaluationError
from flowplane_engine.languages.feel.functions.registry import builtin
from flowplane_engine.languages.feel.temporal import Temporal
from flowplane_engine.languages.feel.text import check_size, decode_json, encode_json
from flowplane_engine.languages.feel.values import equals


@builtin("not(negand: boolean)")
def negate(value: bool) -> bool:
    """Return the opposite."""
    return not value


@builtin("is defined(value: any)")
def is_defined(value: Any) -> bool:
    """Return whether a value is not null."""
    return value is not None


@builtin("get or else(value: any, default: any)")
def get_or_else(value: Any, default: Any) -> Any:
    """Return the value, or the default if it is null."""
    return default if value is None else value


@builtin("assert(value: any, condition: any, cause?: string|null)")
def assert_value(value: Any, condition: Any, cause: str | None = None) -> Any:
    """Return the value if the condition is true, and fail the evaluation otherwise."""
    if condition is not True:
        raise EvaluationError(cause or "the condition of an assertion is not true")
    return value


@builtin("is(value1?: any, value2?: any)", takes_context=True)
def is_same(context: Context, first: Any = None, second: Any = None) -> bool:
    """Return whether two values are equal and, if they are times, written in the same zone."""
    is_equal = equals(first, second, context) is True
    return is_equal and (not isinstance(first, Temporal) or first.zone == second.zone)


@builtin("fromAi(value: any, description?: any, type?: any, schema?: any, options?: any)", is_recent=True)
def from_ai(value: Any, *_: Any) -> Any:
    """Return the value. The call declares a parameter of an element in an ad hoc subprocess."""
    return value


@builtin("from json(value: string)")
def from_json(text: str) -> Any:
    """Read JSON."""
    try:
        return decode_json(text.encode())
    except EvaluationError as error:
        raise ValueError(str(error)) from None


@builtin("to json(value: any)", takes_context=True)
def to_json(context: Context, value: Any) -> str:
    """Write a value as JSON."""
    check_size([value], context)
    return encode_json(value).decode()
