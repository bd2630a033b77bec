"""A task's form, with the variables and files that it shows."""

from typing import Annotated, NotRequired, TypedDict

import msgspec

from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_TASKS, Router, Spread
from flowplane_engine.protocol.task_forms import ModelForm, upload_prefix
from flowplane_engine.protocol.types import about
from flowplane_engine.support.references import find_references
from flowplane_engine.view.queries.attachments import DocumentPart, DocumentPartQuery, read_part
from flowplane_engine.view.queries.request import ViewRequest, not_found
from flowplane_engine.view.tasks.changes import read_open_task
from flowplane_engine.view.tasks.comments import TaskComment, list_comments
from flowplane_engine.view.tasks.drafts import TaskDraft, read_draft
from flowplane_engine.view.tasks.lists import Task, find_task
from flowplane_engine.view.tasks.variables import find_forms, load_form, read_last_variables

route = Router[ViewRequest](FIRST_TASKS, spread=Spread.BY_KEY)


class TaskDocument(TypedDict):
    """A file that a task's variables refer to."""

    id: Annotated[str, about("The `documentId` by which the variables refer to it.")]
    file_name: Annotated[str, about("The name under which the file was uploaded.")]


class TaskVariable(TypedDict):
    """A variable that a task sees."""

    name: Annotated[str, about("The variable's name, as expressions write it.")]
    value: Annotated[str, about("As JSON.")]


class TaskForm(TypedDict):
    """All that a task's page shows."""

    task: Annotated[Task, about("The user task, and what the caller may do with it.")]
    form: Annotated[ModelForm, about("What the assignee fills in.")]
    variables: Annotated[list[TaskVariable], about("Those that the form uses, or all if the task has none here.")]
    has_all_values: Annotated[bool, about("The history may lack some of an ended task's.")]
    documents: Annotated[list[TaskDocument], about("The files that the task's variables refer to.")]
    comments: NotRequired[Annotated[list[TaskComment], about("What people have written about the task.")]]
    draft: NotRequired[
        Annotated[TaskDraft | None, about("The unfinished entries of the form. Null if there are none.")]
    ]
    list_revisions: NotRequired[
        Annotated[dict[str, str], about("Send it as `$lists` in `form_data`, so that a changed list is noticed.")]
    ]


@route("GET", "tasks/{task_key}/form", scopes=(Scope.WORK_TASKS,))
async def get_task_form(request: ViewRequest) -> TaskForm:
    """Read a task's form, variables, comments and draft.

    An ended task has the values that it ended with.
    """
    return await _read(request)


@route("GET", "tasks/{task_key}/document", scopes=(Scope.WORK_TASKS,))
async def get_task_document(request: ViewRequest, query: DocumentPartQuery) -> DocumentPart:
    """Read one of a task's files."""
    shown = [it["id"] for it in (await _read(request))["documents"]]
    if query.id not in shown and not query.id.startswith(upload_prefix(request.key)):
        raise not_found("This task has no such file.")
    return await read_part(request, query)


async def _read(request: ViewRequest) -> TaskForm:
    await request.view.node.catch_up()
    task = find_task(request, request.key)
    if task["state"] == "open":
        content = await read_open_task(request)
        form = content.form
        variables = content.variables
        has_all = True
    else:
        variables, has_all = _read_last_values(request, task)
        form = await load_form(request, find_forms(request, [request.key])[request.key])
    fields = FormFields(form.schema)
    draft = read_draft(request, fields, variables) if task["state"] == "open" else None
    if form.kind not in ("none", "external"):
        variables = fields.select_used(variables)
    return {
        "task": task,
        "form": form,
        "variables": [{"name": name, "value": bytes(it).decode()} for name, it in split(variables).items()],
        "has_all_values": has_all,
        "documents": [{"id": it, "file_name": name} for it, name in find_references(variables).items()],
        "comments": list_comments(request),
        "draft": draft,
        "list_revisions": fields.list_revisions(variables),
    }


def _read_last_values(request: ViewRequest, task: Task) -> tuple[bytes, bool]:
    last, is_complete = read_last_variables(request, int(task["instance_key"]), int(task["element_key"]))
    known = {name: msgspec.Raw(it["value"]) for name, it in last.items() if it["value"] and not it["is_cut_off"]}
    return join(known), is_complete and len(known) == len(last)
