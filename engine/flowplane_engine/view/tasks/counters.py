"""A number for each member that changes when there is new work. It is all that Flowplane needs for a mail."""

from array import array
from collections.abc import Sequence
from typing import Annotated, Final, Protocol, TypeAlias, TypedDict

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.types import PageQuery, about
from flowplane_engine.view.history.tables.task_inboxes import Inbox
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide
from flowplane_engine.view.tasks.lists import open_list

_MAX_MEMBERS: Final = 2000
# Of each list, so many of the newest tasks count, and as many of those that were due last.
_WATCHED_TASKS: Final = 500


class TaskCounters:
    """Remembers which tasks have waited for each member. After a restart, all that wait are new once more."""

    def __init__(self) -> None:
        self._seen: dict[str, tuple[int, Sequence[int]]] = {}

    def advance(self, member: str, marks: set[int], now: int) -> int:
        """Return a member's counter, which is raised if one of the marks is new."""
        counter, seen = self._seen.pop(member, (0, ()))
        if not marks:
            return 0
        if not marks.issubset(seen):
            # The time of this request keeps it rising across restarts, and is no time of any task.
            counter = max(counter + 1, now)
        self._seen[member] = counter, array("q", marks)
        if len(self._seen) > _MAX_MEMBERS:
            del self._seen[next(iter(self._seen))]
        return counter


class TaskCounter(TypedDict):
    """Whether there is new work for you."""

    counter: Annotated[int, about("0 if no task waits for you. It rises when one arrives or becomes overdue.")]


class _View(ReadSide, Protocol):
    task_counters: TaskCounters


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.8.0", "cannot announce tasks"), spread=Spread.REFUSED)


@route("GET", "task-counter", scopes=(Scope.WORK_TASKS,))
def get_task_counter(request: _Request) -> TaskCounter:
    """Read a counter that rises when there is new work for you."""
    marks: set[int] = set()
    for name in (Inbox.MINE, Inbox.UNASSIGNED):
        newest = open_list(request, name, "newest")
        marks.update(key for _, key in newest.find(request.database, PageQuery(), _WATCHED_TASKS))
        overdue = open_list(request, name, "due")
        overdue.require("due < ?", request.now)
        # An overdue task has a second mark, so that it is new again.
        marks.update(-key for _, key in overdue.find(request.database, PageQuery(order="desc"), _WATCHED_TASKS))
    # A manager also sees the tasks of others, so a token without that scope has a counter of its own.
    member = f"{request.actor_id} {request.may(Scope.MANAGE_TASKS)}"
    return {"counter": request.view.task_counters.advance(member, marks, request.now)}
