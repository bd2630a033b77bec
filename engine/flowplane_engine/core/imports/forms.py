"""Decides which of the source's forms an import adds, and under which numbers.

A form's versions can come from several imports and from the cluster's own deployments, so their numbers can collide.
An imported version therefore remembers its number in the source, by which the imported processes find it.
Their later versions do so too, or a new deployment of the same model would show another form.
An imported form becomes the latest version only while the cluster has none of its own (`core.tables.catalogue`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.bindings import list_form_versions
from flowplane_engine.core.records.requests import AddForm
from flowplane_engine.languages.bpmn.graph import ResourceKind

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.files import Form


def find_known_form(state: State, form: Form, source_version: int, *, is_imported: bool) -> int:
    """Return the key of the imported version that already stands for one of the source, or 0.

    `is_imported` says that the present import has been through the form's deployment.
    """
    status = state.controls.current_import
    versions = [it for it in list_form_versions(state, form.id) if it.source_version]
    if status is not None and versions and versions[-1].key > status.last_key and not is_imported:
        # All later versions follow an added one, or an outdated one would end up as the latest.
        return 0
    namesakes = [it for it in versions if it.source_version == source_version]
    if namesakes and namesakes[-1].content == form.content:
        return namesakes[-1].key
    return 0


def is_number_taken(state: State, form: Form, source_version: int, known_key: int) -> bool:
    """Return whether a model that is deployed to the cluster would not find a version by its number in the source."""
    if key := state.catalogue.list_keys(ResourceKind.FORM, form.id).get(source_version):
        return state.resources.by_key[key].content != form.content
    return bool(known_key) or choose_number(state, form.id, source_version) != source_version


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
