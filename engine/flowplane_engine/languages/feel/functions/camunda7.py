"""The functions that have other results in Camunda 7's decisions, or take fewer types of values there."""

from __future__ import annotations

import unicodedata
from collections.abc import Callable
from functools import cmp_to_key
from typing import Any

from flowplane_engine.languages.feel.arithmetic import NUMBER_TYPES, Number
from flowplane_engine.languages.feel.camunda7 import read_double, round_to_double
from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.functions import aggregates, contexts, dates, numbers, ranges, strings
from flowplane_engine.languages.feel.functions.registry import FUNCTIONS, builtin
from flowplane_engine.languages.feel.java import texts
from flowplane_engine.languages.feel.java.times import read_temporal, read_zone
from flowplane_engine.languages.feel.temporal import Date, DateTime, MonthsDuration, Temporal, Time, TimeDuration
from flowplane_engine.languages.feel.values import ORDERED_TYPES, Function, Range, type_name

# Texts


@builtin("number(from: string, grouping separator?: string)", is_camunda7=True)
@builtin("number(from: string, grouping separator: null, decimal separator: string)", is_camunda7=True)
@builtin("number(from: string, grouping separator: string, decimal separator: string|null)", is_camunda7=True)
def parse_number(text: str, grouping: str | None = None, decimal_separator: str | None = None) -> Number:
    """A point that groups no digits is always a decimal point, and the digits may be those of any script."""
    is_valid = grouping in (None, " ", ",", ".") and decimal_separator in (None, ",", ".")
    if not is_valid or (grouping and grouping == decimal_separator):
        raise ValueError("the separators must differ: comma, point or, for grouping, space")
    if grouping:
        text = text.replace(grouping, "")
    if decimal_separator:
        text = text.replace(decimal_separator, ".")
    if not text.isascii():
        text = "".join(str(unicodedata.decimal(it, it)) for it in text)
    return strings.parse_number(text)


@builtin("string length(string: string)", takes_context=True, is_camunda7=True)
def measure(context: Context, text: str) -> int:
    """An emoji counts twice."""
    return len(texts.to_units(text, context))


@builtin("substring(string: string, start position: number, length?: number)", takes_context=True, is_camunda7=True)
def cut(context: Context, text: str, start: Number, length: Number | None = None) -> str:
    """An emoji has two positions, and the position 0 is the end of the text."""
    units = texts.to_units(text, context)
    return texts.from_units(strings.cut(units, int(start) or len(units) + 1, length))


@builtin("matches(input: string, pattern: string, flags?: string)", takes_context=True, is_camunda7=True)
def matches(context: Context, text: str, pattern: str, flags: str = "") -> bool:
    """The pattern is Java's, and an unknown flag is ignored."""
    return next(texts.search(context, text, pattern, _keep_known(flags)), None) is not None


@builtin(
    "replace(input: string, pattern: string, replacement: string, flags?: string)", takes_context=True, is_camunda7=True
)
def replace(context: Context, text: str, pattern: str, replacement: str, flags: str = "") -> str:
    """The pattern and the replacement are Java's, and an unknown flag is ignored."""
    return texts.replace(context, text, texts.search(context, text, pattern, _keep_known(flags)), replacement)


def _keep_known(flags: str) -> str:
    return "".join(flag for flag in "smix" if flag in flags)


@builtin("extract(string: string, pattern: string)", takes_context=True, is_camunda7=True)
def extract(context: Context, text: str, pattern: str) -> list[str]:
    """The pattern is Java's."""
    return [match[0] for match in texts.search(context, text, pattern)]


@builtin("trim(string: string)", is_camunda7=True)
def trim(text: str) -> str:
    """It removes spaces and control characters, and no other white space."""
    return text.strip(texts.BLANKS)


builtin("split(string: string, delimiter: string)", takes_context=True, is_camunda7=True)(texts.split)
builtin("is blank(string: string)", is_camunda7=True)(texts.is_blank)
builtin(
    "string join(list: list, delimiter: string|null, prefix: string, suffix: string)",
    takes_context=True,
    is_camunda7=True,
)(strings.join_within)

# Times


def _register_reader(name: str, *types: type) -> None:
    @builtin(f"{name}(from: string)", is_camunda7=True)
    def read(text: str) -> Temporal:
        """`date` reads no text with a time, and `time` none with a day."""
        value = read_temporal(text)
        if not isinstance(value, types):
            raise ValueError(f"Camunda 7 does not read a {name} from the text of a {type_name(value)}")
        return dates.to_date_time(value) if DateTime in types else value


_register_reader("date", Date)
_register_reader("time", Time)
_register_reader("date and time", Date, DateTime)
_register_reader("duration", MonthsDuration, TimeDuration)
builtin("date(from: date|date and time)", is_camunda7=True)(dates.to_date)
builtin("time(from: date)", is_camunda7=True)(dates.to_time)
builtin("date and time(date: date|date and time, time: time)", is_camunda7=True)(dates.join_date_time)


@builtin("time(from: date and time)", is_camunda7=True)
def take_time(moment: DateTime) -> Time:
    """The time keeps the offset of its day."""
    return Time(moment.nanosecond, moment.zone, moment.offset)


@builtin("date and time(date: date and time, timezone: string)", is_camunda7=True)
def move_to_zone(moment: DateTime, name: str) -> Temporal:
    """A time without a zone is a local time of that zone."""
    if moment.zone is None:
        return DateTime(moment.day, moment.nanosecond, read_zone(name))
    return DateTime.from_utc(moment.exact_position, read_zone(name))


@builtin("time(hour: number, minute: number, second: number, offset?: days and time duration)", is_camunda7=True)
def make_time(hour: Number, minute: Number, second: Number, offset: TimeDuration | None = None) -> Temporal:
    """There is no hour 24."""
    if hour >= 24:
        raise ValueError("there is no such time of day")
    return dates.make_time(hour, minute, second, offset)


@builtin("time(hour: number, minute: number, second: number, offset: null)", is_camunda7=True)
def make_time_in_seconds(hour: Number, minute: Number, second: Number, _: None) -> Temporal:
    """With null as the offset, the second loses its fraction."""
    return make_time(hour, minute, int(second))


# Contexts, lists and numbers

builtin("put(context: context, key: string, value: any)", takes_context=True, is_camunda7=True)(contexts.put)
builtin("put(context: context, keys: list, value: any)", takes_context=True, is_camunda7=True)(contexts.put_by_path)
builtin("count(list: list)", is_camunda7=True)(len)


@builtin("sort(list: list, precedes: function)", is_camunda7=True)
def sort(items: list[Any], precedes: Function) -> list[Any]:
    """It has no result if the function has none for two items, as for null."""
    if len(precedes.names) != 2:
        raise ValueError("the function needs two parameters")

    def decide(first: Any, second: Any) -> bool:
        result = precedes(first, second)
        if type(result) is not bool:
            raise ValueError(f"the function gave {type_name(result)}, not boolean")
        return result

    return sorted(items, key=cmp_to_key(lambda first, second: -decide(first, second)))


def _register_for_numbers(name: str, calculate: Callable[[list[Any]], Any]) -> None:
    @builtin(f"{name}(list: list)", takes_items=True, is_camunda7=True)
    def calculate_numbers(items: list[Any]) -> Any:
        if not all(type(item) in NUMBER_TYPES for item in items):
            raise TypeError("not every item is a number")
        return calculate(items)


def _register_extreme(name: str, choose: Callable[[list[Any]], Any]) -> None:
    @builtin(f"{name}(list: list)", takes_items=True, is_camunda7=True)
    def choose_item(items: list[Any]) -> Any:
        """A list counts as having an order if its items do, which suffices where there is nothing to compare."""
        return items[0] if len(items) == 1 and _has_order(items) else choose(items)


def _has_order(value: Any) -> bool:
    if type(value) is not list:
        return type(value) in ORDERED_TYPES
    return len({type_name(item) for item in value}) == 1 and all(map(_has_order, value))


def _find_deviation(items: list[Number]) -> Number | None:
    result = aggregates.standard_deviation(items)
    return None if result is None else round_to_double(result)


def _in_doubles(calculate: Callable[[Number], Number]) -> Callable[[Number], Number]:
    return lambda number: round_to_double(calculate(read_double(number)))


_register_for_numbers("sum", aggregates.add_up)
_register_for_numbers("mean", aggregates.mean)
_register_for_numbers("median", aggregates.median)
_register_for_numbers("mode", aggregates.most_frequent)
_register_for_numbers("stddev", _find_deviation)
_register_extreme("min", aggregates.least)
_register_extreme("max", aggregates.greatest)
builtin("sqrt(number: number)", is_camunda7=True)(_in_doubles(numbers.square_root))
builtin("log(number: number)", is_camunda7=True)(_in_doubles(numbers.logarithm))
builtin("exp(number: number)", is_camunda7=True)(_in_doubles(numbers.exponential))

# Ranges


def _register_relation(name: str) -> None:
    (standard,) = FUNCTIONS[name]

    @builtin(standard.signature, is_camunda7=True)
    def compare(*arguments: Any) -> Any:
        """Texts have no ranges, and a time with a zone has no relation to one without."""
        first, *others = [end for it in arguments for end in ((it.low, it.high) if type(it) is Range else (it,))]
        if type(first) is str or (isinstance(first, Temporal) and not all(map(first.is_comparable, others))):
            raise TypeError("these have no relation")
        return standard.run(*arguments)


for _name in ranges.RELATION_NAMES:
    _register_relation(_name)
