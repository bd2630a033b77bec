"""Finds an open task's form, and turns what was entered there into the task's result."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from flowplane_engine.core.commands.task_work import find_task_for
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.variables.values import visible_json
from flowplane_engine.languages.bpmn.assignments import read_attribute
from flowplane_engine.languages.forms.merging import NotInForm
from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.node.gateway.calls.user_task_rows import UserTaskRow
from flowplane_engine.protocol.task_forms import (
    ModelForm,
    TaskContent,
    describe_linked,
    describe_unlinked,
    upload_prefix,
)
from flowplane_engine.support.references import find_references

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.gateway.own_protocol import WorkFor
    from flowplane_engine.node.partitions.partition import Partition


async def read_task_content(partition: Partition, request: WorkFor) -> TaskContent:
    """Return a task's form and variables, if the caller may do this work."""
    async with partition.reading() as state:
        task = find_task_for(state, request.key, request.work)
        row = UserTaskRow(task, state)
        element = task.owner.element
        process = task.process
        linked = row.form
        xml = process.xml
        variables = visible_json(task.owner)
        instance = task.process_instance
        reference = read_attribute(row.headers, "externalReference") or read_attribute(row.headers, "formKey")
    if linked:
        form = describe_linked(linked)
    else:
        form_id = element.job.form_id if element.job else ""
        form = await asyncio.to_thread(describe_unlinked, xml, element.id, form_id, reference)
    return TaskContent(form, variables, instance.key, process.id)


def merge_result(state: State, request: WorkFor, form: ModelForm) -> bytes:
    """Return the variables that a submission writes now. Raises `CommandRejected`."""
    if form.kind == "missing":
        raise CommandRejected(RejectionCode.INVALID_STATE, f"The task's form {form.reference!r} is not deployed.")
    fields = FormFields(form.schema)
    stored = fields.select_used(visible_json(find_task_for(state, request.key, request.work).owner))
    try:
        result = fields.merge(stored, request.work.variables)
    except NotInForm as error:
        reason = "This task has no form, so setting variables needs workflows:write."
        if form.schema:
            reason = str(error)
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, reason) from None
    # A task opens the files that it refers to, so an invented reference would open any.
    new = find_references(result).keys() - find_references(stored).keys()
    if not all(document_id.startswith(upload_prefix(request.key)) for document_id in new):
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, "A value refers to a file that is not this task's.")
    return result
