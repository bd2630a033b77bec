"""Functions for contexts."""

from __future__ import annotations

from typing import Any

from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.functions.registry import builtin


@builtin("get value(context: context, key: string)", takes_context=True)
@builtin("get value(m: context, key: string)", takes_context=True)
def get_value(context: Context, entries: dict[str, Any], key: str) -> Any:
    """Return the value of a key, or null without it."""
    if key not in entries:
        context.check_absent(entries, key)
    return entries.get(key)


@builtin("get value(context: context, keys: list)", takes_context=True)
def get_value_by_path(context: Context, value: Any, keys: list[str]) -> Any:
    """Return the value at the end of a path of keys, or null without it."""
    for key in keys:
        if type(value) is not dict:
            return None
        value = get_value(context, value, key)
    return value if keys else None


@builtin("get entries(context: context)")
@builtin("get entries(m: context)")
def get_entries(context: dict[str, Any]) -> list[dict[str, Any]]:
    """List the keys with their values."""
    return [{"key": key, "value": value} for key, value in context.items()]


@builtin("context(entries: list)")
def make_context(entries: list[dict[str, Any]]) -> dict[str, Any]:
    """Create a context out of keys with their values; of the same key, the last value counts."""
    context = {entry["key"]: entry["value"] for entry in entries}
    if not all(type(key) is str for key in context):
        raise ValueError("keys must be strings")
    return context


@builtin("context put(context: context, key: string, value: any)", takes_context=True)
@builtin("put(context: context, key: string, value: any)", takes_context=True)  # the name in older models
def put(context: Context, entries: dict[str, Any], key: str, value: Any) -> dict[str, Any]:
    """Set the value of a key."""
    return merge(context, [entries, {key: value}])


@builtin("context put(context: context, keys: list, value: any)", takes_context=True)
def put_by_path(context: Context, entries: dict[str, Any], keys: list[str], value: Any) -> dict[str, Any]:
    """Set the value at the end of a path of keys."""
    if not keys or not all(type(key) is str for key in keys):
        raise ValueError("the path must be a non-empty list of strings")
    levels = [entries]
    for key in keys[:-1]:
        inner = levels[-1].get(key)
        levels.append(inner if type(inner) is dict else {})
    for level, key in zip(levels[:0:-1], keys[:0:-1], strict=True):
        value = put(context, level, key, value)
    return put(context, entries, keys[0], value)


@builtin("context merge(contexts: list)", takes_context=True, takes_items=True)
@builtin("put all(contexts: list)", takes_context=True, takes_items=True)  # the name in older models
def merge(context: Context, contexts: list[dict[str, Any]]) -> dict[str, Any]:
    """Join contexts; of the same key, the last value counts."""
    merged = {key: value for entries in contexts for key, value in entries.items()}
    if context.objects is not None:
        context.objects.add_copy(merged, contexts, context)
    return merged
