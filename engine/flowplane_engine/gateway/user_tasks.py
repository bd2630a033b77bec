"""Calls about user tasks. Only REST has them."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.user_tasks import find_user_task
from flowplane_engine.gateway.arguments import invalid_argument
from flowplane_engine.gateway.definitions import describe_form
from flowplane_engine.gateway.filters import compile_filter
from flowplane_engine.gateway.own_protocol import Done, Found, Matches
from flowplane_engine.gateway.search import select_candidates
from flowplane_engine.gateway.user_task_rows import TASK_FILTERS, VARIABLE_FILTERS, UserTaskRow, list_variables
from flowplane_engine.node.jobs import MAX_RESPONSE_BYTES

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.state import State
    from flowplane_engine.gateway.filters import Row
    from flowplane_engine.gateway.own_protocol import (
        Lookup,
        PartitionSearch,
        UserTaskChange,
        VariableSearch,
        VariablesFor,
    )
    from flowplane_engine.node.partition import Partition

# A search lets commands and heartbeats through after this long, and drops the rows that are too far back.
_SLICE_SECONDS: Final = 0.005
_SPARE_ROWS: Final = 500


class UserTaskCalls:
    """The calls that find, change and complete user tasks."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def get(self, request: Lookup) -> Found:
        """Describe a task."""
        async with self._partition.reading() as state:
            return Found(msgspec.json.encode(dict(_find_row(state, request.key))))

    async def get_form(self, request: Lookup) -> Found:
        """Return the form of a task."""
        async with self._partition.reading() as state:
            return describe_form(_find_row(state, request.key).form)

    async def search(self, request: PartitionSearch) -> Matches:
        """Search the open tasks. One that begins or changes meanwhile may be missed."""
        search = request.search
        matches = compile_filter(search.filter, TASK_FILTERS)
        async with self._partition.reading() as state:
            rows: list[Row] = []
            total, pause_at = 0, time.monotonic() + _SLICE_SECONDS
            for job in list(state.user_tasks.values()):
                if job.key in state.user_tasks and matches(row := UserTaskRow(job, state.resources)):
                    total += 1
                    rows.append(row)
                    if len(rows) > 2 * (search.offset + search.limit) + _SPARE_ROWS:
                        rows = select_candidates(rows, search)
                if time.monotonic() > pause_at:
                    await asyncio.sleep(0)
                    pause_at = time.monotonic() + _SLICE_SECONDS
            return _collect(total, select_candidates(rows, search))

    async def search_variables(self, request: VariableSearch) -> Matches:
        """Search the variables that a task sees."""
        matches = compile_filter(request.search.filter, VARIABLE_FILTERS)
        async with self._partition.reading() as state:
            rows = list(filter(matches, list_variables(find_user_task(state, request.key))))
            return _collect(len(rows), select_candidates(rows, request.search))

    async def change(self, request: UserTaskChange) -> Done:
        """Assign a task, or change its other attributes."""
        partition = self._partition
        await partition.submit(
            partition.engine.change_user_task,
            request.key,
            request.changes,
            partition.find_common_format(),
            only_if_unassigned=request.only_if_unassigned,
        )
        return Done()

    async def complete(self, request: VariablesFor) -> Done:
        """Complete a task with its result."""
        await self._partition.submit(self._partition.engine.complete_user_task, request.key, request.variables)
        return Done()


def _find_row(state: State, key: int) -> UserTaskRow:
    return UserTaskRow(find_user_task(state, key), state.resources)


def _collect(total: int, rows: Iterable[Row]) -> Matches:
    found, size = Matches(total, []), 0
    for row in rows:
        found.rows.append(dict(row))
        size += len(msgspec.json.encode(found.rows[-1]))
        if size > MAX_RESPONSE_BYTES:
            raise invalid_argument(
                f"The results up to this page take more than {MAX_RESPONSE_BYTES} bytes. "
                "Use a filter, a lower limit, or a cursor instead of `from`."
            )
    return found
