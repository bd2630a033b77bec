"""Finds the type under which a list or a map comes back from its JSON with all its classes."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.juel.object_types import (
    ANY,
    CLASSES,
    LONGS,
    MAX_DEPTH,
    ObjectType,
    mark_origins,
    read_object_type,
)
from flowplane_engine.languages.juel.values import Long, TypedArray, TypedList, TypedMap, TypedSet, name_type

if TYPE_CHECKING:
    from collections.abc import Iterable

_USUAL_CLASSES: Final = {
    "List": "java.util.ArrayList",
    "Set": "java.util.LinkedHashSet",
    "Map": "java.util.LinkedHashMap",
}
_EVIDENT: Final = frozenset({"String", "Boolean", "Integer", "Double"})
# What `LONGS` can describe.
_PLAIN_TYPES: Final = frozenset({type(None), str, bool, float, Long, TypedList, TypedMap})
_PLAIN_CLASSES: Final = (ANY.name, _USUAL_CLASSES["List"], _USUAL_CLASSES["Map"])
# A type has no room to name many more levels of maps.
_NAMED_LEVELS: Final = 16


def infer_type(value: list[Any] | dict[Any, Any], context: Context) -> ObjectType:
    """Return the classes of a collection and of all that it holds. Raises `EvaluationError`."""
    found = _infer([value], context, 0)
    assert found is not None, "The members of a single value can describe each of its items."
    return found


def _infer(values: list[Any], context: Context, depth: int) -> ObjectType | None:
    """Return one type for all these values, or None. Sharing it keeps the type of a long list short."""
    context.spend(len(values))
    if depth > MAX_DEPTH:
        raise EvaluationError(f"its collections are nested more than {MAX_DEPTH} levels deep")
    present = [it for it in values if it is not None]
    kinds = set(map(_name_kind, present))
    if len(kinds) != 1:
        return ANY if kinds <= _EVIDENT else None
    kind = kinds.pop()
    if kind.startswith("["):
        return _infer_array(ObjectType(kind), present, context, depth + 1)
    if kind not in _USUAL_CLASSES:
        if kind in CLASSES:
            return ObjectType(CLASSES[kind])
        return ObjectType(kind) if _read_class(present[0]).is_own_class else ANY
    names = {_read_class(it).name for it in present} - {ANY.name}
    name = names.pop() if len(names) == 1 else _USUAL_CLASSES[kind]
    keys: tuple[ObjectType, ...] = ()
    if kind == "Map":
        key_types = {name_type(next(iter(it))) for it in present if it} or {"String"}
        if len(key_types) > 1:
            return None
        keys = (ObjectType(CLASSES[key_types.pop()]),)
    origins = mark_origins({origin for it in present if type(it) is TypedMap for origin in it.origins})
    items = _list_items(present)
    names_level = depth < _NAMED_LEVELS or _find_plain_types(items, context) is None
    # The entries of a map are few, so each can name its own origins. The items of a list must share their type.
    shares_type = kind != "Map" or len({it.origins for it in items if type(it) is TypedMap}) <= 1
    if names_level and shares_type and (item := _infer(items, context, depth + 1)):
        return ObjectType(name, (*keys, item), origins)
    members = _infer_members(present, context, depth + 1)
    return None if members is None else ObjectType(name, (*keys, ANY), members | origins)


def _infer_array(array: ObjectType, values: list[Any], context: Context, depth: int) -> ObjectType | None:
    if array.item.name in CLASSES.values():
        return array
    members = _infer_members(values, context, depth)
    if members is None:
        return None
    return ObjectType(array.name, (), {key: it for key, it in members.items() if it != array.item})


def _infer_members(collections: list[Any], context: Context, depth: int) -> dict[str, ObjectType] | None:
    by_key = defaultdict(list)
    for collection in collections:
        for key, item in _list_entries(collection):
            by_key[str(key)].append(item)
    with_longs = {}
    others = {}
    for key, items in by_key.items():
        plain_types = _find_plain_types(items, context)
        if plain_types is None:
            others[key] = items
        elif Long in plain_types:
            with_longs[key] = items
    members = _name_each(others, context, depth)
    if members is None or not with_longs:
        return members
    # An item that has got no member may hold an Integer.
    longs = LONGS.members if len(members) == len(others) else _name_each(with_longs, context, depth)
    return None if longs is None else {**members, **longs}


def _find_plain_types(values: list[Any], context: Context) -> set[type] | None:
    """Return the types in these values at any depth, or None if `LONGS` cannot describe them."""
    found: set[type] = set()
    while values:
        context.spend(len(values))
        found.update(map(type, values))
        if not found <= _PLAIN_TYPES:
            return None
        collections = [it for it in values if isinstance(it, TypedList | TypedMap)]
        if not all(map(_is_plain_collection, collections)):
            return None
        values = _list_items(collections)
    return found


def _is_plain_collection(value: TypedList | TypedMap) -> bool:
    if isinstance(value, TypedMap) and (value.origins or type(next(iter(value), "")) is not str):
        return False
    return _read_class(value).name in _PLAIN_CLASSES


def _name_each(by_key: dict[str, list[Any]], context: Context, depth: int) -> dict[str, ObjectType] | None:
    members = {}
    for key, items in by_key.items():
        if all(type(it) is int for it in items):
            continue
        # Only a whole number becomes a Long, and clients get no members. So a column can mix Longs with these.
        if {name_type(it) for it in items if it is not None} - {"Double", "String", "Boolean"} == {"Long"}:
            members[key] = ObjectType(CLASSES["Long"])
            continue
        found = _infer(items, context, depth)
        if found is None:
            return None
        # The JSON of a Double that the engine writes has a point or an exponent.
        if found.stored_type not in ("", "Double"):
            members[key] = found
    return members


def _list_items(collections: list[Any]) -> list[Any]:
    return [item for it in collections for item in (it.values() if isinstance(it, dict) else it)]


def _list_entries(collection: list[Any] | dict[Any, Any]) -> Iterable[tuple[Any, Any]]:
    return collection.items() if isinstance(collection, dict) else enumerate(collection)


def _read_class(value: Any) -> ObjectType:
    return read_object_type(value.stored_type) if isinstance(value, TypedList | TypedMap) else ANY


def _name_kind(value: Any) -> str:
    known = _read_class(value)
    # An application's own class takes no arguments, so Java's readers would refuse it with those of a map.
    is_own_class = type(value) is TypedMap and known is not ANY and not known.name.startswith("java.util.")
    if type(value) is TypedArray or is_own_class:
        return known.name
    return "Set" if known.is_set or type(value) is TypedSet else name_type(value)
