"""The comments on a task below /engine-rest. They are the same that members read and write in the console."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.camunda7.names import write_moment
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import CHANGE, FIRST_TASK_UPDATES, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.queries.camunda7.ids import look_up_id, show_former_ids
from flowplane_engine.view.queries.camunda7.members import ID, root_of
from flowplane_engine.view.queries.request import ViewRequest, not_found
from flowplane_engine.view.queries.searches.resource import column
from flowplane_engine.view.tasks.comments import MAX_COMMENT_LENGTH, append_comment
from flowplane_engine.view.tasks.notes import Note, NoteKind, delete_note, list_notes, write_note

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json

_PLACE: Final = {
    "taskId": column("t.key", ID),
    "processInstanceId": column("t.instance", ID),
    "rootProcessInstanceId": root_of("t.instance"),
}
_FIND: Final = f"""
SELECT t.ended IS NULL, {", ".join(it.sql for it in _PLACE.values())}
FROM user_tasks t WHERE t.key = ? AND t.is_native"""

_OPTIONS: Final[dict[str, Any]] = {"dialect": Dialect.CAMUNDA7, "spread": Spread.BY_KEY}
route = Router[ViewRequest](FIRST_TASK_UPDATES, scopes=(Scope.READ_INSTANCES, Scope.WORK_USER_TASKS), **_OPTIONS)
change_route = Router[ViewRequest](FIRST_TASK_UPDATES, scopes=(Scope.WORK_USER_TASKS,), forwarding=CHANGE, **_OPTIONS)


class _CommentBody(msgspec.Struct, rename="camel"):
    """Camunda 7 ignores the other members of a comment too, such as its `userId`."""

    id: str | None = None
    message: str | None = None
    process_instance_id: str | int | None = None


class _Task:
    """The task in a request's path, with its comments."""

    def __init__(self, request: ViewRequest) -> None:
        for name in request.parameters:
            raise Refused(f"There is no query parameter {name[:100]!r}.")
        task_id, _, self.comment_id = request.name.partition("/")
        self.key = look_up_id(request.database, task_id)
        row = request.database.execute(_FIND, (self.key,)).fetchone()
        if row is None:
            raise not_found(f"No task in the history has the id {task_id[:100]!r}.")
        self.is_open = bool(row[0])
        self.place: Json = dict(zip(_PLACE, map(str, row[1:]), strict=True))
        show_former_ids(request.database, _PLACE, [self.place])
        # A note's own number is unique only within its cell.
        self.comments = {f"{self.key}-{it.id}": it for it in list_notes(request.database, self.key, NoteKind.COMMENT)}

    def describe(self, note: Note) -> Json:
        """Return one of its comments for a client."""
        return {
            "links": [],
            "id": f"{self.key}-{note.id}",
            "userId": note.actor,
            "time": write_moment(note.written_at),
            "message": note.text,
            "removalTime": None,
            **self.place,
        }


@route("GET", "/task/{id}/comment")
def _list_comments(request: ViewRequest) -> list[Json]:
    task = _Task(request)
    notes = sorted(task.comments.values(), key=lambda note: (note.written_at, note.id), reverse=True)
    return list(map(task.describe, notes))


@route("GET", "/task/{id}/comment/{name}")
def _get_comment(request: ViewRequest) -> Json:
    task = _Task(request)
    return task.describe(_find_comment(task, task.comment_id, HTTPStatus.NOT_FOUND))


@change_route("POST", "/task/{id}/comment/create")
def _add_comment(request: ViewRequest) -> Json:
    """An application writes for many people, so two equal comments in a row are both stored."""
    task = _Task(request)
    body = request.read_body(_CommentBody)
    if body.process_instance_id and str(body.process_instance_id) != task.place["processInstanceId"]:
        raise Refused("A comment belongs to the instance of its task. Leave processInstanceId out.")
    return task.describe(append_comment(request, task.key, _read_message(body)))


@change_route("PUT", "/task/{id}/comment")
def _change_comment(request: ViewRequest) -> None:
    task = _Task(request)
    body = request.read_body(_CommentBody)
    note = _find_comment(task, body.id or "", HTTPStatus.BAD_REQUEST)
    _check_change(request, task, [note])
    write_note(request, task.key, NoteKind.COMMENT, _read_message(body), note)


@change_route("DELETE", "/task/{id}/comment/{name}")
def _delete_comment(request: ViewRequest) -> None:
    task = _Task(request)
    note = task.comments.get(task.comment_id)
    _delete(request, task, [note] if note else [])


@change_route("DELETE", "/task/{id}/comment")
def _delete_comments(request: ViewRequest) -> None:
    task = _Task(request)
    _delete(request, task, list(task.comments.values()))


def _delete(request: ViewRequest, task: _Task, notes: list[Note]) -> None:
    _check_change(request, task, notes)
    with transaction(request.database):
        for note in notes:
            delete_note(request.database, note)


def _find_comment(task: _Task, comment_id: str, status: HTTPStatus) -> Note:
    if comment_id not in task.comments:
        raise Refused(f"This task has no comment with the id {comment_id[:100]!r}.", status)
    return task.comments[comment_id]


def _check_change(request: ViewRequest, task: _Task, notes: list[Note]) -> None:
    if not task.is_open:
        raise Refused("This task has ended, so its comments stay as they are.")
    if not request.may(Scope.MANAGE_TASKS) and any(note.actor != request.actor_id for note in notes):
        problem = f"A comment of a member or of another credential needs the scope {Scope.MANAGE_TASKS}."
        raise Refused(f"{problem} Nothing was changed.", RpcStatus.PERMISSION_DENIED)


def _read_message(body: _CommentBody) -> str:
    if not body.message or not body.message.strip() or len(body.message) > MAX_COMMENT_LENGTH:
        raise Refused(f"A comment needs a message of up to {MAX_COMMENT_LENGTH:,} characters that is not blank.")
    return body.message
