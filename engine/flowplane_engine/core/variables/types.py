"""Keeps the types of a scope's variables (`languages.variable_types`). Most variables need none."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.languages.juel import hide_members
from flowplane_engine.languages.variable_json import split
from flowplane_engine.languages.variable_types import GUESS_MARK, attach_types, fits_type

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.variables.open_variables import OpenScopes

# The JSON tells these types, unless it is null.
_EVIDENT: Final = ("String", "Boolean", "Integer")


def visible_types(instance: ElementInstance) -> dict[str, str]:
    """Return the stored types of the variables that an instance sees."""
    types: dict[str, str] = {}
    for scope in reversed(list(scopes_of(instance))):
        if types:
            for name in split(scope.variables):
                types.pop(name, None)
        types |= scope.types
    return types


def with_types(variables: bytes, types: Mapping[str, str]) -> bytes:
    """Return variables for a copy to another scope. Without types, they stay as earlier releases read them."""
    if types:
        return attach_types(variables, types)
    return variables


def find_type_changes(
    open_scopes: OpenScopes, scope: ElementInstance, variables: bytes, given: Mapping[str, str] | None
) -> dict[str, str]:
    """Return the `types` of the event that writes variables.

    If no types are given, a variable keeps its type as long as the value fits. Otherwise a correction in the console
    would turn a Long into an Integer, and a Java worker would fail to cast it.
    """
    changes = {}
    stored = scope.types
    for name, raw in split(variables).items():
        before = stored.get(name, "")
        after = before
        if given is not None:
            after = given.get(name, "")
            if _hides_classes(after, before):
                # Java's client sends back the name that it got, without the classes that no such name can give.
                if _is_same_json(open_scopes.read_fields(scope)[name], raw):
                    after = before
                elif after.startswith("Object:"):
                    after += GUESS_MARK
        elif before.startswith("Object:"):
            old = bytes(open_scopes.read_fields(scope)[name])
            if not keeps_type(old, bytes(raw), before):
                after = ""
        if after and not _must_be_stored(bytes(raw), after):
            after = ""
        if after != before:
            changes[name] = after
    return changes


def _hides_classes(given: str, stored: str) -> bool:
    is_vague = stored.endswith(GUESS_MARK) or "java.lang.Object" in given
    return is_vague and given != stored and given == hide_members(stored)


def _is_same_json(old: msgspec.Raw, new: msgspec.Raw) -> bool:
    return msgspec.json.format(old, indent=-1) == msgspec.json.format(new, indent=-1)


def keeps_type(old: bytes, new: bytes, type_name: str) -> bool:
    """Return whether a stored type stays when a value is replaced by one without a type."""
    if type_name.startswith("Object:"):
        return old[:1] == new[:1]
    return fits_type(new, type_name)


def _must_be_stored(value: bytes, type_name: str) -> bool:
    is_evident = type_name == "Null" or (type_name in _EVIDENT and value != b"null")
    return not is_evident and fits_type(value, type_name)


def change_types(scope: ElementInstance, changes: Mapping[str, str]) -> None:
    """Apply the `types` of an event."""
    before = scope.size
    scope.types = {name: type_name for name, type_name in {**scope.types, **changes}.items() if type_name}
    scope.root.tree_size += scope.size - before
