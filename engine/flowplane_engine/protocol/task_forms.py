"""A task's form with its variables, as its partition or the history finds them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Annotated

import msgspec

from flowplane_engine.languages.bpmn.forms import EMBEDDED_PREFIX, read_task_form
from flowplane_engine.protocol.types import about

if TYPE_CHECKING:
    from flowplane_engine.core.records.requests import AddForm


class ModelForm(msgspec.Struct):
    """The form of a task or a start event."""

    kind: Annotated[str, about("`linked`, `embedded`, `external`, `missing` or `none`.")]
    reference: Annotated[str, about("Its id, or what the model says of an external one.")] = ""
    schema: Annotated[str, about("For form-js, as JSON. Only a linked or embedded one has it.")] = ""


class TaskContent(msgspec.Struct):
    """What an open task shows."""

    form: ModelForm
    variables: bytes
    instance_key: int
    process_id: str


def describe_linked(form: AddForm) -> ModelForm:
    """Return a deployed form."""
    return ModelForm("linked", form.form_id, form.content.decode(json.detect_encoding(form.content), "replace"))


def describe_unlinked(xml: bytes, element_id: str, form_id: str | None, reference: str | None) -> ModelForm:
    """Return the form of a task for which no deployed one was found. It may parse the model."""
    if form_id:
        return ModelForm("missing", form_id)
    if not reference:
        return ModelForm("none")
    if not reference.startswith(EMBEDDED_PREFIX):
        return ModelForm("external", reference)
    schema = read_task_form(xml, element_id, reference)
    return ModelForm("embedded" if schema else "missing", reference.removeprefix(EMBEDDED_PREFIX), schema)


def upload_prefix(task_key: int) -> str:
    """Return how the ids of the documents begin that were uploaded for a task."""
    return f"task-{task_key}-"
