"""What a member can choose for their lists of tasks, and the columns that they have chosen."""

from typing import Annotated, Final, NotRequired, Protocol, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.types import Input, PageQuery, about
from flowplane_engine.support.key_paths import clean_path
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.task_inboxes import Inbox
from flowplane_engine.view.queries.merges import combine_lists
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, refusing_invalid, writing
from flowplane_engine.view.queries.variable_names import list_paths, sort_paths
from flowplane_engine.view.settings.store import Entries
from flowplane_engine.view.tasks.lists import Columns, open_list
from flowplane_engine.view.tasks.variables import TaskVariables, find_forms

MAX_MEMBERS: Final = 1000
_SAMPLED_TASKS: Final = 2000
_SAMPLED_STEPS: Final = 10
_MAX_NAMES: Final = 200
_MAX_NAME_LENGTH: Final = 200
_STEPS: Final = """
SELECT max(t.key), s.process_id, d.name FROM json_each(?) it CROSS JOIN user_tasks t ON t.key = it.value
CROSS JOIN steps s ON s.id = t.step CROSS JOIN definitions d ON d.key = s.definition
GROUP BY s.process_id, s.element_id ORDER BY count(*) DESC"""


class ChosenColumns(msgspec.Struct, frozen=True):
    """The setting of one member or credential. Names of variables are workflow state, so the cluster keeps it."""

    id: str
    columns: tuple[str, ...]
    changed_at: int


class TaskColumnChoice(Input, kw_only=True):
    """The variables that the console shows in your lists of tasks."""

    columns: Annotated[Columns, about("Such as `total` or `customer.city`. Without any, your choice is deleted.")] = []


class TaskColumns(TypedDict):
    """The columns that you have chosen."""

    columns: Annotated[list[str], about("The variables or paths that your task lists show.")]


class TaskProcess(TypedDict):
    """A process that has tasks for you."""

    process_id: Annotated[str, about("The process's id in its model.")]
    name: Annotated[str, about("The process's name, for people.")]


class TaskField(TypedDict):
    """A field of a task's form, whose name can be a column."""

    name: Annotated[str, about("The variable or path that the field fills.")]
    label: Annotated[str, about("What the form calls the field, for people.")]


class TaskOptions(TaskColumns):
    """Your columns, and the processes and variables of your latest tasks."""

    processes: Annotated[list[TaskProcess], about("The processes of your latest tasks, for a filter.")]
    variable_names: Annotated[list[str], about("The variables and paths of those tasks that can be columns.")]
    fields: NotRequired[Annotated[list[TaskField], about("The forms' labels for those variables.")]]


class _View(ReadSide, Protocol):
    task_columns: Entries[ChosenColumns]


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.8.0", "has no columns in its task lists"), spread=Spread.FIRST_CELL)


def _merge_options(_request: _Request, parts: list[TaskOptions]) -> TaskOptions:
    processes = combine_lists((part["processes"] for part in parts), "process_id")
    return {
        "columns": parts[0]["columns"],
        "processes": sorted(processes, key=lambda it: it["process_id"]),
        "variable_names": sort_paths(name for part in parts for name in part["variable_names"])[:_MAX_NAMES],
        "fields": combine_lists((part.get("fields", []) for part in parts), "name")[:_MAX_NAMES],
    }


@route("GET", "task-options", scopes=(Scope.WORK_TASKS,), merge=_merge_options)
async def get_task_options(request: _Request) -> TaskOptions:
    """Read your columns, and the choices for your lists of tasks."""
    keys: list[int] = []
    for name in (Inbox.MINE, Inbox.ALL, Inbox.DONE):
        keys += (
            key for _, key in open_list(request, name, "newest").find(request.database, PageQuery(), _SAMPLED_TASKS)
        )
    steps = request.database.execute(_STEPS, (to_json(keys),)).fetchall()
    sampled = find_forms(request, (task for task, _, _ in steps[:_SAMPLED_STEPS]))
    variables = TaskVariables()
    await variables.load(request, sampled)
    paths: set[str] = set()
    labels: dict[str, str] = {}
    for task in sampled:
        labels = {path: it.label for path, it in variables.read_labels(task).items() if it.label} | labels
        for variable, value in variables.read(request, task, []).items():
            paths.update(it for it in list_paths(variable, value) if len(it) <= _MAX_NAME_LENGTH)
    processes = {process_id: title for _, process_id, title in steps}
    chosen = request.view.task_columns.get(request.actor_id or "")
    return {
        "columns": list(chosen.columns) if chosen else [],
        "processes": [{"process_id": it, "name": title} for it, title in sorted(processes.items())],
        "variable_names": sort_paths(paths)[:_MAX_NAMES],
        "fields": [{"name": path, "label": labels[path]} for path in sort_paths(labels)[:_MAX_NAMES]],
    }


@route("POST", "task-columns", scopes=(Scope.WORK_TASKS,), audit_name=None)
def choose_task_columns(request: _Request, body: TaskColumnChoice) -> TaskColumns:
    """Choose the columns of your lists of tasks."""
    with refusing_invalid():
        columns = tuple(dict.fromkeys(map(clean_path, body.columns)))
    stored = request.view.task_columns
    member = request.actor_id or ""
    # A cluster does not learn that a member has left, so the oldest choice makes room.
    others = sorted((it for it in stored.values() if it.id != member), key=lambda it: -it.changed_at)
    with writing("columns"):
        if columns:
            stored.exchange({it.id for it in others[MAX_MEMBERS - 1 :]}, ChosenColumns(member, columns, request.now))
        else:
            stored.delete(member)
    return {"columns": list(columns)}
