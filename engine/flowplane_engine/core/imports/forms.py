"""Decides which of the source's forms an import adds, and under which numbers.

A form's versions can come from several imports and from the cluster's own deployments, so their numbers can collide.
An imported version therefore remembers its number in the source, by which the imported processes find it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.bindings import find_imported_form
from flowplane_engine.core.records.requests import AddForm
from flowplane_engine.languages.bpmn.graph import ResourceKind

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.files import Form


def find_known_form(state: State, form: Form, source_version: int, *, is_imported: bool) -> int:
    """Return the key of the version that already stands for one of the source, or 0.

    `is_imported` says that the present import has been through the form's deployment.
    """
    status = state.controls.current_import
    latest = state.resources.latest_forms.get(form.id)
    has_added = status is not None and latest is not None and latest.key > status.last_key
    if has_added and not is_imported and find_own_latest(state, form.id) is None:
        # All later versions follow an added one, or an outdated one would end up as the latest.
        return 0
    key = find_imported_form(state, form.id, source_version, state.last_key + 1)
    if key and state.resources.by_key[key].content == form.content:
        return key
    return 0


def find_own_latest(state: State, form_id: str) -> AddForm | None:
    """Return a form's latest version if it was deployed to the cluster. No import replaces such a version."""
    latest = state.resources.latest_forms.get(form_id)
    if latest is None or latest.source_version:
        return None
    return latest


def choose_number(state: State, form_id: str, source_version: int) -> int:
    """Keep the source's number if it is free. Versions that an aborted import has deleted must not shift it."""
    highest = max(state.catalogue.list_keys(ResourceKind.FORM, form_id), default=0)
    return max(source_version, highest + 1)


def make_imported_form(state: State, form: Form, source_version: int) -> AddForm:
    """Return the next version of a form for one of the source."""
    status = state.controls.current_import
    assert status is not None
    number = choose_number(state, form.id, source_version)
    return AddForm(state.next_key(), number, form.content, form.id, source_version or number, status.last_key)


def make_copy(state: State, own: AddForm) -> AddForm:
    """Return a next version that makes the cluster's own form the latest one again."""
    return AddForm(state.next_key(), choose_number(state, own.form_id, 0), own.content, own.form_id)
