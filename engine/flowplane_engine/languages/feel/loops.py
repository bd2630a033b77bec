"""Compiles loops: `for`, `some` and `every`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from flowplane_engine.languages.feel.context import Evaluate, Frame, Scope
from flowplane_engine.languages.feel.errors import OperationError
from flowplane_engine.languages.feel.operators import refuse, refuse_condition
from flowplane_engine.languages.feel.temporal import Date
from flowplane_engine.languages.feel.values import Function, Range, UnaryTest

_MAY_HOLD_A_LIST = (list, dict, Function)
_REFERENCE_SIZE = 8


class Loop(NamedTuple):
    """The compiled parts of a loop."""

    sources: list[tuple[str, Evaluate]]
    body: Evaluate
    steps: int
    """The cost of one iteration."""
    location: str
    checks_all: bool
    """Whether the sources after an empty one are evaluated too, and so can fail the loop."""

    def iterate(self, frame: Frame, position: int = 0) -> Iterator[Any]:
        """Evaluate the body for each combination of items. The last variable changes fastest."""
        name, source = self.sources[position]
        items = _items_of(source(frame), frame, self.steps)
        if self.checks_all and not items:
            for _, later in self.sources[position + 1 :]:
                later(frame)
        for item in items:
            scope = Scope({name: item}, frame)
            if position + 1 < len(self.sources):
                yield from self.iterate(scope, position + 1)
            else:
                yield self.body(scope)


class _NotIterableError(Exception):
    """A value that a loop cannot iterate over."""


def compile_for(loop: Loop, *, uses_partial: bool) -> Evaluate:
    """Compile `for`; in its body, `partial` is the list of the results so far."""

    def evaluate(frame: Frame) -> Any:
        results: list[Any] = []
        variables: dict[str, Any] = {"partial": results}
        try:
            for result in loop.iterate(Scope(variables, frame) if uses_partial else frame):
                if uses_partial and type(result) in _MAY_HOLD_A_LIST:  # perhaps this very list, which must not change
                    frame.context.spend(0, _REFERENCE_SIZE * len(results))
                    variables["partial"] = results = results.copy()
                results.append(result)
        except _NotIterableError as error:
            return refuse(frame, "for", error.args, loop.location)
        return results

    return evaluate


def compile_quantifier(kind: str, loop: Loop) -> Evaluate:
    """Compile `some` or `every`: one true decides `some`, one false decides `every`, as with `or` and `and`."""
    deciding = kind == "some"
    body = loop.body

    def try_body(frame: Frame) -> Any:
        try:
            return body(frame)
        except OperationError as error:
            return error

    loop = loop._replace(body=try_body)

    def evaluate(frame: Frame) -> Any:
        unclear: list[Any] = []
        try:
            for result in loop.iterate(frame):
                if result is deciding:
                    return deciding
                if type(result) is not bool and not unclear:
                    unclear.append(result)
        except _NotIterableError as error:
            return refuse(frame, kind, error.args, loop.location)
        if not unclear:
            return not deciding
        if isinstance(unclear[0], OperationError):
            raise unclear[0]
        if unclear[0] is None:
            return frame.context.null(f"a condition gave null{loop.location}")
        return refuse_condition(unclear[0], loop.location)

    return evaluate


def _items_of(value: Any, frame: Frame, steps: int) -> list[Any] | range | Iterator[Any]:
    """Return the items of a loop, charging all iterations to the budget in advance."""
    if type(value) is Range and type(value.low) is type(value.high) and type(value.low) in (int, Date):
        is_date = type(value.low) is Date
        low, high = (value.low.day, value.high.day) if is_date else (value.low, value.high)
        frame.context.spend(steps * (abs(high - low) + 1))
        step = 1 if low <= high else -1
        numbers = range(low + (not value.low_included), high + (step if value.high_included else 0), step)
        return map(Date, numbers) if is_date else numbers
    if value is None or type(value) in (Range, UnaryTest):
        raise _NotIterableError(value)
    items = value if type(value) is list else [value]
    frame.context.spend(steps * len(items) + 1)
    return items
