"""The types of FEEL, its ranges and functions, and when two values are equal."""

from __future__ import annotations

import operator
from collections.abc import Callable
from decimal import Decimal
from typing import Any, Final

from flowplane_engine.languages.feel.arithmetic import PaddedNumber, drop_scale
from flowplane_engine.languages.feel.context import Context, Evaluate, Frame, Scope
from flowplane_engine.languages.feel.errors import EvaluationError
from flowplane_engine.languages.feel.temporal import Date, DateTime, MonthsDuration, Temporal, Time, TimeDuration

TypeTest = Callable[[Any], bool]

COMPARE: Final[dict[str, Callable[[Any, Any], Any]]] = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


class Range:
    """All values between two ends."""

    __slots__ = ("high", "high_included", "low", "low_included")

    def __init__(self, low: Any, high: Any, *, low_included: bool = True, high_included: bool = True) -> None:
        self.low = drop_scale(low)
        self.high = drop_scale(high)
        self.low_included = low_included
        self.high_included = high_included

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Range):
            return False
        has_same_ends = bool(self.low == other.low and self.high == other.high)
        return has_same_ends and (self.low_included, self.high_included) == (other.low_included, other.high_included)

    def __hash__(self) -> int:
        return hash((self.low, self.high))

    def matches(self, value: Any, context: Context) -> bool | None:
        """Return whether a value is in the range, or None if it has another type."""
        if type_name(value) != type_name(self.low):
            return None
        above = value >= self.low if self.low_included else value > self.low
        return bool(above and (value <= self.high if self.high_included else value < self.high))


def make_range(low: Any, high: Any, *, low_included: bool = True, high_included: bool = True) -> Range:
    """Create a range of two ends.

    Raises:
        TypeError: They have different types, or no order.
        ValueError: The first is above the second.
    """
    if ORDERED_TYPES.get(type(low), "") != type_name(high):
        raise TypeError("the ends of a range have the same type")
    if not low <= high:
        raise ValueError("the start of a range must not be above its end")
    return Range(low, high, low_included=low_included, high_included=high_included)


class UnaryTest:
    """A test with one side, such as `< 5`."""

    __slots__ = ("operand", "operator")

    def __init__(self, sign: str, operand: Any) -> None:
        self.operator = sign
        self.operand = operand

    def __eq__(self, other: object) -> bool:
        return isinstance(other, UnaryTest) and (self.operator, self.operand) == (other.operator, other.operand)

    def __hash__(self) -> int:
        return hash((self.operator, self.operand))

    def matches(self, value: Any, context: Context) -> bool | None:
        """Return whether a value passes the test, or None if it has another type."""
        if self.operator in COMPARE:
            if ORDERED_TYPES.get(type(value)) != type_name(self.operand):
                return None
            return bool(COMPARE[self.operator](value, self.operand))
        is_equal = equals(value, self.operand, context)
        return is_equal if is_equal is None or self.operator == "=" else not is_equal


class Function:
    """A function that an expression defines, with the scope in which it is defined."""

    __slots__ = ("body", "frame", "names", "steps", "types")

    def __init__(self, names: list[str], types: list[TypeTest], body: Evaluate, steps: int, frame: Frame) -> None:
        self.names = names
        self.types = types
        self.body = body
        self.steps = steps
        self.frame = frame

    def __call__(self, *arguments: Any) -> Any:
        """Evaluate the body with these arguments.

        Raises:
            ValueError: Their number or a type is wrong.
            EvaluationError: Functions call each other too deeply.
        """
        if len(arguments) != len(self.names):
            raise ValueError(f"the function takes {len(self.names)} arguments, not {len(arguments)}")
        for name, is_right, argument in zip(self.names, self.types, arguments, strict=True):
            if argument is not None and not is_right(argument):
                raise ValueError(f"the function does not take a {type_name(argument)} as {name!r}")
        context = self.frame.context
        context.spend(self.steps)
        if context.depth <= 0:
            raise EvaluationError("functions call each other too deeply")
        context.depth -= 1
        try:
            return self.body(Scope(dict(zip(self.names, arguments, strict=True)), self.frame))
        finally:
            context.depth += 1

    def call_by_name(self, arguments: dict[str, Any]) -> Any:
        """Evaluate the body with arguments that have names.

        Raises:
            ValueError: The parameters have other names, or a type is wrong.
        """
        if arguments.keys() != set(self.names):
            raise ValueError(f"the parameters of the function are {', '.join(self.names)}")
        return self(*[arguments[name] for name in self.names])


ORDERED_TYPES: Final[dict[type, str]] = {
    int: "number",
    Decimal: "number",
    PaddedNumber: "number",
    str: "string",
    Date: "date",
    Time: "time",
    DateTime: "date and time",
    MonthsDuration: "years and months duration",
    TimeDuration: "days and time duration",
}
"""Python's types of those values that have an order."""

TYPES: Final[dict[type, str]] = {
    **ORDERED_TYPES,
    type(None): "null",
    bool: "boolean",
    list: "list",
    dict: "context",
    Range: "range",
    UnaryTest: "range",
    Function: "function",
}


def type_name(value: Any) -> str:
    """Return the name of a value's type in FEEL."""
    return TYPES.get(type(value), "unknown")


def describe_type(value: Any) -> str:
    """Describe the type of a value, including the items of a list."""
    if type(value) is not list or not value:
        return type_name(value)
    return f"list of {' and '.join(dict.fromkeys([type_name(item) for item in value[:100]]))}"


def check_order(values: list[Any]) -> None:
    """Check that values can be put in order.

    Raises:
        TypeError: They cannot.
    """
    if not all(type(value) in ORDERED_TYPES for value in values) or len({type_name(value) for value in values}) > 1:
        raise TypeError("the items are not comparable")


def equals(left: Any, right: Any, context: Context) -> bool | None:
    """Return whether two values are equal, or None if their types differ."""
    if left is None or right is None:
        return left is right
    left_type = type(left)
    if left_type is not type(right) and type_name(left) != type_name(right):
        return None
    if left_type is list:
        context.spend(len(left))
        return len(left) == len(right) and all(equals(a, b, context) for a, b in zip(left, right, strict=True))
    if left_type is dict:
        context.spend(len(left))
        return left.keys() == right.keys() and all(equals(value, right[key], context) for key, value in left.items())
    if isinstance(left, Temporal) and (left.is_java or right.is_java) and not left.is_comparable(right):
        # In Java, a time with a zone has another class than one without.
        return None
    return bool(left == right)


def is_in(value: Any, test: Any, context: Context) -> bool | None:
    """Return whether a value passes a test, is in a list, or passes a test of that list; None if the types differ."""
    if isinstance(test, Range | UnaryTest):
        return test.matches(value, context)
    if type(test) is not list:
        return equals(value, test, context)
    context.check_search(value)
    context.spend(len(test))
    is_clear = not test
    for item in test:
        result = item.matches(value, context) if isinstance(item, Range | UnaryTest) else equals(value, item, context)
        if result:
            return True
        is_clear = is_clear or result is False
    return False if is_clear else None
