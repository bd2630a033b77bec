"""Functions that inspect and build lists."""

from __future__ import annotations

import functools
from collections import Counter
from typing import Any

from flowplane_engine.languages.feel.arithmetic import Number
from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.functions.registry import builtin
from flowplane_engine.languages.feel.values import Function, check_order, equals, type_name

_KEY_STEPS = 5


def index_of(items: list[Any], position: Number) -> int:
    """Turn a position from 1, or backwards from -1, into an index from 0, which may lie outside the list.

    Raises:
        ValueError: The position is 0.
    """
    number = int(position)
    if not number:
        raise ValueError(f"there is no position {number} in a list of {len(items)}")
    return number - 1 if number > 0 else len(items) + number


@builtin("list contains(list: list, element: any)", takes_context=True)
def list_contains(context: Context, items: list[Any], element: Any) -> bool:
    """Return whether an item is equal to the element."""
    context.check_search(element)
    return any(equals(item, element, context) for item in items)


@builtin("index of(list: list, match: any)", takes_context=True)
def find_positions(context: Context, items: list[Any], match: Any) -> list[int]:
    """List the positions of all items that are equal to a value."""
    context.check_search(match)
    return [position for position, item in enumerate(items, 1) if equals(item, match, context)]


@builtin("sublist(list: list, start position: number, length?: number)")
def cut_list(items: list[Any], start: Number, length: Number | None = None) -> list[Any]:
    """Return the items from a position on, as far as the list has them."""
    begin = index_of(items, start)
    return items[max(begin, 0) : None if length is None else max(begin + int(length), 0)]


@builtin("append(list: list, ...item: any)")
def append(items: list[Any], *more: Any) -> list[Any]:
    """Add items at the end."""
    return [*items, *more]


@builtin("concatenate(...lists: list|null)", takes_context=True, is_recent=True)
@builtin("concatenate(...list: list|null)", takes_context=True)
def concatenate(context: Context, *lists: list[Any] | None) -> list[Any]:
    """Join lists; null counts as an item. A single argument holds the lists."""
    if len(lists) == 1 and lists[0]:
        context.spend(sum(len(it) for it in lists[0] if type(it) is list))
        return [item for it in lists[0] for item in (it if type(it) is list else [it])]
    return [item for items in lists for item in ([None] if items is None else items)]


@builtin("insert before(list: list, position: number, newItem: any)")
def insert(items: list[Any], position: Number, item: Any) -> list[Any]:
    """Insert an item at a position."""
    index = max(index_of(items, position), 0)
    return [*items[:index], item, *items[index:]]


@builtin("remove(list: list, position: number)")
def remove(items: list[Any], position: Number) -> list[Any]:
    """Leave out the item at a position."""
    index = index_of(items, position)
    return items if index < 0 else items[:index] + items[index + 1 :]


@builtin("list replace(list: list, position: number, newItem: any)")
def replace_at(items: list[Any], position: Number, new_item: Any) -> list[Any]:
    """Replace the item at a position."""
    index = index_of(items, position)
    if not 0 <= index < len(items):
        raise ValueError(f"there is no position {int(position)} in a list of {len(items)}")
    return [*items[:index], new_item, *items[index + 1 :]]


@builtin("list replace(list: list, match: function, newItem: any)")
def replace_matching(items: list[Any], match: Function, new_item: Any) -> list[Any]:
    """Replace the items for which a function of item and new item gives true."""
    results = [match(item, new_item) for item in items]
    if not all(type(result) is bool for result in results):
        raise ValueError("the function did not always give a boolean")
    return [new_item if result else item for item, result in zip(items, results, strict=True)]


@builtin("reverse(list: list)")
def reverse(items: list[Any]) -> list[Any]:
    """Return the items from the last to the first."""
    return items[::-1]


@builtin("flatten(list: list)", takes_context=True)
def flatten(context: Context, items: list[Any]) -> list[Any]:
    """Put the items of inner lists in their place."""
    context.spend(len(items) + 1)
    return [inner for item in items for inner in (flatten(context, item) if type(item) is list else [item])]


@builtin("sort(list: list, precedes?: function)")
def sort(items: list[Any], precedes: Function | None = None) -> list[Any]:
    """Sort by a function that tells whether its first argument comes before its second, or by value."""
    if precedes is None:
        check_order(items)
        return sorted(items)

    def compare(first: Any, second: Any) -> int:
        if precedes(first, second) is True:
            return -1
        return 1 if precedes(second, first) is True else 0

    return sorted(items, key=functools.cmp_to_key(compare))


def _make_key(context: Context, value: Any) -> Any:
    """Return a hashable key that is equal exactly for equal values."""
    key = value
    if type(value) is list:
        context.spend(_KEY_STEPS * len(value))
        key = tuple([_make_key(context, item) for item in value])
    elif type(value) is dict:
        context.spend(_KEY_STEPS * len(value))
        key = frozenset([(name, _make_key(context, item)) for name, item in value.items()])
    return type_name(value), key


def _count_equal(context: Context, items: list[Any]) -> list[tuple[Any, int]]:
    """List each distinct value with how often it occurs in the list."""
    values: dict[Any, Any] = {}
    counts: Counter[Any] = Counter()
    for item in items:
        key = _make_key(context, item)
        values.setdefault(key, item)
        counts[key] += 1
    return [(value, counts[key]) for key, value in values.items()]


@builtin("distinct values(list: list)", takes_context=True)
def distinct(context: Context, items: list[Any]) -> list[Any]:
    """Remove duplicates."""
    return [value for value, _ in _count_equal(context, items)]


@builtin("duplicate values(list: list)", takes_context=True)
def duplicates(context: Context, items: list[Any]) -> list[Any]:
    """List the values that occur more than once."""
    return [value for value, count in _count_equal(context, items) if count > 1]


@builtin("union(...list: list|null)", takes_context=True)
def union(context: Context, *lists: list[Any] | None) -> list[Any]:
    """Concatenate lists and remove duplicates."""
    return distinct(context, concatenate(context, *lists))


@builtin("partition(list: list, size: number)")
def partition(items: list[Any], size: Number) -> list[list[Any]]:
    """Split a list into lists of a size; the last may be shorter."""
    width = int(size)
    if width < 1:
        raise ValueError("the size must be at least 1")
    return [items[begin : begin + width] for begin in range(0, len(items), width)]


@builtin("is empty(list: list)")
def is_empty(items: list[Any]) -> bool:
    """Return whether a list has no items."""
    return not items


builtin("count(list: list)", takes_items=True)(len)
