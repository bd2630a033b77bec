"""Moves the open tasks of an address to another assignee. Nothing about them reaches the database."""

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

    def list_tasks(self, assignees: Collection[str]) -> Iterator[Json]:
        """Yield the open tasks of these assignees. Raises `Conflict` if a cell does not answer."""
        identity = [digest_of("user", it) for it in assignees]
        parameters = {"list": "mine", "limit": _PAGE_SIZE}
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
        is_complete = True
        for task in self.list_tasks(assignees):
            if before and datetime.fromisoformat(task["created_at"]) > before:
                continue
            body = {"expected_assignee": task["assignee"]} | ({"assignee": successor} if successor else {})
            try:
                with suppress(NotFound):
                    self.call(route, route.fill(task["key"]), body, ())
            except Conflict:
                is_complete = False
            if time.monotonic() > self.deadline:
                return False
        return is_complete

    def clear(self, rows: Sequence[FormerAddress]) -> list[FormerAddress]:
        """Take the earlier holders' tasks from reused addresses. Return the rows for which that is unfinished."""
        # A restore begins a new timeline, and brings the old assignees back.
        place = f"{self.cluster.pk}/{self.cluster.timeline}"
        unfinished: list[FormerAddress] = []
        cleared = []
        for row in rows:
            if row.reused_at is None or place in row.cleared_in:
                continue
            # An older holder's tasks go first, or they would be taken for this one's.
            if not unfinished and self.move([row.address], _heir_of(row), before=row.reused_at):
                cleared.append(row.pk)
            else:
                unfinished.append(row)
        appended = Func(
            F("cleared_in"),
            Value(place),
            function="array_append",
            output_field=FormerAddress._meta.get_field("cleared_in"),
        )
        FormerAddress.objects.filter(pk__in=cleared).update(cleared_in=appended)
        return unfinished


def _heir_of(row: FormerAddress) -> str:
    """Return a renamed member's new address, unless tasks there could be taken for yet another holder's."""
    address = Membership.objects.filter(pk=row.membership_id).values_list("user__email", flat=True).first()
    if address and not former_addresses(row.organization_id).filter(address=address).exists():
        return address
    return placeholder_of(row)
