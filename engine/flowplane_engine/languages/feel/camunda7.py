"""Where the FEEL of Camunda 7's decisions has another result than the standard. Its functions are with the others."""

from __future__ import annotations

import math
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.feel import arithmetic, syntax, temporal_arithmetic
from flowplane_engine.languages.feel.arithmetic import NUMBER_TYPES, Number
from flowplane_engine.languages.feel.context import Context, Evaluate, Frame, Scope, scope_of_item
from flowplane_engine.languages.feel.days import MILLISECOND
from flowplane_engine.languages.feel.errors import EvaluationError, NumberTooLarge, OperationError
from flowplane_engine.languages.feel.java.times import normalize_literal, read_temporal
from flowplane_engine.languages.feel.temporal import Date, DateTime, MonthsDuration, Temporal, Time, TimeDuration
from flowplane_engine.languages.feel.tokens import read_tokens, unquote
from flowplane_engine.languages.feel.values import ORDERED_TYPES, Range, UnaryTest, describe_type, equals, type_name

if TYPE_CHECKING:
    from collections.abc import Callable

INPUT: Final = "?"


def mark_time(value: Any) -> Any:
    """Let a time that has just been made behave as Java's does. One that summer time skips moves forward."""
    if not isinstance(value, Temporal) or value.is_java:
        return value
    if type(value) is DateTime and type(value.zone) is str:
        value = DateTime.from_utc(value.exact_position, value.zone)
    value.is_java = True
    return value


def adapt(evaluate: Evaluate) -> Evaluate:
    """Wrap a compiled part so that an `OperationError` becomes null, and a time is Java's."""

    def evaluate_or_null(frame: Frame) -> Any:
        try:
            return mark_time(evaluate(frame))
        except NumberTooLarge as excess:
            # Camunda 7 goes on with such a number.
            raise EvaluationError(str(excess)) from None
        except OperationError as error:
            return frame.context.null(str(error))

    return evaluate_or_null


def round_to_double(number: Number) -> Number:
    """Return the nearest Double. Raises `ArithmeticError` beyond their range."""
    return arithmetic.simplify(Decimal(repr(float(Decimal(number)))))


def read_double(number: Number) -> Decimal:
    """Return the exact value of the nearest Double, with which Java computes."""
    return Decimal(float(Decimal(number)))


def _subtract(left: Any, right: Any) -> Any:
    """Times differ by nanoseconds, and two times of day with zones never by less than 0. A date is no midnight."""
    if not isinstance(right, Date | Time | DateTime):
        return arithmetic.subtract(left, right)
    if not right.is_comparable(left):
        raise TypeError("dates and times must have the same type")
    distance = left.exact_position - right.exact_position
    return TimeDuration(abs(distance) if type(left) is Time and left.zone is not None else distance)


def negate(value: Any) -> Any:
    """Only a number has a negative."""
    return arithmetic.subtract(0, value)


def _multiply(left: Any, right: Any) -> Any:
    """A duration is multiplied by the whole part of a number."""
    if isinstance(left, Temporal) and type(right) in NUMBER_TYPES:
        return arithmetic.multiply(left, int(right))
    if isinstance(right, Temporal) and type(left) in NUMBER_TYPES:
        return arithmetic.multiply(int(left), right)
    return arithmetic.multiply(left, right)


def _divide(left: Any, right: Any) -> Any:
    """Durations are divided in whole months or milliseconds, and their quotient is a whole number."""
    if not isinstance(left, MonthsDuration | TimeDuration):
        return arithmetic.divide(left, right)
    unit = MILLISECOND if type(left) is TimeDuration else 1
    count = int(arithmetic.divide(left.position, unit))
    if type(right) in NUMBER_TYPES:
        return type(left)(unit * int(arithmetic.divide(count, right)))
    _, divisor = temporal_arithmetic.common_positions(left, right)
    return int(arithmetic.divide(count, int(arithmetic.divide(divisor, unit))))


def _raise(base: Any, exponent: Any) -> Any:
    if type(base) not in NUMBER_TYPES or type(exponent) not in NUMBER_TYPES:
        return arithmetic.power(base, exponent)
    if exponent == 0:
        return 1
    if exponent == int(exponent):
        return arithmetic.power(base, exponent)
    return round_to_double(arithmetic.power(read_double(base), read_double(exponent)))


CALCULATIONS: Final[dict[str, Callable[[Any, Any], Any]]] = {"-": _subtract, "*": _multiply, "/": _divide, "**": _raise}


def make_range(low: Any, high: Any, *, low_included: bool, high_included: bool) -> Range | UnaryTest:
    """A range may be empty. With ends that have no order, a value passes neither it nor its negation."""
    if ORDERED_TYPES.get(type(low), "") != type_name(high):
        return UnaryTest("<", None)
    return Range(low, high, low_included=low_included, high_included=high_included)


def names_input(source: str) -> bool:
    """Return whether a test reads the value that it tests."""
    return INPUT in source and any(token.text == INPUT for token in read_tokens(source))


def passes(value: Any, result: Any, context: Context, *, is_condition: bool) -> bool | None:
    """Return whether a value passes a test that has given this result, or None if the types differ."""
    if is_condition:
        return result if type(result) is bool else None
    if result is True:
        return True
    if isinstance(result, Range | UnaryTest):
        try:
            return result.matches(value, context)
        except TypeError:
            return None
    is_equal = equals(value, result, context)
    if type(result) is list and not is_equal:
        context.check_search(value)
        context.spend(len(result))
        return any(equals(value, item, context) for item in result)
    return bool(is_equal) if result is False else is_equal


def compile_membership(value: Evaluate, tests: list[tuple[Evaluate, bool]]) -> Evaluate:
    """Compile `value in (tests)`, which works as a cell does. Each test comes with whether it names its input."""

    def evaluate(frame: Frame) -> bool | None:
        subject = value(frame)
        outcome: bool | None = False
        for test, is_condition in tests:
            result = test(Scope({INPUT: subject}, frame) if is_condition else frame)
            has_passed = passes(subject, result, frame.context, is_condition=is_condition)
            if has_passed:
                return True
            if has_passed is None:
                outcome = None
        return outcome

    return evaluate


def compile_between(value: Evaluate, low: Evaluate, high: Evaluate) -> Evaluate:
    """Compile `value between low and high`. One end can make it false, although the other has no order."""

    def evaluate(frame: Frame) -> bool | None:
        subject = value(frame)
        tests = UnaryTest(">=", low(frame)), UnaryTest("<=", high(frame))
        outcomes = {passes(subject, test, frame.context, is_condition=False) for test in tests}
        if False in outcomes:
            return False
        return None if None in outcomes else True

    return evaluate


def compile_source(source: Evaluate, location: str) -> Evaluate:
    """Wrap the source of a loop, which must be a list or a range of numbers. These need not be whole."""

    def evaluate(frame: Frame) -> Any:
        value = source(frame)
        ends = {type(value.low), type(value.high)} if type(value) is Range else set()
        if type(value) is list or ends == {int}:
            return value
        if not ends or not ends <= NUMBER_TYPES:
            raise OperationError(f"a loop needs a list or a range of numbers, not {describe_type(value)}{location}")
        count = int(abs(arithmetic.subtract(value.high, value.low))) + 1
        frame.context.spend(count)
        step = 1 if value.low <= value.high else -1
        return [arithmetic.drop_scale(arithmetic.add(value.low, step * position)) for position in range(count)]

    return evaluate


def compile_filter(subject: Evaluate, condition: Evaluate, steps: int, location: str, *, is_call: bool) -> Evaluate:
    """Compile `subject[condition]`. The first item decides whether the condition is a position."""

    def evaluate(frame: Frame) -> Any:
        items = subject(frame)
        if type(items) is not list:
            raise OperationError(f"[ ] does not work for {describe_type(items)}{location}")
        if is_call and not items:
            return []
        first = condition(scope_of_item(items[0] if items else None, frame))
        if type(first) in NUMBER_TYPES:
            position = math.floor(first)
            if not position or abs(position) > len(items):
                raise OperationError(f"a list of {len(items)} has no item at that position{location}")
            return items[position - 1 if position > 0 else position]
        frame.context.spend(steps * len(items))
        kept = items[:1] if first is True else []
        return kept + [item for item in items[1:] if condition(scope_of_item(item, frame)) is True]

    return evaluate


def list_arguments(call: syntax.Call) -> list[syntax.Node]:
    """Return the arguments of a call, after what Camunda 7 does when it reads the expression."""
    match call.function, call.arguments:
        case syntax.Name(name="duration" | "date and time"), [syntax.Literal(value=str()) as text]:
            if not call.names:
                return [syntax.Literal(text.source, normalize_literal(text.value))]
    return call.arguments


def compile_time(source: str) -> Evaluate:
    """Compile a literal such as `@"P1D"`, which is null if Camunda 7 cannot read its text."""
    try:
        value = mark_time(read_temporal(unquote(read_tokens(source)[1].text)))
    except ValueError as error:
        reason = str(error)
        return lambda frame: frame.context.null(reason)
    return lambda frame: value
