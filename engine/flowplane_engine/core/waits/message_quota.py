"""Decides whether there is room for a message, by what it would do."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.limits.memory_limits import BYTES_OF_NEW_WORK, MEGABYTE
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.message_buffer import MESSAGE_BYTES
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.topics import Topic

# The end of the quota is for names that take little of it, so that one misspelt name does not block the others.
SHARE_FOR_ANY_NAME: Final = 0.9
_SMALL_SHARE: Final = 0.05


def check_message(tokens: Tokens, topic: Topic, variables: bytes, *, is_kept: bool) -> None:
    """Raise `CommandRejected` if there is no room. A message that an instance waits for helps it to end."""
    state, room, (name, correlation_key) = tokens.state, tokens.budgets.room, topic
    if topic in state.message_subscriptions or topic in state.remote_subscriptions:
        if room.max_growth is not None:
            local, remote = state.message_subscriptions.by_process(topic), state.remote_subscriptions.by_process(topic)
            ends_wait = any(next(iter(it.values())).is_once for it in local.values())
            ends_wait |= any(next(iter(it.values())).is_once for it in remote.values())
            size = len(variables) - len(NO_VARIABLES) + is_kept * MESSAGE_BYTES
            room.check_growth(size if ends_wait else size + BYTES_OF_NEW_WORK)
        return
    room.check_new_work()
    started = [it for it in state.message_starts.get(name, ()) if not state.find_holder(it, correlation_key)]
    tokens.budgets.check_start(*started)
    if not is_kept or started:
        return
    buffers = [it.messages for it in (state, *room.list_others())]
    quota = tokens.budgets.limits.message_megabytes * MEGABYTE
    used = sum(it.unreceived_bytes for it in buffers)
    if used < SHARE_FOR_ANY_NAME * quota:
        return
    own = sum(it.unreceived_by_name[name] for it in buffers)
    if used >= quota or own >= _SMALL_SHARE * quota:
        raise CommandRejected(
            RejectionCode.NO_ROOM,
            f"No instance waits for this message, and the quota of {quota // MEGABYTE:,} MB for such messages is used "
            f"up. Those named {name!r} take {own / MEGABYTE:,.1f} MB. Delete unwanted messages, or raise the quota.",
        )
