"""The calls with which people bring a cluster back under control. They need nothing of the view."""

from __future__ import annotations

import asyncio
from array import array
from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.engine_settings import read_settings
from flowplane_engine.core.limits.memory_limits import Limits
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.changes import ChangeKind
from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.listings import list_instance_keys, list_keeper_keys, list_message_keys
from flowplane_engine.core.waits.kept_messages import MessageSelection
from flowplane_engine.node.gateway.authors import find_author
from flowplane_engine.node.gateway.declaration import command, waiting_command
from flowplane_engine.node.gateway.own_protocol import (
    ClusterVariableChange,
    ClusterVariableList,
    Done,
    JobLimitList,
    NewJobLimit,
    NewLimits,
    PartitionPurge,
    ProcessPause,
    Removal,
    Removed,
    SettingValues,
)
from flowplane_engine.node.gateway.routing import (
    AllCells,
    AllPartitions,
    FirstPartition,
    NamedPartition,
)
from flowplane_engine.storage.log.stream import PADDING_BYTES, PADDING_RECORDS

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.message_buffer import Message
    from flowplane_engine.core.tables.snapshot_rows import MessageRow
    from flowplane_engine.node.partitions.partition import Partition

MAX_SAMPLES: Final = 5
_MAX_SAMPLE_LENGTH: Final = 200
# The keys of a portion fit into one response.
_PORTION_KEYS: Final = 100_000


@command("PauseProcess", ProcessPause, Done, home=AllCells())
def pause_process(partition: Partition, request: ProcessPause) -> Done:
    """Pause or resume a process."""
    partition.begin(
        partition.engine.pause_process,
        request.process_id,
        partition.host.find_common_format(),
        is_paused=request.is_paused,
        author=find_author(),
        is_finishing=True,
    )
    return Done()


@command("SetLimits", NewLimits, NewLimits, home=AllCells())
def set_limits(partition: Partition, request: NewLimits) -> NewLimits:
    """Change some limits, and return what is set for each."""
    engine = partition.engine
    partition.begin(
        engine.set_limits, request.limits, partition.host.find_common_format(), author=find_author(), is_finishing=True
    )
    return NewLimits({name: getattr(engine.state.controls, name) for name in Limits._fields})


@command("SetSettings", SettingValues, SettingValues, home=AllPartitions())
def set_settings(partition: Partition, request: SettingValues) -> SettingValues:
    """Change some settings, and return all."""
    engine = partition.engine
    max_format = partition.host.find_common_format()
    partition.begin(engine.change_settings, request.values, max_format, author=find_author(), is_finishing=True)
    return SettingValues(read_settings(engine.state.controls))


@command("ListSettings", Done, SettingValues, home=FirstPartition())
def list_settings(partition: Partition, _: Done) -> SettingValues:
    """Return all settings."""
    return SettingValues(read_settings(partition.engine.state.controls))


@command("SetJobLimit", NewJobLimit, Done, home=AllPartitions())
def set_job_limit(partition: Partition, request: NewJobLimit) -> Done:
    """Set or remove a job type's limit."""
    max_format = partition.host.find_common_format()
    partition.begin(
        partition.engine.set_job_limit,
        request.job_type,
        request.limit,
        max_format,
        author=find_author(),
        unchanged=request.unchanged,
        is_finishing=True,
    )
    return Done()


@command("ListJobLimits", Done, JobLimitList, home=FirstPartition())
def list_job_limits(partition: Partition, _: Done) -> JobLimitList:
    """Return all job limits."""
    state = partition.engine.state
    return JobLimitList({job_type: share.grant.limit for job_type, share in state.job_shares.own.items()})


@command("ChangeClusterVariable", ClusterVariableChange, ClusterVariableList, home=AllPartitions())
def change_cluster_variable(partition: Partition, request: ClusterVariableChange) -> ClusterVariableList:
    """Set or delete a cluster variable."""
    change = partition.engine.change_cluster_variable
    max_format = partition.host.find_common_format()
    stored = partition.begin(
        change, request.variable, request.expected_version, max_format, author=find_author(), is_finishing=True
    )
    return _list_variables(partition.engine.state, [stored])


@command("ListClusterVariables", Done, ClusterVariableList, home=FirstPartition())
def list_cluster_variables(partition: Partition, _: Done) -> ClusterVariableList:
    """Return all cluster variables."""
    state = partition.engine.state
    return _list_variables(state, state.cluster_variables.rows)


@waiting_command("CancelInstances", Removal, Removed, home=NamedPartition())
async def cancel_instances(partition: Partition, request: Removal) -> Removed:
    """Cancel the top-level instances of a process that run now."""
    partition.check_leading()
    state = partition.engine.state
    if request.name not in state.latest:
        raise CommandRejected(RejectionCode.NOT_FOUND, f"No process with the id {request.name!r} is deployed.")
    last_key = request.last_key or state.last_key
    keys = await _collect(partial(list_instance_keys, state, request.name), last_key)
    removed = Removed(0, list(map(str, keys[:MAX_SAMPLES])), last_key)
    if request.is_dry_run:
        removed.count = len(keys)
    since = partition.read_ms()
    # The newest instances are cancelled first and at once, before a process that starts itself has a successor.
    while keys and not request.is_dry_run:
        removed.count += await partition.submit(partition.engine.cancel_instances, keys, is_finishing=True)
    removed.times = since, partition.read_ms()
    await partition.wait_for_disk()
    return removed


@waiting_command("Purge", PartitionPurge, Done, home=NamedPartition())
async def purge(partition: Partition, request: PartitionPurge) -> Done:
    """Delete erased messages, or move the log past erased data."""
    keys = list(request.messages)
    while keys:
        await partition.submit(partition.engine.delete_messages, keys, is_finishing=True)
    if request.messages:
        await partition.submit(partition.engine.erase_kept_messages, request.messages, is_finishing=True)
    else:
        sizes = []
        if request.pads:
            sizes = [PADDING_BYTES] * PADDING_RECORDS
        for size in [*sizes, 0]:
            await partition.submit(partition.engine.purge_log, bytes(size), partition.host.find_common_format())
    return Done()


@waiting_command("DeleteMessages", Removal, Removed, home=NamedPartition())
async def delete_messages(partition: Partition, request: Removal) -> Removed:
    """Delete the messages that are kept now."""
    partition.check_leading()
    if request.kept_until:
        return await _delete_kept_messages(partition, request)
    state = partition.engine.state
    last_key = request.last_key or state.last_key
    keys = await _collect(partial(list_message_keys, state, request.name, request.correlation_key), last_key)
    first = [state.messages.get(key) or _read_paged(state, key) for key in keys[:MAX_SAMPLES]]
    samples = [message.correlation_key[:_MAX_SAMPLE_LENGTH] for message in first if message]
    now = partition.read_ms()
    removed = Removed(0, samples, last_key, counted_at=now, expired_keys=await _select_expired(state, keys, now))
    if request.is_dry_run:
        removed.count = len(keys)
    while keys and not request.is_dry_run:
        removed.count += await partition.submit(partition.engine.delete_messages, keys, is_finishing=True)
    await partition.wait_for_disk()
    return removed


async def _delete_kept_messages(partition: Partition, request: Removal) -> Removed:
    state = partition.engine.state
    selection = MessageSelection(request.name, request.correlation_key, request.kept_until)
    removed = Removed(0, [], request.kept_until[request.partition])
    for root_key in await _collect(partial(list_keeper_keys, state, request.name), state.last_key):
        if root_key <= request.after_key:
            continue
        copies = selection.list_copies(state, root_key)
        for copy in copies:
            # The other ones were counted in their buffers.
            if copy.expires_at <= request.counted_at.get(partition_of_key(copy.message_key), 0):
                removed.expired_keys.append(copy.message_key)
                if len(removed.expired_samples) < MAX_SAMPLES:
                    removed.expired_samples[copy.message_key] = copy.correlation_key[:_MAX_SAMPLE_LENGTH]
        if copies and not request.is_dry_run:
            keys = {it.message_key for it in copies}
            await partition.submit(partition.engine.delete_kept_messages, root_key, keys, is_finishing=True)
        else:
            await asyncio.sleep(0)
        if len(removed.expired_keys) >= _PORTION_KEYS:
            removed.next_after_key = root_key
            break
    await partition.wait_for_disk()
    return removed


def _list_variables(state: State, variables: list[ClusterVariable]) -> ClusterVariableList:
    last_changes = {it.subject: (it.author, it.time) for it in state.changes if it.kind == ChangeKind.CLUSTER_VARIABLE}
    return ClusterVariableList(variables, last_changes)


async def _collect(list_next: Callable[[int, int], list[int]], last_key: int) -> array[int]:
    """Return all keys. Other commands run meanwhile only if there are many on disk."""
    keys = array("q", list_next(0, last_key))
    while keys and (portion := list_next(keys[-1], last_key)):
        keys.extend(portion)
        await asyncio.sleep(0)
    return keys


async def _select_expired(state: State, keys: array[int], now: int) -> list[int]:
    """Return the messages that are only buffered because a late instance may need them, or that are about to go."""
    first_on_disk = state.pages.find_due(with_timers=False)
    has_expired_on_disk = first_on_disk is not None and first_on_disk[0] <= now
    expired = []
    for key in keys:
        message: Message | MessageRow | None = state.messages.get(key)
        if message is None and has_expired_on_disk:
            message = _read_paged(state, key)
            await asyncio.sleep(0)
        if message is not None and message.expires_at <= now:
            expired.append(key)
    # A deletion must work even after an outage has piled up more than a response can name.
    return expired[:_PORTION_KEYS]


def _read_paged(state: State, key: int) -> MessageRow | None:
    if state.pages.find_page(key):
        return state.pages.read(key).messages[0]
    return None
