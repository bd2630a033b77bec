"""Functions that reduce a list to one value. f(1, 2) is f([1, 2]), and an empty list gives null."""

from __future__ import annotations

import functools
from collections import Counter
from typing import Any

from flowplane_engine.languages.feel import arithmetic
from flowplane_engine.languages.feel.arithmetic import DECIMAL128, NUMBER_TYPES, Number, simplify
from flowplane_engine.languages.feel.functions.registry import builtin
from flowplane_engine.languages.feel.temporal import MonthsDuration, TimeDuration
from flowplane_engine.languages.feel.values import check_order

_SUMMABLE = NUMBER_TYPES | {MonthsDuration, TimeDuration}


def _combine(items: list[Any], types: frozenset[type], operation: Any) -> Any:
    if not all(type(item) in types for item in items):
        raise TypeError("not every item can be calculated with")
    return functools.reduce(operation, items) if items else None


@builtin("sum(list: list)", takes_items=True)
def add_up(items: list[Any]) -> Any:
    """Add numbers or durations."""
    return _combine(items, _SUMMABLE, arithmetic.add)


@builtin("product(list: list)", takes_items=True)
def multiply_all(items: list[Any]) -> Any:
    """Multiply numbers."""
    return _combine(items, NUMBER_TYPES, arithmetic.multiply)


@builtin("mean(list: list)", takes_items=True)
def mean(items: list[Any]) -> Any:
    """Return the average."""
    return arithmetic.divide(add_up(items), len(items)) if items else None


@builtin("min(list: list)", takes_items=True)
def least(items: list[Any]) -> Any:
    """Return the least value."""
    check_order(items)
    return min(items, default=None)


@builtin("max(list: list)", takes_items=True)
def greatest(items: list[Any]) -> Any:
    """Return the greatest value."""
    check_order(items)
    return max(items, default=None)


@builtin("median(list: list)", takes_items=True)
def median(items: list[Any]) -> Any:
    """Return the value in the middle, or the average of the two there."""
    check_order(items)
    ordered = sorted(items)
    middle = len(items) // 2
    return ordered[middle] if len(items) % 2 else mean(ordered[max(middle - 1, 0) : middle + 1])


@builtin("stddev(list: list)", takes_items=True)
def standard_deviation(items: list[Number]) -> Number | None:
    """Return the standard deviation of a sample, which has at least two items."""
    if len(items) < 2:
        return None
    average = mean(items)
    squares = [arithmetic.power(arithmetic.subtract(item, average), 2) for item in items]
    return simplify(DECIMAL128.sqrt(arithmetic.divide(add_up(squares), len(items) - 1)))


@builtin("mode(list: list)", takes_items=True)
def most_frequent(items: list[Any]) -> list[Any]:
    """List the values that occur most often, in order."""
    check_order(items)
    counts = Counter(sorted(items))
    most = max(counts.values(), default=0)
    return [value for value, count in counts.items() if count == most]


def _decide(items: list[Any], deciding: bool) -> bool:
    """As with `and` and `or`, one item may decide whatever the others are."""
    if any(item is deciding for item in items):
        return deciding
    if not all(type(item) is bool for item in items):
        raise TypeError("not every item is a boolean")
    return not deciding


@builtin("and(list: list)", takes_items=True)  # the name in older models
@builtin("all(list: list)", takes_items=True)
def all_true(items: list[Any]) -> bool:
    """Return whether no item is false."""
    return _decide(items, False)


@builtin("or(list: list)", takes_items=True)  # the name in older models
@builtin("any(list: list)", takes_items=True)
def any_true(items: list[Any]) -> bool:
    """Return whether an item is true."""
    return _decide(items, True)
