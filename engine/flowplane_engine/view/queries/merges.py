"""The merges that several routes use to make one answer of the cells' parts."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import datetime
from typing import TYPE_CHECKING, Any, TypeAlias

from flowplane_engine.view.queries.listing import MAX_TOTAL

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json, Page
    from flowplane_engine.view.queries.request import ViewRequest

# Makes one value of those that the cells have for a member. None of them is null.
MergeRule: TypeAlias = Callable[[list[Any]], Any]


def take_first(_request: ViewRequest, parts: list[Any]) -> Any:
    """Return the answer of the first cell that has one."""
    return parts[0]


def add_up(_request: ViewRequest, parts: list[Any]) -> Any:
    """Return the sum of the parts, as `add_values` makes it."""
    return add_values(parts)


def add_values(values: list[Any]) -> Any:
    """Add numbers, also within objects and at the same places of lists. Of other values, the first one counts."""
    first = values[0]
    if isinstance(first, dict):
        return combine(values, add_values)
    if isinstance(first, list):
        return [add_values(list(column)) for column in zip(*values, strict=False)]
    return sum(values) if type(first) in (int, float) else first


def find_latest_time(times: list[str]) -> str:
    """Return the latest of some times. As texts, those without a fraction of a second would be out of order."""
    return max(times, key=datetime.fromisoformat)


def find_earliest_time(times: list[str]) -> str:
    """Return the earliest of some times."""
    return min(times, key=datetime.fromisoformat)


def combine(objects: list[Any], otherwise: MergeRule = lambda values: values[0], /, **rules: MergeRule) -> Any:
    """Merge what the cells say about one thing, with a rule for each member in which they differ."""
    combined = {}
    for name in dict.fromkeys(name for it in objects for name in it):
        values = [it[name] for it in objects if it.get(name) is not None]
        combined[name] = rules.get(name, otherwise)(values) if values else None
    return combined


def combine_lists(lists: Iterable[list[Any]], identity: str, /, **rules: MergeRule) -> list[Any]:
    """Return the items of all lists, after `combine` has merged those in which the member `identity` is equal."""
    groups: dict[object, list[Any]] = {}
    for items in lists:
        for item in items:
            groups.setdefault(item[identity], []).append(item)
    return [combine(group, **rules) for group in groups.values()]


def merge_pages(_request: ViewRequest, parts: list[Json], **rules: MergeRule) -> Page[Any]:
    """Merge pages of `Listing.read`. A cursor is a position in the order, so it means the same in every cell.

    With `rules`, every cell lists the same things, such as deployed versions, and `combine` merges each of them.
    """
    is_descending = parts[0]["order"]["is_descending"]
    found: dict[tuple[int, ...], list[Any]] = {}
    for part in parts:
        for position, item in zip(part["order"]["positions"], part["items"], strict=True):
            found.setdefault(tuple(position), []).append(item)
    # Beyond its own cursor, a cell may have items that it has not sent.
    ends = {tuple(map(int, part["next_cursor"].split("_")[:2])) for part in parts if part["next_cursor"]}
    positions = sorted(found.keys() | ends, reverse=is_descending)
    items = []
    cursor = None
    for position in positions:
        if position in found:
            items.append(combine(found[position], **rules) if rules else found[position][0])
        if position in ends or (len(items) == parts[0]["order"]["limit"] and position != positions[-1]):
            cursor = "{}_{}".format(*position)
            break
    totals = [part["total"] for part in parts]
    total = max(totals) if rules else sum(totals)
    return {
        "items": items,
        "next_cursor": cursor,
        "total": min(total, MAX_TOTAL),
        "is_total_exact": total <= MAX_TOTAL and all(part["is_total_exact"] for part in parts),
    }
