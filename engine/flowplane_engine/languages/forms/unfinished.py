"""Checks a form's unfinished entries, and later finds those that still fit the form and its variables."""

from __future__ import annotations

from contextlib import suppress

import msgspec
from msgspec import Raw

from flowplane_engine.languages.forms.list_revisions import LISTS, has_list, list_changed, pop_revisions, remove_list
from flowplane_engine.languages.forms.merging import (
    NULL,
    ROW,
    NotInForm,
    Slot,
    is_array,
    is_object,
    merge_value,
    pop_place,
    read_members,
    read_rows,
    refusing_malformed,
    split_rows,
)
from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.variable_json import split


def check_unfinished(fields: FormFields, variables: bytes, entries: bytes) -> None:
    """Raise `NotInForm` unless the form can produce these entries, and they name the revisions of their lists."""
    with refusing_malformed():
        given = split(entries)
        seen = pop_revisions(given)
    # A list that has changed must not cost the other entries. `select_accepted` leaves it out.
    for path in list_changed(given, seen, fields.list_revisions(variables)):
        remove_list(given, path)
    fields.merge(variables, msgspec.json.encode(given))


def select_accepted(fields: FormFields, variables: bytes, entries: bytes) -> bytes:
    """Return entries that were valid earlier, without those that the form would refuse or misplace now."""
    given = split(entries)
    seen = pop_revisions(given)
    revisions = fields.list_revisions(variables)
    changed = [path for path, revision in revisions.items() if seen.get(path) != revision and has_list(given, path)]
    for path in changed:
        remove_list(given, path)
    accepted = _select_accepted(fields.root, split(variables), given)
    if accepted == given and not changed:
        return entries
    if seen:
        accepted[LISTS] = Raw(msgspec.json.encode(revisions))
    return msgspec.json.encode(accepted)


def _select_accepted(slot: Slot, stored: dict[str, Raw], given: dict[str, Raw]) -> dict[str, Raw]:
    accepted = {}
    for name, value in given.items():
        if (member := slot.members.get(name)) is None:
            continue
        before = stored.get(name, NULL)
        try:
            merge_value(member, before, value, name)
        except NotInForm, msgspec.MsgspecError:
            # The other fields of a list or a group keep their entries.
            if member.is_list:
                with suppress(msgspec.ValidationError):
                    rows = _select_accepted_rows(member, before, split_rows(value))
                    accepted[name] = Raw(msgspec.json.encode(rows))
            elif member.members and is_object(value):
                inside = _select_accepted(member, read_members(before), split(value))
                accepted[name] = Raw(msgspec.json.encode(inside))
        else:
            accepted[name] = value
    return accepted


def _select_accepted_rows(slot: Slot, stored: Raw, given: list[dict[str, Raw]]) -> list[dict[str, object]]:
    """Return rows that `merge_value` takes, although the form or the stored list has changed since they were typed."""
    stored_rows = read_rows(stored)
    is_fixed = is_array(stored) and not slot.may_resize
    left = dict(enumerate(stored_rows))
    rows: list[dict[str, object]] = []
    for index, row in enumerate(given):
        place = pop_place(row, index, len(stored_rows))
        if place is None and not is_fixed:
            rows.append({ROW: None, **_select_accepted(slot, {}, row)})
        elif isinstance(place, int) and place in left:
            rows.append({ROW: place, **_select_accepted(slot, read_members(left.pop(place)), row)})
    if not is_fixed:
        return rows
    by_place = {row[ROW]: row for row in rows}
    return [by_place.get(place, {ROW: place}) for place in range(len(stored_rows))]
