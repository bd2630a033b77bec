"""Gives pauses a place in the order of events: a timer that falls due within one takes its turn at its end (ADR 54)."""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.requests import Pause

if TYPE_CHECKING:
    from flowplane_engine.core.records.requests import Controls
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Timer

_MAX_ENDED: Final = 200


def record_pauses(before: Controls, paused: tuple[str, ...], now: int) -> tuple[Pause, ...]:
    """Return the `Controls.pauses` after a change that leaves these processes paused."""
    beginnings = dict.fromkeys(before.paused, 0)
    beginnings.update((it.process_id, it.began_at) for it in before.pauses if not it.ended_at)
    lasting = [Pause(process_id, beginnings.pop(process_id, now)) for process_id in paused]
    ended = sorted((it for it in before.pauses if it.ended_at), key=attrgetter("ended_at"))
    ended += [Pause(process_id, began_at, now) for process_id, began_at in beginnings.items()]
    return tuple(sorted(ended[-_MAX_ENDED:] + lasting, key=attrgetter("began_at")))


def find_firing_time(state: State, timer: Timer) -> int:
    """Return when a timer fires if no outage delays it, or 0 if it waits for a person."""
    time = timer.due
    pauses = state.controls.pauses
    if not (pauses or state.paused) or time > state.now:
        return time
    process_ids = timer.owner.root.element.id, timer.owner.element.process.id
    if not pauses:
        # Without the times, only a hold shows that the timer was due before the pause.
        return time if timer.is_held or state.paused.isdisjoint(process_ids) else 0
    for pause in pauses:
        if pause.process_id in process_ids and pause.began_at < time:
            if not pause.ended_at:
                return 0
            time = max(time, pause.ended_at)
    # The first partition's clock may be ahead.
    return min(time, state.now)
