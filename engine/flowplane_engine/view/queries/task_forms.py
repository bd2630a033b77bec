"""A task's form, with the variables and files that it shows."""

import asyncio
from typing import Annotated, Final, TypedDict

import msgspec

from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_TASKS, Router
from flowplane_engine.protocol.task_forms import ModelForm, describe_unlinked, upload_prefix
from flowplane_engine.protocol.types import about
from flowplane_engine.support.references import find_references
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.attachments import DocumentPart, DocumentPartQuery, read_part
from flowplane_engine.view.queries.request import ViewRequest, not_found
from flowplane_engine.view.queries.searches.user_tasks import FORM_KEY
from flowplane_engine.view.queries.step_details.variables import VariableHistory
from flowplane_engine.view.queries.task_commands import read_open_task
from flowplane_engine.view.queries.tasks import Task, find_task

_ENDED: Final = f"""
SELECT {FORM_KEY}, form_id, coalesce(external_form, form_key), (SELECT xml FROM definitions WHERE key = ?)
FROM user_tasks t WHERE key = ?"""

route = Router[ViewRequest](FIRST_TASKS)


class TaskDocument(TypedDict):
    """A file that a task's variables refer to."""

    id: str
    file_name: str


class TaskVariable(TypedDict):
    """A variable that a task sees."""

    name: str
    value: Annotated[str, about("As JSON.")]


class TaskForm(TypedDict):
    """All that a task's page shows."""

    task: Task
    form: ModelForm
    variables: Annotated[list[TaskVariable], about("Those that the form uses, or all if the task has none here.")]
    has_all_values: Annotated[bool, about("The history may lack some of an ended task's.")]
    documents: list[TaskDocument]


@route("GET", "tasks/{task_key}/form", scopes=(Scope.WORK_TASKS,))
async def get_task_form(request: ViewRequest) -> TaskForm:
    """Read a task's form and variables.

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
    task = find_task(request)
    if task["state"] == "open":
        content = await read_open_task(request)
        form = content.form
        variables = content.variables
        has_all = True
    else:
        variables, has_all = _read_last_values(request, task)
        form = await _read_ended_form(request, task)
    if form.kind not in ("none", "external"):
        variables = FormFields(form.schema).select_used(variables)
    return {
        "task": task,
        "form": form,
        "variables": [{"name": name, "value": bytes(it).decode()} for name, it in split(variables).items()],
        "has_all_values": has_all,
        "documents": [{"id": it, "file_name": name} for it, name in find_references(variables).items()],
    }


def _read_last_values(request: ViewRequest, task: Task) -> tuple[bytes, bool]:
    """Today's values would show what later steps have written."""
    step = VariableHistory(request.database, int(task["instance_key"])).describe_step(int(task["element_key"]))
    last = {it["name"]: it for it in (*step["inputs"], *step["client_changes"], *step["outputs"])}
    known = {name: msgspec.Raw(it["value"]) for name, it in last.items() if it["value"] and not it["is_cut_off"]}
    return join(known), step["is_complete"] and not step["omitted_count"] and len(known) == len(last)


async def _read_ended_form(request: ViewRequest, task: Task) -> ModelForm:
    key, form_id, reference, xml = request.database.execute(_ENDED, (task["definition_key"], request.key)).fetchone()
    if key:
        found = await request.view.node.call(commands.read_form(key))
        return ModelForm("linked", found["formId"], found["schema"])
    return await asyncio.to_thread(describe_unlinked, xml, task["element_id"], form_id, reference)
