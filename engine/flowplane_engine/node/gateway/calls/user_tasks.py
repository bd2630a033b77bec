"""Calls about user tasks. Only REST has them."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Final, TypeVar

import msgspec

from flowplane_engine.core.state.listings import list_user_tasks
from flowplane_engine.core.tasks.user_tasks import find_user_task
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.calls.definitions import describe_form
from flowplane_engine.node.gateway.calls.pending_changes import submit_change
from flowplane_engine.node.gateway.calls.task_forms import merge_result, read_task_content
from flowplane_engine.node.gateway.calls.user_task_rows import (
    TASK_FILTERS,
    VARIABLE_FILTERS,
    UserTaskRow,
    list_variables,
)
from flowplane_engine.node.gateway.filters import compile_filter
from flowplane_engine.node.gateway.own_protocol import Done, Found, Matches
from flowplane_engine.node.gateway.search import Candidates
from flowplane_engine.node.partitions.waiters import MAX_RESPONSE_BYTES

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterable, Mapping

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.gateway.filters import Field, Row
    from flowplane_engine.node.gateway.own_protocol import (
        Lookup,
        PartitionSearch,
        UserTaskChange,
        VariableSearch,
        VariablesFor,
        WorkFor,
    )
    from flowplane_engine.node.gateway.search import Search
    from flowplane_engine.node.partitions.partition import Partition

# A search lets commands and heartbeats through after this long.
_SLICE_SECONDS: Final = 0.005
_Item = TypeVar("_Item")


class UserTaskCalls:
    """The calls that find, change and complete user tasks."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition
        # Searches run one at a time, so that many searches slow commands down no more than a single one.
        self._searching = asyncio.Lock()

    async def get(self, request: Lookup) -> Found:
        """Describe a task."""
        async with self._partition.reading() as state:
            return Found(msgspec.json.encode(dict(_find_row(state, request.key))))

    async def get_form(self, request: Lookup) -> Found:
        """Return the form of a task."""
        async with self._partition.reading() as state:
            return describe_form(_find_row(state, request.key).form)

    async def search(self, request: PartitionSearch) -> Matches:
        """Scan the open tasks, in place of the view. A task that begins or changes meanwhile may be missed."""
        async with self._searching, self._partition.reading() as state:
            rows = (UserTaskRow(job, state) for job in list_user_tasks(state))
            return await _find_matches(rows, request.search, TASK_FILTERS)

    async def search_variables(self, request: VariableSearch) -> Matches:
        """Search the variables that a task sees."""
        async with self._partition.reading() as state:
            rows = list_variables(find_user_task(state, request.key))
            return await _find_matches(rows, request.search, VARIABLE_FILTERS)

    async def change(self, request: UserTaskChange) -> Done:
        """Assign a task, or change its other attributes."""
        partition = self._partition
        await submit_change(
            partition,
            partition.engine.change_user_task,
            request.key,
            request.changes,
            partition.host.find_common_format(),
            only_if_unassigned=request.only_if_unassigned,
            action=request.action,
        )
        return Done()

    async def complete(self, request: VariablesFor) -> Done:
        """Complete a task with its result."""
        command = self._partition.engine.complete_user_task
        await submit_change(self._partition, command, request.key, request.variables, request.action)
        return Done()

    async def read(self, request: WorkFor) -> Found:
        """Return a task's form and variables, unless `work` would refuse this caller."""
        return Found(msgspec.msgpack.encode(await read_task_content(self._partition, request)))

    async def work(self, request: WorkFor) -> Done:
        """Claim, change or complete a task for a member."""
        partition = self._partition
        work = request.work
        if work.is_from_form:
            form = (await read_task_content(partition, request)).form
            # With no wait from here to the command, parallel tasks can write different members of one variable.
            partition.check_leading()
            work = msgspec.structs.replace(work, variables=merge_result(partition.engine.state, request, form))
        max_format = partition.host.find_common_format()
        await submit_change(partition, partition.engine.work_on_task, request.key, work, max_format)
        return Done()


def _find_row(state: State, key: int) -> UserTaskRow:
    return UserTaskRow(find_user_task(state, key), state)


async def _in_slices(items: Iterable[_Item]) -> AsyncIterator[_Item]:
    pause_at = time.monotonic() + _SLICE_SECONDS
    for item in items:
        yield item
        if time.monotonic() > pause_at:
            await asyncio.sleep(0)
            pause_at = time.monotonic() + _SLICE_SECONDS


async def _find_matches(rows: Iterable[Row], search: Search, fields: Mapping[str, Field]) -> Matches:
    matches = compile_filter(search.filter, fields)
    candidates = Candidates(search)
    found = Matches(0, [])
    size = 0
    async for row in _in_slices(rows):
        if matches(row):
            found.total += 1
            candidates.add(row)
    async for row in _in_slices(candidates.rows):
        found.rows.append(dict(row))
        size += len(msgspec.json.encode(found.rows[-1]))
        if size > MAX_RESPONSE_BYTES:
            raise invalid_argument(
                f"The results up to this page take more than {MAX_RESPONSE_BYTES} bytes. "
                "Use a filter, a lower limit, or a cursor instead of `from`."
            )
    return found
