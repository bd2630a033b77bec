"""Keeps values that an instance has already out of the log.

A called process gets its caller's variables, and many workers send back all that they were given.

Design: docs/design/node.md#copied-values
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.variables.output_collections import list_results, name_collection
from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.languages.variable_json import split

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.records.events import CopiedValue, VariablesCopied
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.variables.open_variables import OpenScopes

# A write stays as it is unless its copies have more bytes than this. A single value of that size counts as long.
MIN_COPIED_BYTES: Final = 256
# Naming less than this of a caller's variables would cost a third more CPU time, and save hardly any history.
_MIN_INHERITED_BYTES: Final = 2000
# Only this many new long values of a write are also looked for under other names.
_MAX_RENAMED: Final = 8

_decode_keeping_digits = msgspec.json.Decoder(float_hook=msgspec.Raw).decode


def find_copies(
    open_scopes: OpenScopes, scope: ElementInstance, variables: bytes, *, ignores_spelling: bool
) -> dict[str, CopiedValue] | None:
    """Return the `values` of the event `VariablesCopied` for a write, or None if too little of it is a copy."""
    holders = list(scopes_of(scope))
    if scope.element.scope is None and scope.parent is not None and not scope.entered_children:
        if len(variables) <= _MIN_INHERITED_BYTES:
            return None
        holders += scopes_of(scope.parent)
    origins = [(it, fields) for it in holders if (fields := open_scopes.read_fields(it)) or it.element.loop]
    if not origins or scope.element.loop:
        return None
    new = split(variables)
    copies: dict[str, CopiedValue] = {}
    visible = [(scope.key - holder.key, _add_collection(holder, fields, new)) for holder, fields in origins]
    for distance, fields in reversed(visible):
        copies |= {name: distance for name in new.keys() & fields.keys() if fields[name] == new[name]}
    long_names = [name for name, value in new.items() if name not in copies and len(value) > MIN_COPIED_BYTES]
    for number, name in enumerate(long_names):
        for distance, fields in visible:
            if ignores_spelling and name in fields and _is_respelled(fields[name], new[name]):
                copies[name] = distance
                break
            if number < _MAX_RENAMED and new[name] in fields.values():
                copies[name] = distance, next(other for other, value in fields.items() if value == new[name])
                break
    if b"\\" in variables:
        # The history shows the size of a short value as it was written, but keeps its text without needless escapes.
        copies = {n: it for n, it in copies.items() if len(new[n]) > MIN_COPIED_BYTES or b"\\" not in bytes(new[n])}
    if sum(map(len, map(new.__getitem__, copies))) <= MIN_COPIED_BYTES:
        return None
    return {name: copies[name] if name in copies else bytes(value) for name, value in new.items()}


def read_copies(
    open_scopes: OpenScopes, instances: Mapping[int, ElementInstance], event: VariablesCopied
) -> dict[str, msgspec.Raw]:
    """Return the variables that an event changes. Call this before the event is applied."""
    changed = {}
    origins: dict[int, Mapping[str, msgspec.Raw]] = {}
    for name, value in event.values.items():
        if isinstance(value, bytes):
            changed[name] = msgspec.Raw(value)
        elif value != 0:
            distance, origin_name = (value, name) if isinstance(value, int) else value
            if distance not in origins:
                holder = instances[event.key - distance]
                origins[distance] = _add_collection(holder, open_scopes.read_fields(holder), event.values)
            changed[name] = origins[distance][origin_name]
    return changed


def _add_collection(
    scope: ElementInstance, fields: Mapping[str, msgspec.Raw], written: Mapping[str, object]
) -> Mapping[str, msgspec.Raw]:
    """A multi-instance activity's collection hides a variable of its name. It is only put together if it is written."""
    if not (scope.element.loop and (name := name_collection(scope))):
        return fields
    if name in written:
        return {**fields, name: list_results(scope)}
    return {other: value for other, value in fields.items() if other != name}


def _is_respelled(old: msgspec.Raw, new: msgspec.Raw) -> bool:
    """Return whether two values differ only in spaces and escapes, as two JSON libraries write the same value."""
    try:
        first = msgspec.json.format(old, indent=-1)
        second = msgspec.json.format(new, indent=-1)
        if (b"\\" in first or b"\\" in second) and first.count(b"\\") != second.count(b"\\"):
            first = msgspec.json.encode(_decode_keeping_digits(first))
            second = msgspec.json.encode(_decode_keeping_digits(second))
    except ValueError, msgspec.DecodeError, RecursionError:
        return False
    return first == second
