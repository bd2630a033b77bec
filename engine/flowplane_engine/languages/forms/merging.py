"""Writes a form's entries into variables, field by field. Values stay JSON text, so no number is rounded."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec
from msgspec import Raw

from flowplane_engine.languages.variable_json import split

# In a list's row: the place that it had before, or null for a new one. By default it has not moved.
ROW: Final = "$row"
NULL: Final = Raw(b"null")
split_rows = msgspec.json.Decoder(list[dict[str, Raw]]).decode
_split_list = msgspec.json.Decoder(list[Raw]).decode


class NotInForm(ValueError):
    """A submission has something that its form cannot produce."""


@dataclass
class Slot:
    """What a form has at one path. A read-only field only gives a missing value one of its `defaults`."""

    members: dict[str, Slot] = field(default_factory=dict)
    defaults: list[Any] = field(default_factory=list)
    is_writable: bool = False
    is_list: bool = False
    may_resize: bool = False


@contextmanager
def refusing_malformed() -> Iterator[None]:
    """Raise `NotInForm` if entries cannot be read, or do not have the form's shape."""
    try:
        yield
    except msgspec.MsgspecError, UnicodeError, RecursionError:
        raise NotInForm("The values must be a JSON object, with the form's groups and lists.") from None


def is_object(value: Raw) -> bool:
    """Return whether a value is a JSON object."""
    return bytes(value).startswith(b"{")


def is_array(value: Raw) -> bool:
    """Return whether a value is a JSON array."""
    return bytes(value).startswith(b"[")


def read_rows(value: Raw) -> list[Raw]:
    """Return the items of an array. Any other value has none."""
    return _split_list(value) if is_array(value) else []


def pop_place(row: dict[str, Raw], index: int, stored_count: int) -> object:
    """Remove a row's mark, and return the place that the row had in the stored list, or None for a new row."""
    if ROW in row:
        return msgspec.json.decode(row.pop(ROW))
    return index if index < stored_count else None


def read_members(value: Raw) -> dict[str, Raw]:
    """Return the members of an object. Any other value has none."""
    return split(value) if is_object(value) else {}


def merge_members(slot: Slot, stored: dict[str, Raw], given: dict[str, Raw], above: str) -> dict[str, object]:
    """Return the new values of the members that were entered. Raises `NotInForm`."""
    if unknown := given.keys() - slot.members.keys():
        raise NotInForm(f"The form has no field {above + min(unknown)[:100]!r}. It may have changed: load it again.")
    return {
        name: merge_value(slot.members[name], stored.get(name, NULL), it, above + name) for name, it in given.items()
    }


def merge_value(slot: Slot, stored: Raw, given: Raw, path: str) -> object:
    """Return the new value at a path. Raises `NotInForm`."""
    if slot.is_writable:
        return given
    if slot.is_list:
        return _merge_rows(slot, stored, given, path)
    if slot.members:
        return _merge_object(slot, stored, split(given), path)
    if stored == NULL and msgspec.json.decode(given) in slot.defaults:
        return given
    if msgspec.json.decode(given) != msgspec.json.decode(stored):
        raise NotInForm(f"The form's field {path!r} is read-only.")
    return stored


def _merge_object(slot: Slot, stored: Raw, given: dict[str, Raw], path: str) -> object:
    members = read_members(stored)
    return {**members, **merge_members(slot, members, given, f"{path}.")}


def _merge_rows(slot: Slot, stored: Raw, given: Raw, path: str) -> object:
    left = dict(enumerate(read_rows(stored)))
    count, rows = len(left), []
    for index, row in enumerate(split_rows(given)):
        place = pop_place(row, index, count)
        if place is not None and (not isinstance(place, int) or place not in left):
            raise NotInForm(
                f"The list {path!r} has no row {str(place)[:20]}. It may have changed: load the form again."
            )
        rows.append(_merge_object(slot, NULL if place is None else left.pop(place), row, path))
    if is_array(stored) and not slot.may_resize and (left or len(rows) != count):
        raise NotInForm(f"The form cannot add or remove rows of {path!r}.")
    return rows
