"""A number for each member that changes when there is new work. It is all that Flowplane needs for a mail."""

import hashlib
import sqlite3
from typing import Annotated, Final, Protocol, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since
from flowplane_engine.protocol.types import Input, PageQuery, about
from flowplane_engine.view.history.follower import ViewState
from flowplane_engine.view.history.tables.task_inboxes import Inbox
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide
from flowplane_engine.view.tasks.lists import Postponed, open_list

_MAX_MEMBERS: Final = 2000
# Of each list, so many of the newest tasks count, and as many of those that were due last.
_WATCHED_TASKS: Final = 500
_TABLE: Final = """
CREATE TABLE IF NOT EXISTS task_counters (id INTEGER PRIMARY KEY, member BLOB UNIQUE, counter INT, marks BLOB)"""
_STORE: Final = """
INSERT INTO task_counters VALUES (NULL, ?1, ?2, ?3) ON CONFLICT (member) DO UPDATE SET counter = ?2, marks = ?3"""
_TRIM: Final = f"""
DELETE FROM task_counters WHERE id IN (
    SELECT id FROM task_counters ORDER BY counter DESC LIMIT -1 OFFSET {_MAX_MEMBERS})"""


class TaskCounters:
    """Remembers which tasks have waited for each member. The table is replicated, and has only keys and digests."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        database.execute(_TABLE)

    def read(self, member: bytes) -> tuple[int, set[int]]:
        """Return a member's last counter and marks."""
        row = self._database.execute("SELECT counter, marks FROM task_counters WHERE member = ?", (member,)).fetchone()
        if row is None:
            return 0, set()
        return row[0], msgspec.msgpack.decode(row[1], type=set[int])

    def advance(self, member: bytes, marks: set[int], now: int) -> int:
        """Return a member's counter, which is raised if one of the marks is new. It stays when the last task goes."""
        counter, seen = self.read(member)
        if marks == seen:
            return counter
        if not marks.issubset(seen):
            # The time of this request keeps it rising after its row was deleted, and is no time of any task.
            counter = max(counter + 1, now)
        self._database.execute(_STORE, (member, counter, msgspec.msgpack.encode(sorted(marks))))
        if not seen:
            self._database.execute(_TRIM)
        return counter


class TaskCounterQuery(Input, kw_only=True):
    """Which tasks count. Without the postponed ones, a task is new on its follow-up date."""

    postponed: Postponed = ""


class TaskCounter(TypedDict):
    """Whether there is new work for you."""

    counter: Annotated[int, about("0 if no task waits for you. It rises when one arrives or becomes overdue.")]


class _View(ReadSide, Protocol):
    task_counters: TaskCounters


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.8.0", "cannot announce tasks"))


class _CellCounter(TaskCounter):
    has_tasks: bool


def _advance(request: _Request, query: TaskCounterQuery) -> _CellCounter:
    # A manager also sees the tasks of others, so a token without that scope has a counter of its own.
    member = hashlib.sha256(f"{request.actor_id} {request.may(Scope.MANAGE_TASKS)}".encode()).digest()
    if request.view.follower.state in (ViewState.REBUILDING, ViewState.NO_SPACE):
        # The tasks that the history lacks for now would be new when they return.
        counter, seen = request.view.task_counters.read(member)
        return {"counter": counter, "has_tasks": bool(seen)}
    marks: set[int] = set()
    for name in (Inbox.MINE, Inbox.UNASSIGNED):
        newest = open_list(request, name, "newest", query.postponed)
        marks.update(key for _, key in newest.find(request.database, PageQuery(), _WATCHED_TASKS))
        overdue = open_list(request, name, "due", query.postponed)
        overdue.require("due < ?", request.now)
        # An overdue task has a second mark, so that it is new again.
        marks.update(-key for _, key in overdue.find(request.database, PageQuery(order="desc"), _WATCHED_TASKS))
    return {"counter": request.view.task_counters.advance(member, marks, request.common_now), "has_tasks": bool(marks)}


def _merge_counters(_request: _Request, parts: list[_CellCounter]) -> TaskCounter:
    if not any(part["has_tasks"] for part in parts):
        return {"counter": 0}
    return {"counter": max(part["counter"] for part in parts)}


# Any change of the counter leads to a mail, also one that comes from a missing cell.
@route("GET", "task-counter", scopes=(Scope.WORK_TASKS,), part=_advance, merge=_merge_counters, is_strict=True)
def get_task_counter(request: _Request, query: TaskCounterQuery) -> TaskCounter:
    """Read a counter that rises when there is new work for you."""
    return _merge_counters(request, [_advance(request, query)])
