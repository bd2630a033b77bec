"""Compiles operators: calculations, comparisons, `and`, `or` and `in`.

With null they give null, as the standard has it, and leave a note that says why. Other values that they do not work for
raise an OperationError: a model that compares text with a number must not continue as if the result were false.
"""

from __future__ import annotations

from collections.abc import Callable
from decimal import Overflow
from typing import Any, NoReturn

from flowplane_engine.languages.feel import arithmetic, camunda7
from flowplane_engine.languages.feel.context import Evaluate, Frame
from flowplane_engine.languages.feel.errors import OPERATION_ERRORS, NumberTooLarge, OperationError
from flowplane_engine.languages.feel.values import COMPARE, ORDERED_TYPES, describe_type, equals, is_in

_CALCULATE: dict[str, Callable[[Any, Any], Any]] = {
    "+": arithmetic.add,
    "-": arithmetic.subtract,
    "*": arithmetic.multiply,
    "/": arithmetic.divide,
    "**": arithmetic.power,
}


def refuse(frame: Frame, operation: str, operands: tuple[Any, ...], location: str) -> Any:
    """Return null if an operand is null.

    `location` says in which part of the expression.

    Raises:
        OperationError: No operand is null, so their types are wrong.
    """
    types = " and ".join([describe_type(operand) for operand in operands])
    reason = f"{operation} does not work for {types}{location}"
    if any(operand is None for operand in operands):
        return frame.context.null(reason)
    raise OperationError(reason)


def refuse_condition(value: Any, location: str) -> NoReturn:
    """Reject a condition that is not a boolean."""
    raise OperationError(f"a condition gave {describe_type(value)}, not boolean{location}")


def null_on_error(evaluate: Evaluate) -> Evaluate:
    """Wrap a compiled part so that an `OperationError` becomes null. Exceeded limits still raise."""

    def evaluate_or_null(frame: Frame) -> Any:
        try:
            return evaluate(frame)
        except OperationError as error:
            return frame.context.null(str(error))

    return evaluate_or_null


def compile_operation(operator: str, left: Evaluate, right: Evaluate, location: str, *, is_camunda7: bool) -> Evaluate:
    """Compile an operation on two values."""
    if operator in ("and", "or"):
        return _compile_logic(operator, left, right, location)
    if operator in COMPARE:
        return _compile_comparison(operator, left, right, location)
    if operator in ("=", "!="):
        return _compile_equality(operator, left, right, location)
    calculations = _CALCULATE | camunda7.CALCULATIONS if is_camunda7 else _CALCULATE
    return _compile_calculation(operator, calculations[operator], left, right, location)


def _compile_logic(operator: str, left: Evaluate, right: Evaluate, location: str) -> Evaluate:
    # False decides `and`, and true decides `or`, whatever the other operand is; otherwise both must be booleans.
    deciding = operator == "or"

    def evaluate(frame: Frame) -> Any:
        failure = None
        try:
            first = left(frame)
        except OperationError as error:
            first, failure = None, error
        if first is deciding:
            return deciding
        second = right(frame)
        if second is deciding:
            return deciding
        if failure:
            raise failure
        if first is second is (not deciding):
            return not deciding
        return refuse(frame, operator, (first, second), location)

    return evaluate


def _compile_comparison(operator: str, left: Evaluate, right: Evaluate, location: str) -> Evaluate:
    compare = COMPARE[operator]
    order_of = ORDERED_TYPES.get

    def evaluate(frame: Frame) -> Any:
        first, second = left(frame), right(frame)
        if order_of(type(first)) is order_of(type(second), ""):
            try:
                return bool(compare(first, second))
            except TypeError as error:
                raise OperationError(f"{error}{location}") from None
        return refuse(frame, operator, (first, second), location)

    return evaluate


def _compile_equality(operator: str, left: Evaluate, right: Evaluate, location: str) -> Evaluate:
    is_negated = operator == "!="

    def evaluate(frame: Frame) -> Any:
        first, second = left(frame), right(frame)
        is_equal = equals(first, second, frame.context)
        if is_equal is None:
            return refuse(frame, operator, (first, second), location)
        return is_equal is not is_negated

    return evaluate


def _compile_calculation(
    operator: str, calculate: Callable[[Any, Any], Any], left: Evaluate, right: Evaluate, location: str
) -> Evaluate:
    def evaluate(frame: Frame) -> Any:
        first, second = left(frame), right(frame)
        try:
            result = calculate(first, second)
        except ZeroDivisionError:
            raise OperationError(f"division by zero{location}") from None
        except Overflow:
            raise NumberTooLarge(f"{operator} has no result for these values{location}") from None
        except ArithmeticError:
            raise OperationError(f"{operator} has no result for these values{location}") from None
        except OPERATION_ERRORS:
            return refuse(frame, operator, (first, second), location)
        if type(result) is str:
            frame.context.spend(0, len(result))
        return result

    return evaluate


def compile_membership(value: Evaluate, test: Evaluate, location: str) -> Evaluate:
    """Compile `value in test`."""

    def evaluate(frame: Frame) -> Any:
        subject, allowed = value(frame), test(frame)
        try:
            result = None if allowed is None else is_in(subject, allowed, frame.context)
        except OPERATION_ERRORS:
            result = None
        return refuse(frame, "in", (subject, allowed), location) if result is None else result

    return evaluate
