"""Gives pauses a place in the order of events.

A timer that falls due within a pause takes its turn at the pause's end. What was due before the pause is still done.

Design: docs/design/order-of-events.md#late-jobs-and-pauses
"""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.requests import Pause
from flowplane_engine.core.tables.instances import Timer

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import Controls
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Wait

_MAX_ENDED: Final = 200


def record_pauses(before: Controls, paused: tuple[str, ...], now: int) -> tuple[Pause, ...]:
    """Return the `Controls.pauses` after a change that leaves these processes paused."""
    beginnings = dict.fromkeys(before.paused, 0)
    beginnings.update((it.process_id, it.began_at) for it in before.pauses if not it.ended_at)
    lasting = [Pause(process_id, beginnings.pop(process_id, now)) for process_id in paused]
    ended = sorted((it for it in before.pauses if it.ended_at), key=attrgetter("ended_at"))
    ended += [Pause(process_id, began_at, now) for process_id, began_at in beginnings.items()]
    return tuple(sorted(ended[-_MAX_ENDED:] + lasting, key=attrgetter("began_at")))


def find_firing_time(state: State, wait: Wait) -> int:
    """Return when a timer or postponed step runs if no outage delays it, or 0 if it waits for a person."""
    pauses = state.controls.pauses
    if not (pauses or state.paused) or wait.due > state.now:
        return wait.due
    if not pauses and isinstance(wait, Timer) and wait.is_held:
        # Without the times, only a hold shows that the timer was due before the pause.
        return wait.due
    return _skip_pauses(state, wait, wait.due)


def stands_still(tokens: Tokens, wait: Wait) -> bool:
    """Return whether a due timer, step or check waits for a person."""
    state = tokens.state
    if not state.is_held(wait.owner):
        return False
    root_key = wait.owner.root.key
    if root_key in state.stopped or root_key in state.suspended or root_key in state.processes:
        return True
    if find_firing_time(state, wait):
        return False
    hold = state.holds.get(wait.key)
    if hold is None or hold.step is None:
        return True
    return not (tokens.moments.is_late(hold.due) and _skip_pauses(state, wait, hold.due))


def _skip_pauses(state: State, wait: Wait, time: int) -> int:
    process_ids = wait.owner.root.element.id, wait.owner.element.process.id
    # The first partition's clock may be ahead.
    return min(state.controls.skip_pauses(process_ids, time), state.now)
