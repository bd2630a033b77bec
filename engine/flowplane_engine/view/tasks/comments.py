"""The comments on a task. Whoever sees the task reads them, and can add one."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from http import HTTPStatus
from typing import Annotated, Final, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_TASK_QUEUES, Router, Spread
from flowplane_engine.protocol.types import Input, Key, about
from flowplane_engine.support.times import MINUTE, to_datetime
from flowplane_engine.view.queries.request import ViewRequest, not_found
from flowplane_engine.view.tasks.lists import find_task
from flowplane_engine.view.tasks.notes import Note, NoteKind, count_notes, delete_note, list_notes, write_note

MAX_COMMENTS: Final = 100
MAX_COMMENT_LENGTH: Final = 2000
_REPEAT_MS: Final = 10 * MINUTE

CommentText: TypeAlias = Annotated[str, msgspec.Meta(max_length=MAX_COMMENT_LENGTH)]

route = Router[ViewRequest](FIRST_TASK_QUEUES, spread=Spread.BY_KEY, scopes=(Scope.WORK_TASKS,), audit_name=None)


class NewTaskComment(Input, kw_only=True):
    """A plain text."""

    text: Annotated[CommentText, about("What to say. Whoever sees the task reads it as plain text.")]


class TaskCommentChoice(Input, kw_only=True):
    """One of a task's comments."""

    id: Annotated[Key, about("Which of the task's comments is meant.")]


class TaskCommentUpdate(TaskCommentChoice, kw_only=True):
    """A comment's new text."""

    text: Annotated[CommentText, about("Replaces what the comment says.")]


class Authored(TypedDict):
    """Who has written something, and when."""

    actor_id: Annotated[str | None, about("The id of the user or credential that wrote it. Null if that is not known.")]
    author: NotRequired[Annotated[str, about("In a task's form: a member's address, or a credential's name.")]]
    is_mine: Annotated[bool, about("Whether the caller has written it.")]
    written_at: Annotated[datetime, about("When it was saved.")]


class TaskComment(Authored):
    """A comment on a task."""

    id: Annotated[str, about("Identifies the comment in the routes that change or delete it.")]
    text: Annotated[str, about("What its author has said. Show it as plain text.")]
    is_edited: Annotated[bool, about("Whether its author has changed it since it was added.")]
    may_delete: Annotated[bool, about("True for the caller's own comments, and for all with `tasks:manage`.")]


@route("POST", "tasks/{task_key}/comments")
def add_task_comment(request: ViewRequest, body: NewTaskComment) -> TaskComment:
    """Comment on a task.

    If you repeat the task's last comment within ten minutes, it is stored once.
    """
    note, _ = _add(request, request.key, _clean(body.text))
    return _describe(request, note)


@route("PATCH", "tasks/{task_key}/comments")
def change_task_comment(request: ViewRequest, body: TaskCommentUpdate) -> TaskComment:
    """Change one of your comments on a task."""
    note = _find_own(request, body.id, takes_any=False)
    return _describe(request, write_note(request, request.key, NoteKind.COMMENT, _clean(body.text), note))


@route("POST", "tasks/{task_key}/comment-deletion", proxy_status=HTTPStatus.NO_CONTENT)
def delete_task_comment(request: ViewRequest, body: TaskCommentChoice) -> None:
    """Delete a comment on a task.

    Another person's comment needs `tasks:manage`.
    """
    delete_note(request.database, _find_own(request, body.id, takes_any=request.may(Scope.MANAGE_TASKS)))


def list_comments(request: ViewRequest) -> list[TaskComment]:
    """Return the comments on the task in the path. The caller must be allowed to see it."""
    return [_describe(request, it) for it in list_notes(request.database, request.key, NoteKind.COMMENT)]


@contextmanager
def commenting(request: ViewRequest, task: int, text: str) -> Iterator[None]:
    """Add a comment, if there is a text, unless the block's change is refused. Raises `Refused`.

    The comment comes first, because its author may no longer see a task that they have handed over.
    """
    if not text.strip():
        yield
        return
    note, is_new = _add(request, task, text.strip())
    try:
        yield
    except Refused as refusal:
        if is_new and refusal.status < HTTPStatus.INTERNAL_SERVER_ERROR:
            delete_note(request.database, note)
        raise


def append_comment(request: ViewRequest, task: int, text: str) -> Note:
    """Store a further comment on a task that the caller may see. Raises `Refused`."""
    if count_notes(request.database, task)[NoteKind.COMMENT] >= MAX_COMMENTS:
        detail = f"This task has {MAX_COMMENTS} comments, which is the limit. Delete one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "RESOURCE_EXHAUSTED")
    return write_note(request, task, NoteKind.COMMENT, text)


def describe_author(request: ViewRequest, note: Note) -> Authored:
    """Return who has written a note."""
    return {
        "actor_id": note.actor,
        "is_mine": note.actor == request.actor_id,
        "written_at": to_datetime(note.written_at),
    }


def _add(request: ViewRequest, task: int, text: str) -> tuple[Note, bool]:
    """Return the comment, and whether it is new."""
    find_task(request, task)
    for last in list_notes(request.database, task, NoteKind.COMMENT)[-1:]:
        if (last.actor, last.text) == (request.actor_id, text) and request.now - last.written_at < _REPEAT_MS:
            return last, False
    return append_comment(request, task, text), True


def _find_own(request: ViewRequest, comment_id: int, *, takes_any: bool) -> Note:
    find_task(request, request.key)
    for note in list_notes(request.database, request.key, NoteKind.COMMENT):
        if note.id == comment_id and (takes_any or note.actor == request.actor_id):
            return note
    raise not_found("You have no such comment on this task. It may have been deleted.")


def _clean(text: str) -> str:
    if not text.strip():
        raise Refused("The comment is empty. Enter a text.")
    return text.strip()


def _describe(request: ViewRequest, note: Note) -> TaskComment:
    return {
        **describe_author(request, note),
        "id": str(note.id),
        "text": note.text,
        "is_edited": note.revision > 1,
        "may_delete": note.actor == request.actor_id or request.may(Scope.MANAGE_TASKS),
    }
