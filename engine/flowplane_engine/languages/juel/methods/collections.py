"""The methods that read lists and maps."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.guesses import find_key
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.methods.table import define
from flowplane_engine.languages.juel.operators import java_equals
from flowplane_engine.languages.juel.values import TypedList, TypedSet


def _count(run: Run, number: int) -> int:
    """A size or a position is an Integer, whatever the classes of the items are."""
    run.context.guesses_classes = False
    return number


def _index_of(run: Run, items: Collection[Any], wanted: Any) -> int:
    for position, item in enumerate(items):
        if java_equals(item, wanted, run.context):
            return position
    return -1


def _contains(run: Run, items: Collection[Any], wanted: Any) -> bool:
    return _index_of(run, items, wanted) >= 0


def _get_item(run: Run, items: list[Any], position: int) -> Any:
    if not 0 <= position < len(items):
        raise EvaluationError(f"a List of size {len(items)} has no item {position}")
    return items[position]


def _get_entry(run: Run, entries: dict[Any, Any], key: Any, default: Any = None) -> Any:
    return entries.get(find_key(entries, key, run.context), default)


def _copy(run: Run, items: Collection[Any], kind: type[TypedList]) -> list[Any]:
    run.context.spend(len(items))
    return kind(list(items))


define("List Map", {"size()": lambda run, items: _count(run, len(items)), "isEmpty()": lambda _, items: not items})
define(
    "List",
    {
        "get(int)": _get_item,
        "contains(Object)": _contains,
        "containsAll(List)": lambda run, items, wanted: all(_contains(run, items, item) for item in wanted),
        "indexOf(Object)": lambda run, items, wanted: _count(run, _index_of(run, items, wanted)),
    },
)
define(
    "Map",
    {
        "get(Object)": _get_entry,
        "getOrDefault(Object, Object)": _get_entry,
        "containsKey(Object)": lambda run, entries, key: find_key(entries, key, run.context) in entries,
        "containsValue(Object)": lambda run, entries, value: _contains(run, entries.values(), value),
        "keySet()": lambda run, entries: _copy(run, entries, TypedSet),
        "values()": lambda run, entries: _copy(run, entries.values(), TypedList),
    },
)
