"""The functions that have other results in Camunda 7's decisions."""

from __future__ import annotations

from collections.abc import Callable
from functools import cmp_to_key
from typing import Any

from flowplane_engine.languages.feel.arithmetic import Number
from flowplane_engine.languages.feel.camunda7 import round_to_double
from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.functions import aggregates, dates, numbers, patterns, strings
from flowplane_engine.languages.feel.functions.registry import builtin
from flowplane_engine.languages.feel.temporal import DateTime, Temporal
from flowplane_engine.languages.feel.values import Function, type_name


@builtin("number(from: string, grouping separator: string, decimal separator?: null)", is_camunda7=True)
def parse_grouped_number(text: str, grouping: str, _: None = None) -> Number:
    """The point may be the grouping separator, although no decimal separator takes its place."""
    return strings.parse_number(text.replace(".", "")) if grouping == "." else strings.parse_number(text, grouping)


@builtin("substring(string: string, start position: number, length?: number)", is_camunda7=True)
def cut(text: str, start: Number, length: Number | None = None) -> str:
    """The position 0 is the end of the text."""
    return strings.cut(text, int(start) or len(text) + 1, length)


@builtin("matches(input: string, pattern: string, flags: string)", takes_context=True, is_camunda7=True)
def matches(context: Context, text: str, pattern: str, flags: str) -> bool:
    """An unknown flag is ignored."""
    return patterns.matches(context, text, pattern, _keep_known(flags))


@builtin(
    "replace(input: string, pattern: string, replacement: string, flags: string)", takes_context=True, is_camunda7=True
)
def replace(context: Context, text: str, pattern: str, replacement: str, flags: str) -> str:
    """An unknown flag is ignored."""
    return patterns.replace(context, text, pattern, replacement, _keep_known(flags))


def _keep_known(flags: str) -> str:
    return "".join(flag for flag in "smix" if flag in flags)


@builtin("split(string: string, delimiter: string)", takes_context=True, is_camunda7=True)
def split(context: Context, text: str, delimiter: str) -> list[str]:
    """An empty match also splits at the end of the text."""
    parts = []
    begin = 0
    for match in patterns.search(context, text, delimiter):
        if match.end():
            parts.append(text[begin : match.start()])
            begin = match.end()
    return [*parts, text[begin:]]


@builtin("date and time(date: date and time, timezone: string)", is_camunda7=True)
def move_to_zone(moment: DateTime, zone: str) -> Temporal:
    """A time without a zone is a local time of that zone."""
    moved = dates.move_to_zone(moment, zone)
    return DateTime(moment.day, moment.nanosecond, moved.zone) if moment.zone is None else moved


@builtin("time(hour: number, minute: number, second: number, offset: null)", is_camunda7=True)
def make_time(hour: Number, minute: Number, second: Number, _: None) -> Temporal:
    """With null as the offset, the second loses its fraction."""
    return dates.make_time(hour, minute, int(second))


@builtin("sort(list: list, precedes: function)", is_camunda7=True)
def sort(items: list[Any], precedes: Function) -> list[Any]:
    """It has no result if the function has none for two items, as for null."""

    def decide(first: Any, second: Any) -> bool:
        result = precedes(first, second)
        if type(result) is not bool:
            raise ValueError(f"the function gave {type_name(result)}, not boolean")
        return result

    return sorted(items, key=cmp_to_key(lambda first, second: -decide(first, second)))


@builtin("duration(from: string)", is_camunda7=True)
def read_duration(text: str) -> Temporal:
    """Its letters may be small ones."""
    return dates.to_duration(text.upper())


def _register_in_doubles(signature: str, calculate: Callable[[Any], Number | None], *, takes_items: bool) -> None:
    @builtin(signature, takes_items=takes_items, is_camunda7=True)
    def calculate_double(argument: Any) -> Number | None:
        result = calculate(argument)
        return None if result is None else round_to_double(result)


_register_in_doubles("sqrt(number: number)", numbers.square_root, takes_items=False)
_register_in_doubles("log(number: number)", numbers.logarithm, takes_items=False)
_register_in_doubles("exp(number: number)", numbers.exponential, takes_items=False)
_register_in_doubles("stddev(list: list)", aggregates.standard_deviation, takes_items=True)
