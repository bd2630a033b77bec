"""Moves the open tasks of an address to another person. Nothing about them reaches the database."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from urllib.parse import urlencode

from django.db.models import F, Func, Value

from common.errors import Conflict, NotFound
from provisioning.models import Cluster
from provisioning.workflows.contract import ROUTES, Json, ViewRoute
from provisioning.workflows.task_people import digest_of, placeholder_of
from tenants.models import FormerAddress, Membership
from tenants.services.former_addresses import former_addresses

# Sends a request as a manager of tasks. Its arguments are the route, the target, the body and whom the token names.
Call = Callable[[ViewRoute, str, Json | None, Sequence[str]], Json]
_PAGE_SIZE = 100


@dataclass(frozen=True, slots=True)
class TaskMover:
    """Works in one cluster until `deadline`, a monotonic time. A later request continues where it has stopped."""

    cluster: Cluster
    call: Call
    deadline: float
    # Earlier engine releases cannot replace a candidate user.
    moves_candidates: bool

    def list_tasks(self, assignees: Collection[str], name: str) -> Iterator[Json]:
        """Yield the open tasks on a list of these people. Raises `Conflict` if a cell does not answer."""
        identity = [digest_of("user", it) for it in assignees]
        parameters = {"list": name, "limit": _PAGE_SIZE}
        while identity:
            page = self.call(ROUTES["list_tasks"], f"tasks?{urlencode(parameters)}", None, identity)
            if page.get("view", {}).get("missing_cells"):
                raise Conflict("A part of this cluster does not answer. Try again soon.")
            yield from page["items"]
            if not page.get("next_cursor"):
                return
            parameters["cursor"] = page["next_cursor"]

    def move(self, assignees: Collection[str], successor: str, *, before: datetime | None = None) -> bool:
        """Assign their tasks to the successor, or with "" release them. Return whether none is left."""
        route = ROUTES["assign_task" if successor else "release_task"]
        change = {"assignee": successor} if successor else {}
        tasks = _created_before(self.list_tasks(assignees, "mine"), before)
        return self._send(route, ((it["key"], {"expected_assignee": it["assignee"], **change}) for it in tasks))

    def replace_candidates(self, names: Collection[str], successor: str, *, before: datetime | None = None) -> bool:
        """Make the successor a candidate in their place, or with "" remove them. Return whether none is left."""
        changes = (
            (task["key"], {"replace_candidate": {"user": name, "successor": successor}})
            for name in names
            if name != successor
            for task in _created_before(self.list_tasks([name], "groups"), before)
        )
        return self._send(ROUTES["change_task"], changes) if self.moves_candidates else not any(changes)

    def _send(self, route: ViewRoute, changes: Iterator[tuple[str, Json]]) -> bool:
        is_complete = True
        for key, body in changes:
            try:
                with suppress(NotFound):
                    self.call(route, route.fill(key), body, ())
            except Conflict:
                is_complete = False
            if time.monotonic() > self.deadline:
                return False
        return is_complete

    def clear(self, rows: Sequence[FormerAddress]) -> list[FormerAddress]:
        """Take the earlier holders' tasks from reused addresses. Return the rows for which that is unfinished."""
        # A restore begins a new timeline, and brings the old assignees back.
        place = self.cluster.timeline_name
        unfinished: list[FormerAddress] = []
        cleared = []
        for row in rows:
            if row.reused_at is None or place in row.cleared_in:
                continue
            # An older holder's tasks go first, or they would be taken for this one's.
            steps = (self.move, self.replace_candidates)
            if not unfinished and all(step([row.address], _heir_of(row), before=row.reused_at) for step in steps):
                cleared.append(row.pk)
            else:
                unfinished.append(row)
        if self.cluster.may_lose_changes:
            return unfinished
        appended = Func(
            F("cleared_in"),
            Value(place),
            function="array_append",
            output_field=FormerAddress._meta.get_field("cleared_in"),
        )
        FormerAddress.objects.filter(pk__in=cleared).update(cleared_in=appended)
        return unfinished


def _created_before(tasks: Iterator[Json], moment: datetime | None) -> Iterator[Json]:
    return (it for it in tasks if moment is None or datetime.fromisoformat(it["created_at"]) <= moment)


def _heir_of(row: FormerAddress) -> str:
    """Return a renamed member's new address, unless tasks there could be taken for yet another holder's."""
    address = Membership.objects.filter(pk=row.membership_id).values_list("user__email", flat=True).first()
    if address and not former_addresses(row.organization_id).filter(address=address).exists():
        return address
    return placeholder_of(row)
