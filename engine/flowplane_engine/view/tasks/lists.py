"""The tasks that a caller may see. `changes` has the routes that change them."""

from datetime import datetime
from functools import partial
from http import HTTPStatus
from typing import Annotated, Any, Final, Literal, NotRequired, TypeAlias, TypedDict, cast

import msgspec

from flowplane_engine.core.tasks.task_access import TaskCaller, TaskPeople
from flowplane_engine.languages.bpmn.assignments import write_time
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_TASKS, Router, Spread
from flowplane_engine.protocol.task_callers import read_caller
from flowplane_engine.protocol.types import Page, PageQuery, about
from flowplane_engine.support.key_paths import clean_path, split_path
from flowplane_engine.support.times import to_datetime, to_ms
from flowplane_engine.view.history.suspensions import is_suspended
from flowplane_engine.view.history.tables.rows import read_rows, to_json
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.history.tables.shared_variables import variables_of
from flowplane_engine.view.history.tables.task_inboxes import NEVER, Inbox
from flowplane_engine.view.queries.business_keys import read_business_key
from flowplane_engine.view.queries.listing import Listing, convert_items
from flowplane_engine.view.queries.merges import merge_pages
from flowplane_engine.view.queries.request import ViewRequest, not_found, refusing_invalid
from flowplane_engine.view.tasks.column_values import rank_value, write_for_search
from flowplane_engine.view.tasks.notes import NoteKind, count_notes
from flowplane_engine.view.tasks.variables import FormLink, TaskColumn, TaskVariables, find_forms
from flowplane_shared.folding import fold

# No index has the values that a task sees, so a search or an order by columns reads them task by task.
MAX_COMPARED_TASKS: Final = 10_000
_MAX_WORDS: Final = 10
_ITEM: Final = f"""
SELECT t.key, coalesce((SELECT name FROM task_names WHERE key = t.key), nullif(sd.name, ''), sd.element_id) AS name,
    sd.element_id, t.owner AS element_key,
    t.instance AS instance_key, s.definition AS definition_key, s.process_id,
    coalesce(nullif(dd.name, ''), s.process_id) AS process_name,
    CASE t.state WHEN 'COMPLETED' THEN 'completed' WHEN 'CANCELED' THEN 'cancelled' ELSE 'open' END AS state,
    is_native, assignee, candidate_groups, candidate_users, t.priority, created, due, follow_up, ended,
    ended IS NULL AND {is_suspended("t.instance")} AS is_suspended
FROM user_tasks t CROSS JOIN steps s ON s.id = t.step CROSS JOIN step_details sd ON sd.id = s.id
LEFT JOIN definition_details dd ON dd.key = s.definition WHERE t.key = ?"""
_IN_USE: Final = """
SELECT quote(value) FROM json_each(?) WHERE EXISTS (SELECT 1 FROM task_inboxes WHERE inbox = value)"""
_STEP: Final = "(SELECT step FROM user_tasks WHERE key = task)"
# The first value lists each process that has chosen a business key, with the key's variable and path.
_HAS_TEXT: Final = f"""EXISTS (
SELECT 1 FROM user_tasks t CROSS JOIN steps s ON s.id = t.step WHERE t.key = task AND (contains_text(coalesce(
    (SELECT (SELECT key_at({select_value("v")}, json_extract(chosen.value, '$[1]')) FROM {variables_of("t.instance")} v
            WHERE v.scope = t.instance AND v.name = json_extract(chosen.value, '$[0]'))
        FROM json_each(?) chosen WHERE chosen.key = s.process_id),
    (SELECT id FROM business_ids WHERE instance = t.instance)
), ?) OR contains_text(coalesce((SELECT name FROM task_names WHERE key = t.key), s.name), ?)
    OR contains_text(t.assignee, ?)))"""
_IS_POSTPONED: Final = f"""EXISTS (
SELECT 1 FROM user_tasks t WHERE key = task AND (follow_up > ? OR {is_suspended("t.instance")}) AND ended IS NULL)"""

Postponed: TypeAlias = Annotated[
    Literal["", "no", "yes"],
    about("Whether the task's follow-up date is still to come, or it is suspended.", since="1.9.0"),
]
Columns: TypeAlias = Annotated[list[Annotated[str, msgspec.Meta(max_length=200)]], msgspec.Meta(max_length=5)]

route = Router[ViewRequest](FIRST_TASKS)


class TaskQuery(PageQuery, kw_only=True):
    """Which tasks are wanted."""

    list: Annotated[
        Literal["all", "done", "groups", "mine", "unassigned", "waiting"],
        about("`all` open ones by default. `groups`: you are a candidate. `waiting`: `mine` and `unassigned`."),
    ] = "all"
    sort: Annotated[
        Literal["", "priority", "due", "newest"],
        about("By default the highest priority and then the earliest due date; for `done`, the newest."),
    ] = ""
    search: Annotated[
        str,
        msgspec.Meta(max_length=256),
        about("A part of the business key, the task's name or the assignee, in any case.", since="1.8.0"),
    ] = ""
    process: Annotated[str, about("A process id.", since="1.8.0")] = ""
    element: Annotated[str, about("An element id.", since="1.8.0")] = ""
    due_after: Annotated[datetime, about("The task is due at this time or later.", since="1.8.0")] | None = None
    due_before: Annotated[datetime, about("The task is due before this time.", since="1.8.0")] | None = None
    column: Annotated[
        Columns,
        about("Variables to show. Without `variables:read`, only those that a task's form uses.", since="1.8.0"),
    ] = []
    words: Annotated[
        str,
        msgspec.Meta(max_length=256),
        about("Each word must be in a `column`, or where `search` looks.", since="1.9.0"),
    ] = ""
    sort_column: Annotated[
        str, msgspec.Meta(max_length=200), about("One of `column`, which replaces `sort`.", since="1.9.0")
    ] = ""
    postponed: Postponed = ""


class Task(TypedDict):
    """A user task, and what the caller may do with it."""

    key: Annotated[str, about("The user task's key, by which routes name it.")]
    name: Annotated[str, about("What the task is called, or its element's id if it has no name.")]
    element_id: Annotated[str, about("The element's id in its model.")]
    element_key: Annotated[str, about("The key of the element instance, which is one pass through the element.")]
    instance_key: Annotated[str, about("The process instance to which it belongs.")]
    definition_key: Annotated[str, about("The key of the process's version.")]
    process_id: Annotated[str, about("The process's id in its model.")]
    process_name: Annotated[str, about("The process's name, or its id if it has none.")]
    business_key: Annotated[str | None, about("Of its instance. Whoever sees the task sees this too.")]
    state: Annotated[str, about("`open`, `completed` or `cancelled`.")]
    is_native: Annotated[bool, about("Otherwise it is a job, which a worker can also complete.")]
    assignee: Annotated[str | None, about("Who works on the task. Null while nobody does.")]
    candidate_groups: Annotated[list[str], about("The names of the groups whose members may claim it.")]
    candidate_users: Annotated[list[str], about("The people who may claim it.")]
    priority: Annotated[int, about("From 0 to 100. Lists show the tasks with higher numbers first.")]
    created_at: Annotated[datetime, about("When the instance reached the task.")]
    due_at: Annotated[datetime | None, about("From this time on, it is overdue. Null if it has no due date.")]
    follow_up_at: Annotated[
        datetime | None, about("Until this time, it counts as postponed. It can still be completed.")
    ]
    ended_at: Annotated[datetime | None, about("When it was completed or cancelled. Null while it is open.")]
    is_mine: Annotated[bool, about("Whether the caller is its assignee.")]
    may_claim: Annotated[bool, about("Whether the caller can become its assignee now.")]
    may_complete: Annotated[bool, about("Whether it is open, and the caller has the right to complete it.")]
    may_change: Annotated[
        bool, about("Whether the caller may release it, hand it over, or set its dates and priority.")
    ]
    columns: NotRequired[Annotated[list[TaskColumn], about("Those that a list was asked for.")]]
    comment_count: NotRequired[Annotated[int, about("How many comments people have written about it.")]]
    is_suspended: NotRequired[Annotated[bool, about("Nobody can claim or complete it until its instance is resumed.")]]
    has_draft: NotRequired[Annotated[bool, about("Unfinished entries are kept for its form.")]]


def find_task(request: ViewRequest, key: int) -> Task:
    """Return a task. Raises `Refused`, in the same way for another person's task as for none."""
    caller = read_caller(request)
    for row in read_rows(request.database, _ITEM, (key,)):
        if task := _describe(request, row, caller):
            return task
    raise not_found("You have no such task. It may have been handed over, or its history deleted.")


@route("GET", "tasks", scopes=(Scope.WORK_TASKS,), merge=merge_pages)
async def list_tasks(request: ViewRequest, query: TaskQuery) -> Page[Task]:
    """List user tasks.

    Without `tasks:manage`, these are only those that name you or one of your groups.
    """
    caller = read_caller(request)
    with refusing_invalid():
        query.column = list(map(clean_path, query.column))
        query.sort_column = query.sort_column and clean_path(query.sort_column)
    if query.sort_column not in ("", *query.column):
        raise Refused("The sort_column must be one of the list's columns.")
    if len(query.words.split()) > _MAX_WORDS:
        raise Refused(f"Search for at most {_MAX_WORDS} words.")
    variables = TaskVariables()
    compared: dict[int, FormLink] = {}
    if query.column and (query.words.strip() or query.sort_column):
        compared = await request.scan(partial(_list_compared, query))
        await variables.load(request, compared)
    page = await request.scan(partial(_read_page, query, variables, {task: [] for task in compared}))
    convert_items(page, lambda row: _describe(request, row, caller))
    if query.column:
        await variables.load(request, find_forms(request, (int(it["key"]) for it in page["items"])))
        for item in page["items"]:
            item["columns"] = variables.read_columns(request, int(item["key"]), query.column)
    return page


@route("GET", "tasks/{task_key}", scopes=(Scope.WORK_TASKS,), spread=Spread.BY_KEY)
def get_task(request: ViewRequest) -> Task:
    """Read a user task."""
    return find_task(request, request.key)


def _list_compared(query: TaskQuery, request: ViewRequest) -> dict[int, FormLink]:
    found = _open_filtered(request, query).find(request.database, PageQuery(), MAX_COMPARED_TASKS + 1)
    if len(found) > MAX_COMPARED_TASKS:
        detail = (
            f"Columns can be searched and sorted in a list of up to {MAX_COMPARED_TASKS:,} tasks. "
            "Narrow this one down, such as by process or due date."
        )
        raise Refused(detail, HTTPStatus.UNPROCESSABLE_ENTITY, "TOO_BROAD")
    return find_forms(request, (key for _, key in found))


def _read_page(
    query: TaskQuery, variables: TaskVariables, compared: dict[int, list[TaskColumn]], request: ViewRequest
) -> Page[Any]:
    """A value that the caller may not read counts as empty, so neither a match nor the order reveals it."""
    matches: dict[str, list[int]] = {word: [] for word in fold(query.words).split()}
    paths = query.column if matches else [query.sort_column]
    ranks = {}
    for task, columns in compared.items():
        # A scan that overruns its time begins again, and need not read these values twice.
        if not columns:
            columns.extend(variables.read_columns(request, task, paths))
        text = " ".join(map(write_for_search, columns))
        for word, tasks in matches.items():
            if word in text:
                tasks.append(task)
        if query.sort_column:
            ranks[task] = rank_value(columns[paths.index(query.sort_column)], is_descending=query.order == "desc")
    listing = _open_filtered(request, query)
    for word, tasks in matches.items():
        condition = f"(+task IN (SELECT value FROM json_each(?)) OR {_HAS_TEXT})"
        listing.require(condition, to_json(tasks), *_fill_text_test(request, word))
    if query.sort_column:
        return listing.read_ranked(request.database, query, _ITEM, ranks)
    return listing.read(request.database, query, _ITEM)


def _open_filtered(request: ViewRequest, query: TaskQuery) -> Listing:
    order = query.sort or ("newest" if query.list == "done" else "priority")
    listing = open_list(request, query.list, order, query.postponed)
    listing.filter_time("due", query.due_after, query.due_before)
    if query.due_after:
        listing.require("due < ?", NEVER)
    listing.filter_place(_STEP, query.process, query.element)
    if text := query.search.strip():
        listing.require(_HAS_TEXT, *_fill_text_test(request, text))
    return listing


def _fill_text_test(request: ViewRequest, text: str) -> tuple[str, ...]:
    chosen = {it.id: (split_path(it.variable)[0], it.variable) for it in list(request.view.key_variables.values())}
    return to_json(chosen), text, text, text


def _name_inboxes(caller: TaskCaller, wanted: str) -> list[str]:
    if wanted == "waiting":
        return _name_inboxes(caller, Inbox.MINE) + _name_inboxes(caller, Inbox.UNASSIGNED)
    if caller.manages_all and wanted not in (Inbox.MINE, Inbox.GROUPS):
        return [wanted]
    kinds = (Inbox.MINE, Inbox.GROUPS) if wanted == Inbox.ALL else (wanted,)
    return [kind + digest for kind in kinds for digest in caller.digests]


def open_list(request: ViewRequest, name: str, order: str, postponed: Postponed = "") -> Listing:
    """Return one of the caller's lists."""
    inboxes = _name_inboxes(read_caller(request), name)
    variants = [f"inbox = {quoted}" for (quoted,) in request.database.execute(_IN_USE, (to_json(inboxes),))]
    listing = Listing("task_inboxes", (order, "task"), variants=variants, may_overlap=len(variants) > 1)
    if postponed:
        listing.require(f"{_IS_POSTPONED} = ?", write_time(request.common_now), postponed == "yes")
    return listing


def _describe(request: ViewRequest, row: dict[str, Any], caller: TaskCaller) -> Task | None:
    """Return None if the caller may not see the task. Once it has ended, its candidates no longer may."""
    for name in ("candidate_groups", "candidate_users"):
        row[name] = msgspec.json.decode(row[name])
    people = TaskPeople.of(row["assignee"], row["candidate_groups"], row["candidate_users"])
    is_open = row["state"] == "open"
    is_mine = caller.is_assignee(people)
    if not (caller.may_see(people) if is_open else is_mine or caller.manages_all):
        return None
    for name in ("created", "due", "follow_up", "ended"):
        if text := row.pop(name):
            row[f"{name}_at"] = to_datetime(to_ms(datetime.fromisoformat(text)))
        else:
            row[f"{name}_at"] = None
    notes = count_notes(request.database, int(row["key"]))
    row |= {
        "comment_count": notes[NoteKind.COMMENT],
        "has_draft": is_open and NoteKind.DRAFT in notes,
        "business_key": read_business_key(request, int(row["instance_key"])),
        "is_mine": is_mine,
        "may_claim": is_open and not people.assignee and bool(caller.address) and not row["is_suspended"],
        "may_complete": is_open and caller.may_complete(people),
        "may_change": is_open and caller.may_change(people),
    }
    return cast("Task", row)
