"""Remembers in a fixed size which correlation keys suspended trees use, and what was dropped meanwhile.

A mark is the latest time in a slot, which a hash chooses. Texts share slots, so an answer may be a false yes, but never
a false no. Marks go once no tree is behind their times.

Design: docs/design/order-of-events.md#suspended-instances
"""

from __future__ import annotations

from hashlib import blake2b
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import MarksChanged, SignalKept, SignalsDropped
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State

_SLOTS_PER_KIND: Final = 16_384
_USED_KEY, _DROPPED_NAME, _DROPPED_TOPIC, _DROPPED_SIGNAL, _LEFT_MESSAGE = range(5)


def _find_slot(kind: int, text: str) -> int:
    digest = blake2b(text.encode(errors="replace"), digest_size=4).digest()
    return kind * _SLOTS_PER_KIND + int.from_bytes(digest) % _SLOTS_PER_KIND


def find_key_slot(correlation_key: str) -> int:
    """Return the slot that says when a tree with this key was last suspended."""
    return _find_slot(_USED_KEY, correlation_key)


def find_left_slot(subscription_key: int) -> int:
    """Return the slot that says when a subscription has last left a message to other instances."""
    return _find_slot(_LEFT_MESSAGE, str(subscription_key))


def find_message_slots(name: str, correlation_key: str) -> tuple[int, int]:
    """Return the slots for a dropped message's expiry. With the name's own, one flood puts no other name in doubt."""
    return _find_slot(_DROPPED_NAME, name), _find_slot(_DROPPED_TOPIC, f"{name} {correlation_key}")


def find_dropped_message(state: State, name: str, correlation_key: str) -> int:
    """Return the latest expiry of such a message that may have been dropped, or 0."""
    return min(state.suspension_marks.get(slot, 0) for slot in find_message_slots(name, correlation_key))


def find_dropped_signal(state: State, name: str) -> int:
    """Return the latest time of such a signal that may have been dropped, or 0."""
    return state.suspension_marks.get(_find_slot(_DROPPED_SIGNAL, name), 0)


def add_marks(tokens: Tokens, marks: Iterable[tuple[int, int]]) -> None:
    """Raise each of these slots to its time."""
    state = tokens.state
    times = {slot: time for slot, time in sorted(marks) if time > state.suspension_marks.get(slot, 0)}
    if times and state.format >= OUTAGES_FORMAT:
        tokens.emit(MarksChanged(times))


def forget_marks(tokens: Tokens, before: int) -> None:
    """Empty the slots with an earlier time."""
    if times := {slot: 0 for slot, time in tokens.state.suspension_marks.items() if time < before}:
        tokens.emit(MarksChanged(times))


def drop_signals(tokens: Tokens, count: int, needed_since: int = 0) -> None:
    """Drop the oldest kept signals, and mark those that a late tree may still need."""
    needed = (it for it in tokens.state.kept_signals.signals[:count] if it.sent_at >= needed_since)
    add_marks(tokens, ((_find_slot(_DROPPED_SIGNAL, it.name), it.sent_at) for it in needed))
    tokens.emit(SignalsDropped(count))


def drop_signals_with_variables(tokens: Tokens) -> None:
    """Drop and mark the kept signals that have variables."""
    signals = list(tokens.state.kept_signals.signals)
    dropped = [it for it in signals if it.variables != NO_VARIABLES]
    if not dropped:
        return
    add_marks(tokens, ((_find_slot(_DROPPED_SIGNAL, it.name), it.sent_at) for it in dropped))
    # The log can only drop the oldest signals, so the others are kept anew.
    tokens.emit(SignalsDropped(len(signals)))
    for signal in signals:
        if signal.variables == NO_VARIABLES:
            tokens.emit(SignalKept(signal))
