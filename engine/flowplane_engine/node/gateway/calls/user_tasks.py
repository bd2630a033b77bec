"""Calls about user tasks. Only REST has them."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.state.listings import list_user_tasks
from flowplane_engine.core.tasks.user_tasks import find_user_task
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.calls.definitions import describe_form
from flowplane_engine.node.gateway.calls.pending_changes import reply_after_listeners, submit_change
from flowplane_engine.node.gateway.calls.task_forms import merge_result, read_task_content
from flowplane_engine.node.gateway.calls.user_task_rows import (
    TASK_FILTERS,
    VARIABLE_FILTERS,
    UserTaskRow,
    list_variables,
)
from flowplane_engine.node.gateway.declaration import Timing, command, waiting_command
from flowplane_engine.node.gateway.filters import compile_filter
from flowplane_engine.node.gateway.own_protocol import (
    Done,
    Found,
    Lookup,
    Matches,
    PartitionSearch,
    UserTaskChange,
    VariableSearch,
    VariablesFor,
    WorkFor,
)
from flowplane_engine.node.gateway.per_partition import PerPartition
from flowplane_engine.node.gateway.routing import (
    ByKey,
    NamedPartition,
)
from flowplane_engine.node.gateway.search import Candidates
from flowplane_engine.node.gateway.work_kinds import classify_job
from flowplane_engine.node.partitions.waiters import MAX_RESPONSE_BYTES
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterable, Mapping

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.gateway.filters import Field, Row
    from flowplane_engine.node.gateway.search import Search
    from flowplane_engine.node.partitions.partition import Partition

# A search lets commands and heartbeats through after this long.
_SLICE_SECONDS: Final = 0.005
# A partition's searches run one at a time, so that many of them slow commands down no more than a single one.
_SEARCHING: Final = PerPartition(lambda _: asyncio.Lock())


@command("GetUserTask", Lookup, Found, home=ByKey())
def get_user_task(partition: Partition, request: Lookup) -> Found:
    """Describe a task."""
    state = partition.engine.state
    return Found(msgspec.json.encode(dict(_find_row(state, request.key))))


@command("GetUserTaskForm", Lookup, Found, home=ByKey())
def get_user_task_form(partition: Partition, request: Lookup) -> Found:
    """Return the form of a task."""
    state = partition.engine.state
    return describe_form(_find_row(state, request.key).form)


@waiting_command("SearchUserTasks", PartitionSearch, Matches, home=NamedPartition())
async def search_user_tasks(partition: Partition, request: PartitionSearch) -> Matches:
    """Scan the open tasks, in place of the view. A task that begins or changes meanwhile may be missed."""
    async with _SEARCHING[partition], partition.reading() as state:
        rows = (UserTaskRow(job, state) for job in list_user_tasks(state))
        return await _find_matches(rows, request.search, TASK_FILTERS)


@waiting_command("SearchUserTaskVariables", VariableSearch, Matches, home=ByKey())
async def search_task_variables(partition: Partition, request: VariableSearch) -> Matches:
    """Search the variables that a task sees."""
    async with partition.reading() as state:
        rows = list_variables(find_user_task(state, request.key))
        return await _find_matches(rows, request.search, VARIABLE_FILTERS)


@command("ChangeUserTask", UserTaskChange, Done, home=ByKey(), timing=Timing.COUNT)
def change_user_task(partition: Partition, request: UserTaskChange) -> Done | Reply[Done]:
    """Assign a task, or change its other attributes."""
    change = partition.begin(
        partition.engine.change_user_task,
        request.key,
        request.changes,
        partition.host.find_common_format(),
        only_if_unassigned=request.only_if_unassigned,
        action=request.action,
        is_finishing=True,
    )
    return reply_after_listeners(partition, change, Done())


@command("CompleteUserTask", VariablesFor, Done, home=ByKey(), kind=classify_job, timing=Timing.COUNT)
def complete_user_task(partition: Partition, request: VariablesFor) -> Done | Reply[Done]:
    """Complete a task with its result."""
    change = partition.begin(
        partition.engine.complete_user_task, request.key, request.variables, request.action, is_finishing=True
    )
    return reply_after_listeners(partition, change, Done())


@waiting_command("ReadTask", WorkFor, Found, home=ByKey())
async def read_task(partition: Partition, request: WorkFor) -> Found:
    """Return a task's form and variables, unless `work` would refuse this caller."""
    return Found(msgspec.msgpack.encode(await read_task_content(partition, request)))


@command("WorkOnTask", WorkFor, Done, home=ByKey(), timing=Timing.COUNT)
def work_on_task(partition: Partition, request: WorkFor) -> Done | Reply[Done]:
    """Claim, change or complete a task for a member."""
    if request.work.is_from_form:
        return Reply(_submit_form(partition, request), Done())
    max_format = partition.host.find_common_format()
    change = partition.begin(partition.engine.work_on_task, request.key, request.work, max_format, is_finishing=True)
    return reply_after_listeners(partition, change, Done())


async def _submit_form(partition: Partition, request: WorkFor) -> None:
    form = (await read_task_content(partition, request)).form
    # With no wait from here to the command, parallel tasks can write different members of one variable.
    partition.check_leading()
    work = msgspec.structs.replace(request.work, variables=merge_result(partition.engine.state, request, form))
    max_format = partition.host.find_common_format()
    await submit_change(partition, partition.engine.work_on_task, request.key, work, max_format, is_finishing=True)


def _find_row(state: State, key: int) -> UserTaskRow:
    return UserTaskRow(find_user_task(state, key), state)


async def _in_slices[Item](items: Iterable[Item]) -> AsyncIterator[Item]:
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
