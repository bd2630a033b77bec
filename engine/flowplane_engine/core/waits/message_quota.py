"""Decides whether a message is accepted. That depends on whether it ends a wait, starts an instance or is buffered."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.business_ids import may_start
from flowplane_engine.core.limits.memory_limits import BYTES_OF_NEW_WORK, MEGABYTE
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.message_buffer import MESSAGE_BYTES
from flowplane_engine.core.waits.kept_arrivals import find_full_receivers
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import Subscribe
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.topics import Topic

# Beyond this share, the quota is reserved for names that use little of it, so a misspelt name cannot block the others.
SHARE_FOR_ANY_NAME: Final = 0.9
_SMALL_SHARE: Final = 0.05
# Spared events are never paged out. All partitions together may fill this much memory with each kind of them.
MAX_SPARED_BYTES: Final = 8 * MEGABYTE
# Spared messages count towards the quota of buffered messages, and must leave much of it to others.
_QUOTA_DIVISOR: Final = 4


def find_spared_room(tokens: Tokens) -> int:
    """Return how many bytes of past events a partition may spare for instances that wait for a person."""
    quota = tokens.budgets.limits.message_megabytes * MEGABYTE
    return min(MAX_SPARED_BYTES, quota // _QUOTA_DIVISOR) // tokens.state.partitions


def check_message(
    tokens: Tokens, topic: Topic, business_id: str, variables: bytes, *, is_kept: bool, is_queued: bool = False
) -> dict[str, int] | None:
    """Raise `CommandRejected` if a message does not fit into the memory or the quota.

    A message that an instance waits for is preferred, because it helps that instance to end.
    `is_queued` says that it can only join backlogs which stand still.
    The result is that of `find_full_receivers`, if there can be any.
    """
    state = tokens.state
    memory_limits = tokens.budgets.memory_limits
    full = None
    is_awaited = topic in state.message_subscriptions or topic in state.remote_subscriptions
    if is_awaited and business_id:
        is_awaited = bool(_list_waiting(state, topic, business_id))
    if is_awaited:
        remote_receivers = state.remote_subscriptions.get(topic)
        if state.suspended or (remote_receivers and _may_be_full(remote_receivers)):
            full = find_full_receivers(state, topic, business_id)
            if full and _list_waiting(state, topic, business_id) == full.keys():
                _check_buffering(tokens, topic, business_id, is_kept=True)
        if is_queued:
            why = "The instance that waits for this message is held up"
            _check_buffering(tokens, topic, business_id, is_kept=True, why=why)
        if tokens.cells.full_outboxes:
            _check_outboxes(tokens, topic, business_id)
        if memory_limits.max_growth is not None:
            local = state.message_subscriptions.by_process(topic, business_id)
            remote = state.remote_subscriptions.by_process(topic, business_id)
            ends_wait = any(next(iter(queue.values())).is_once for queue in local.values())
            ends_wait |= any(next(iter(queue.values())).is_once for queue in remote.values())
            size = len(variables) - len(NO_VARIABLES) + is_kept * MESSAGE_BYTES
            if not ends_wait:
                size += BYTES_OF_NEW_WORK
            memory_limits.check_growth(size)
    else:
        _check_buffering(tokens, topic, business_id, is_kept=is_kept)
    return full


def _list_waiting(state: State, topic: Topic, business_id: str) -> set[str]:
    local = state.message_subscriptions.by_process(topic, business_id)
    return {*local, *state.remote_subscriptions.by_process(topic, business_id)}


def _check_buffering(
    tokens: Tokens, topic: Topic, business_id: str, *, is_kept: bool, why: str = "No instance waits for this message"
) -> None:
    """Raise `CommandRejected` if there is no room for a message that no running instance takes now."""
    state = tokens.state
    name, correlation_key = topic
    tokens.check_new_work()
    started = [
        process_id
        for process_id in state.message_starts.get(name, ())
        if may_start(state, process_id, correlation_key, business_id)
    ]
    tokens.budgets.check_start(*started)
    if not is_kept or started:
        return
    buffers = [replica.messages for replica in tokens.list_cell_states()]
    quota = tokens.budgets.limits.message_megabytes * MEGABYTE
    used = sum(buffer.unreceived_bytes for buffer in buffers)
    if used < SHARE_FOR_ANY_NAME * quota:
        return
    own = sum(buffer.unreceived_by_name[name] for buffer in buffers)
    if used >= quota or own >= _SMALL_SHARE * quota:
        raise CommandRejected(
            RejectionCode.NO_ROOM,
            f"{why}, and the quota of {quota // MEGABYTE:,} MB for such messages is used up. "
            f"Those named {name!r} take {own / MEGABYTE:,.1f} MB. Delete unwanted messages, or raise the quota.",
        )


def _may_be_full(receivers: dict[int, Subscribe]) -> bool:
    """Spare the usual message, which has one receiver, the search for the first one of each process."""
    return len(receivers) > 1 or next(iter(receivers.values())).is_full


def _check_outboxes(tokens: Tokens, topic: Topic, business_id: str) -> None:
    """A subscription that takes every message could fill an outbox without end."""
    cells = tokens.cells
    for queue in tokens.state.remote_subscriptions.by_process(topic, business_id).values():
        receiver = next(iter(queue.values()))
        if not receiver.is_once and partition_of_key(receiver.key) in cells.full_outboxes:
            cells.check_outboxes()
