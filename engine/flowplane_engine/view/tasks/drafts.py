"""The unfinished entries of a task's form. They belong to the task, so its next assignee gets them."""

from http import HTTPStatus
from typing import Annotated, Final

import msgspec

from flowplane_engine.core.commands.task_work import TaskAction
from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.forms.unfinished import check_unfinished, select_accepted
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_TASK_QUEUES, Router, Spread
from flowplane_engine.protocol.types import Input, about
from flowplane_engine.view.queries.request import ViewRequest, refusing_invalid
from flowplane_engine.view.tasks.changes import read_open_task
from flowplane_engine.view.tasks.comments import Authored, describe_author
from flowplane_engine.view.tasks.notes import Note, NoteKind, delete_note, list_notes, write_note

MAX_DRAFT_BYTES: Final = 64 * 1024

route = Router[ViewRequest](FIRST_TASK_QUEUES, spread=Spread.BY_KEY, scopes=(Scope.WORK_TASKS,), audit_name=None)


class TaskDraftCondition(Input, kw_only=True):
    """Which draft the caller has seen."""

    expected_revision: (
        Annotated[
            str,
            msgspec.Meta(max_length=50),
            about("Returns 409 if the task has another draft by now. Empty for none.", blank=True),
        ]
        | None
    ) = None


class NewTaskDraft(TaskDraftCondition, kw_only=True):
    """What has been entered so far. It need not meet the form's rules."""

    form_data: Annotated[
        str,
        about(
            "The changed fields, as a JSON object in a string. A list needs the form's `list_revisions` as `$lists`."
        ),
    ]


class TaskDraft(Authored):
    """The unfinished entries of a task's form. The process does not see them."""

    form_data: Annotated[str, about("The changed fields that the form still takes, as a JSON object in a string.")]
    revision: Annotated[str, about("Send it as `expected_revision`, so that you overwrite no later entries.")]
    is_partial: Annotated[bool, about("The form or its variables have changed, so it lacks what no longer fits.")]


@route("PUT", "tasks/{task_key}/draft")
async def save_task_draft(request: ViewRequest, body: NewTaskDraft) -> TaskDraft:
    """Keep the unfinished entries of a task that you could complete."""
    entries = body.form_data.encode()
    if len(entries) > MAX_DRAFT_BYTES:
        raise Refused(f"Only {MAX_DRAFT_BYTES // 1024} KiB of entries can be kept. You can still complete the task.")
    task = await read_open_task(request, TaskAction.COMPLETE)
    if task.form.kind == "missing":
        raise Refused(f"The task's form {task.form.reference!r} is not deployed.", HTTPStatus.CONFLICT, "INVALID_STATE")
    fields = FormFields(task.form.schema)
    # Otherwise a draft could show the next assignee a false value in a read-only field.
    with refusing_invalid():
        check_unfinished(fields, task.variables, entries)
    kept = _find(request)
    if kept is None or kept.text != body.form_data:
        _check_revision(kept, body)
        kept = write_note(request, request.key, NoteKind.DRAFT, body.form_data, kept)
    return _describe(request, kept, fields, task.variables)


@route("POST", "tasks/{task_key}/draft-deletion", proxy_status=HTTPStatus.NO_CONTENT)
async def delete_task_draft(request: ViewRequest, body: TaskDraftCondition) -> None:
    """Discard the unfinished entries of a task."""
    await read_open_task(request, TaskAction.CHANGE)
    if kept := _find(request):
        _check_revision(kept, body)
        delete_note(request.database, kept)


def read_draft(request: ViewRequest, fields: FormFields, variables: bytes) -> TaskDraft | None:
    """Return the draft of the task in the path, as far as its form takes it. The form may have changed meanwhile."""
    if (kept := _find(request)) is None:
        return None
    return _describe(request, kept, fields, variables)


def _find(request: ViewRequest) -> Note | None:
    return next(iter(list_notes(request.database, request.key, NoteKind.DRAFT)), None)


def _check_revision(kept: Note | None, condition: TaskDraftCondition) -> None:
    if kept and condition.expected_revision not in (None, _name_revision(kept)):
        detail = "Other entries were saved for this task in the meantime. Load the task again to continue with those."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")


def _name_revision(note: Note) -> str:
    return f"{note.id}-{note.revision}"


def _describe(request: ViewRequest, note: Note, fields: FormFields, variables: bytes) -> TaskDraft:
    entries = select_accepted(fields, variables, note.text.encode()).decode()
    return {
        **describe_author(request, note),
        "form_data": entries,
        "revision": _name_revision(note),
        "is_partial": entries != note.text,
    }
