"""Merges what was entered in a form-js form into variables. Values stay JSON text, so no number is rounded."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec
from msgspec import Raw

# In a list's row: the place that it had before, or null for a new one. By default it has not moved.
_ROW: Final = "$row"
# In a submission: the revision of each list that its form has shown. A row's place means nothing in another revision.
_LISTS: Final = "$lists"
# Old files give a button a key too.
WITHOUT_VALUE: Final = ("button", "text", "html", "image", "iframe", "table", "spacer", "separator", "documentPreview")
_NULL: Final = Raw(b"null")
# A string, a member or a comment. The group keeps a range's dots and a quoted name from being read as one of them.
_NO_VARIABLE: Final = re.compile(r'(\.\.|`[^`]*`)|"(?:[^"\\]|\\.)*+"?|\.\s*\w+|/\*.*?(?:\*/|\Z)|//[^\n]*', re.DOTALL)
# In form-js, the members of these can be the variables themselves.
_WHOLE_DATA: Final = re.compile(r"\b_?(?:this|parent)_?\b")
_split = msgspec.json.Decoder(dict[str, Raw]).decode
_split_list = msgspec.json.Decoder(list[Raw]).decode
_read_revisions = msgspec.json.Decoder(dict[str, str]).decode
_split_rows = msgspec.json.Decoder(list[dict[str, Raw]]).decode


class NotInForm(ValueError):
    """A submission has something that its form cannot produce."""


@dataclass
class _Slot:
    """What a form has at one path. A read-only field only gives a missing value one of its `defaults`."""

    members: dict[str, _Slot] = field(default_factory=dict)
    defaults: list[Any] = field(default_factory=list)
    is_writable: bool = False
    is_list: bool = False
    may_resize: bool = False


class FormFields:
    """The fields of a schema. One that cannot be read has none."""

    def __init__(self, schema: str) -> None:
        self.takes_files = False
        self._root = _Slot()
        self._texts: list[str] = []
        with suppress(ValueError, RecursionError):
            self._add(json.loads(schema, object_hook=self._note_texts), self._root)

    def select_used(self, variables: bytes) -> bytes:
        """Return the variables that a key, an expression or a template may mean."""
        text = "\n".join(map(_keep_variables, self._texts))
        words = {*re.findall(r"\w+", text), *self._root.members}
        values = _split(variables)
        used = (it for it in values if it in words or (not re.fullmatch(r"\w*", it) and it in text))
        return msgspec.json.encode({it: values[it] for it in used})

    def list_revisions(self, variables: bytes) -> dict[str, str]:
        """Return a digest of each list that is not inside another, by its path."""
        return dict(_digest_lists(self._root, _split(variables), ""))

    def merge(self, variables: bytes, submission: bytes, *, skips_changed_lists: bool = False) -> bytes:
        """Return the variables that a submission names, with all that it leaves out of them. Raises `NotInForm`."""
        try:
            given, changed = self._take_out_changed_lists(variables, submission)
            if changed and not skips_changed_lists:
                raise NotInForm(f"The list {changed[0][:100]!r} has changed meanwhile. Load the form again.")
            return msgspec.json.encode(_merge_members(self._root, _split(variables), given, ""))
        except (msgspec.MsgspecError, UnicodeError, RecursionError):
            raise NotInForm("The values must be a JSON object, with the form's groups and lists.") from None

    def select_accepted(self, variables: bytes, submission: bytes) -> bytes:
        """Return a submission that was valid earlier, without the entries that `merge` would refuse now."""
        given, changed = self._take_out_changed_lists(variables, submission)
        accepted = _select_accepted(self._root, _split(variables), given)
        if accepted == given and not changed:
            return submission
        if _LISTS in _split(submission):
            accepted[_LISTS] = Raw(msgspec.json.encode(self.list_revisions(variables)))
        return msgspec.json.encode(accepted)

    def _take_out_changed_lists(self, variables: bytes, submission: bytes) -> tuple[dict[str, Raw], list[str]]:
        """Return a submission's entries without the lists that it has seen in another revision, and their paths."""
        given = _split(submission)
        if _LISTS not in given:
            return given, []
        seen = _read_revisions(given.pop(_LISTS))
        changed = []
        for path, revision in self.list_revisions(variables).items():
            if seen.get(path, revision) != revision and _remove_member(given, path.split(".")):
                changed.append(path)
        return given, changed

    def _note_texts(self, members: dict[str, Any]) -> dict[str, Any]:
        for name, it in members.items():
            if isinstance(it, str) and (name == "valuesKey" or it.startswith("=")):
                self._texts.append(it)
            elif isinstance(it, str):
                self._texts += [part.rpartition("}}")[0] for part in it.split("{{")[1:]]
        return members

    def _add(self, component: Any, slot: _Slot) -> None:
        if not isinstance(component, dict) or (kind := component.get("type")) in WITHOUT_VALUE:
            return
        # In form-js, a group does not pass these on to its fields.
        is_locked = component.get("readonly") is True or component.get("disabled") is True
        children = component.get("components")
        path = component.get("path" if isinstance(children, list) else "key")
        names = path.split(".") if path and isinstance(path, str) else []
        for name in names:
            slot = slot.members.setdefault(name, _Slot())
        if isinstance(children, list):
            if kind == "dynamiclist" and component.get("isRepeating"):
                slot.is_list = True
                slot.may_resize |= bool(component.get("allowAddRemove")) and not is_locked
            for child in children:
                self._add(child, slot)
        elif names:
            slot.is_writable |= not is_locked
            slot.defaults += [component.get("defaultValue"), None, "", False, []]
            self.takes_files |= kind == "filepicker" and not is_locked


def _keep_variables(expression: str) -> str:
    """`order.salary` and `"salary"` must not show a task worker the variable `salary`."""
    rest = _NO_VARIABLE.sub(r" \1 ", expression)
    return expression if _WHOLE_DATA.search(rest) else rest


def _digest_lists(slot: _Slot, stored: dict[str, Raw], above: str) -> Iterator[tuple[str, str]]:
    for name, member in slot.members.items():
        value = stored.get(name, _NULL)
        if member.is_list:
            without_spaces = msgspec.json.format(bytes(value), indent=-1)
            yield above + name, hashlib.sha256(without_spaces).hexdigest()[:16]
        elif member.members:
            yield from _digest_lists(member, _read_members(value), f"{above}{name}.")


def _remove_member(members: dict[str, Raw], names: list[str]) -> bool:
    """Remove the value at a path, and return whether there was one."""
    name, *inner_names = names
    if not inner_names:
        return members.pop(name, None) is not None
    inner = _read_members(members.get(name, _NULL))
    if not _remove_member(inner, inner_names):
        return False
    members[name] = Raw(msgspec.json.encode(inner))
    return True


def _select_accepted(slot: _Slot, stored: dict[str, Raw], given: dict[str, Raw]) -> dict[str, Raw]:
    accepted = {}
    for name, value in given.items():
        if (member := slot.members.get(name)) is None:
            continue
        before = stored.get(name, _NULL)
        try:
            _merge(member, before, value, name)
        except (NotInForm, msgspec.MsgspecError):
            # The other fields of a list or a group keep their entries.
            if member.is_list:
                with suppress(msgspec.ValidationError):
                    rows = _select_accepted_rows(member, before, _split_rows(value))
                    accepted[name] = Raw(msgspec.json.encode(rows))
            elif member.members and bytes(value).startswith(b"{"):
                inside = _select_accepted(member, _read_members(before), _split(value))
                accepted[name] = Raw(msgspec.json.encode(inside))
        else:
            accepted[name] = value
    return accepted


def _select_accepted_rows(slot: _Slot, stored: Raw, given: list[dict[str, Raw]]) -> list[dict[str, object]]:
    """Return rows that `_merge_rows` takes, although the form or the stored list has changed since they were typed."""
    stored_rows = _read_rows(stored)
    is_fixed = _is_list(stored) and not slot.may_resize
    left = dict(enumerate(stored_rows))
    rows: list[dict[str, object]] = []
    for index, row in enumerate(given):
        place = _pop_place(row, index, len(stored_rows))
        if place is None and not is_fixed:
            rows.append({_ROW: None, **_select_accepted(slot, {}, row)})
        elif isinstance(place, int) and place in left:
            rows.append({_ROW: place, **_select_accepted(slot, _read_members(left.pop(place)), row)})
    if not is_fixed:
        return rows
    by_place = {row[_ROW]: row for row in rows}
    return [by_place.get(place, {_ROW: place}) for place in range(len(stored_rows))]


def _is_list(value: Raw) -> bool:
    return bytes(value).startswith(b"[")


def _read_rows(value: Raw) -> list[Raw]:
    return _split_list(value) if _is_list(value) else []


def _pop_place(row: dict[str, Raw], index: int, stored_count: int) -> object:
    """Remove a row's mark, and return the place that the row had in the stored list, or None for a new row."""
    if _ROW in row:
        return msgspec.json.decode(row.pop(_ROW))
    return index if index < stored_count else None


def _read_members(value: Raw) -> dict[str, Raw]:
    return _split(value) if bytes(value).startswith(b"{") else {}


def _merge_members(slot: _Slot, stored: dict[str, Raw], given: dict[str, Raw], above: str) -> dict[str, object]:
    if unknown := given.keys() - slot.members.keys():
        raise NotInForm(f"The form has no field {above + min(unknown)[:100]!r}. It may have changed: load it again.")
    return {name: _merge(slot.members[name], stored.get(name, _NULL), it, above + name) for name, it in given.items()}


def _merge(slot: _Slot, stored: Raw, given: Raw, path: str) -> object:
    if slot.is_writable:
        return given
    if slot.is_list:
        return _merge_rows(slot, stored, given, path)
    if slot.members:
        return _merge_object(slot, stored, _split(given), path)
    if stored == _NULL and msgspec.json.decode(given) in slot.defaults:
        return given
    if msgspec.json.decode(given) != msgspec.json.decode(stored):
        raise NotInForm(f"The form's field {path!r} is read-only.")
    return stored


def _merge_object(slot: _Slot, stored: Raw, given: dict[str, Raw], path: str) -> object:
    members = _read_members(stored)
    return {**members, **_merge_members(slot, members, given, f"{path}.")}


def _merge_rows(slot: _Slot, stored: Raw, given: Raw, path: str) -> object:
    left = dict(enumerate(_read_rows(stored)))
    count, rows = len(left), []
    for index, row in enumerate(_split_rows(given)):
        place = _pop_place(row, index, count)
        if place is not None and (not isinstance(place, int) or place not in left):
            raise NotInForm(
                f"The list {path!r} has no row {str(place)[:20]}. It may have changed: load the form again."
            )
        rows.append(_merge_object(slot, _NULL if place is None else left.pop(place), row, path))
    if _is_list(stored) and not slot.may_resize and (left or len(rows) != count):
        raise NotInForm(f"The form cannot add or remove rows of {path!r}.")
    return rows
