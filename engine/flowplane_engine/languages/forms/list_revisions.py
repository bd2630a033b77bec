"""Entries find a list's rows by their places, which mean nothing once the list has changed. A revision notices that."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec import Raw

from flowplane_engine.languages.forms.merging import NULL, NotInForm, Slot, read_members

# In a submission: the revision of each list that its form has shown.
LISTS: Final = "$lists"
_read_revisions = msgspec.json.Decoder(dict[str, str]).decode


def digest_lists(slot: Slot, stored: dict[str, Raw], above: str = "") -> Iterator[tuple[str, str]]:
    """Yield the path and the revision of each list that is not inside another."""
    for name, member in slot.members.items():
        value = stored.get(name, NULL)
        if member.is_list:
            without_spaces = msgspec.json.format(bytes(value), indent=-1)
            yield above + name, hashlib.sha256(without_spaces).hexdigest()[:16]
        elif member.members:
            yield from digest_lists(member, read_members(value), f"{above}{name}.")


def pop_revisions(entries: dict[str, Raw]) -> dict[str, str]:
    """Remove the revisions from a submission's entries, and return them."""
    try:
        return _read_revisions(entries.pop(LISTS)) if LISTS in entries else {}
    except msgspec.ValidationError:
        raise NotInForm(f"The member {LISTS!r} must be a copy of the form's list_revisions.") from None


def list_changed(entries: dict[str, Raw], seen: dict[str, str], revisions: dict[str, str]) -> list[str]:
    """Return the paths of the entered lists that have another revision by now. Raises `NotInForm` for one without."""
    entered = [path for path in revisions if has_list(entries, path)]
    if unnamed := [path for path in entered if path not in seen]:
        raise NotInForm(
            f"The entries for the list {unnamed[0][:100]!r} lack its revision. "
            f"Copy the form's list_revisions into form_data as the member {LISTS!r}."
        )
    return [path for path in entered if seen[path] != revisions[path]]


def has_list(entries: dict[str, Raw], path: str) -> bool:
    """Return whether there is an entry at a list's path."""
    *outer_names, name = path.split(".")
    for outer_name in outer_names:
        entries = read_members(entries.get(outer_name, NULL))
    return name in entries


def remove_list(entries: dict[str, Raw], path: str) -> None:
    """Remove the entry at a list's path, which must exist."""
    name, _, inner_path = path.partition(".")
    if not inner_path:
        del entries[name]
        return
    inner = read_members(entries[name])
    remove_list(inner, inner_path)
    entries[name] = Raw(msgspec.json.encode(inner))
