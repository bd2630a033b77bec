"""Finds the buffered message that starts a process next, once an instance has freed its keys."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.business_ids import choose_for_message, may_start

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.message_buffer import Message
    from flowplane_engine.core.tables.snapshot_rows import MessageRow
    from flowplane_engine.core.tables.topics import Topic
    from flowplane_engine.languages.bpmn.graph import Process


def find_next_start(state: State, process: Process, correlation_key: str, business_id: str, at: int) -> Message | None:
    """Return the oldest message with either key that was unexpired `at` a time, and can start the process now."""
    found: list[Message | None] = []
    if correlation_key and not state.find_holder(process.id, correlation_key):
        for name in process.start_messages:
            found.append(_find_in_topic(state, process, (name, correlation_key), "", at))
    if business_id and process.start_messages and may_start(state, process.id, "", business_id):
        found.append(_find_by_id(state, process, business_id, at))
        if process.adopts_correlation_key:
            for name in process.start_messages:
                found.append(_find_in_topic(state, process, (name, business_id), business_id, at))
    return min(filter(None, found), key=lambda message: message.key, default=None)


def _find_in_topic(state: State, process: Process, topic: Topic, business_id: str, at: int) -> Message | None:
    """With a `business_id`, only a message counts that would give the instance this id."""
    after = 0
    while message := next(state.list_buffered(process.id, topic, after=after, at=at), None):
        own_id = choose_for_message(process, message.correlation_key, message.business_id)
        if business_id in ("", own_id) and _can_start(state, process, message, at):
            return message
        after = max(message.key, state.starts_after[process.id][message.name])
    return None


def _find_by_id(state: State, process: Process, business_id: str, at: int) -> Message | None:
    in_memory = sorted(state.messages.by_business_id.get(business_id, {}).items())
    first = next((message for _, message in in_memory if _can_start(state, process, message, at)), None)
    for _, key, _ in state.pages.list_entries("messages of id", business_id):
        if first is not None and first.key < key:
            break
        if _can_start(state, process, state.pages.read(key).messages[0], at):
            return state.find_message(key)
    return first


def _can_start(state: State, process: Process, message: Message | MessageRow, at: int) -> bool:
    if message.name not in process.start_messages or process.id in message.received_by or message.expires_at <= at:
        return False
    # A message that was published before the process had a start event for it never starts it.
    if message.key <= state.starts_after[process.id][message.name]:
        return False
    return may_start(state, process.id, message.correlation_key, message.business_id)
