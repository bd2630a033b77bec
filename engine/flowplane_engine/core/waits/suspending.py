"""Begins a suspension: on a command, or because a late tree may have missed an event.

Design: docs/design/order-of-events.md#suspended-instances
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.records.events import IncidentReason, InstanceSuspended, Step
from flowplane_engine.core.records.requests import MarkKey
from flowplane_engine.core.tables.instances import Job, MessageSubscription, SignalSubscription, Timer
from flowplane_engine.core.waits.suspension_marks import add_marks, find_key_slot

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance, Wait
    from flowplane_engine.core.waits.turns import Turns


def list_waits(root: ElementInstance) -> list[Wait]:
    """Return all waits of a tree."""
    return [wait for instance in root.walk() for wait in instance.waits]


def begin_suspension(tokens: Tokens, turns: Turns, root: ElementInstance, behind_since: int) -> None:
    """Suspend a running tree, which has caught up until `behind_since` at most."""
    state = tokens.state
    waits = list_waits(root)
    for wait in waits:
        if isinstance(wait, Timer):
            # Its due time keeps its place in the order.
            turns.dismiss(wait.key)
    holds = {wait.key: state.holds[wait.key] for wait in waits if wait.key in state.holds}
    times = [wait.due for wait in waits if wait.due and not isinstance(wait, Job)]
    times += [hold.time for hold in holds.values()]
    tokens.emit(InstanceSuspended(root.key, state.now, min([behind_since, *times]), list(holds)))
    for key in sorted({wait.correlation_key for wait in waits if isinstance(wait, MessageSubscription)}):
        if home := state.find_remote_home(key):
            tokens.send(home, MarkKey(find_key_slot(key), state.now))
        else:
            add_marks(tokens, [(find_key_slot(key), state.now)])


def stop_for_dropped_event(tokens: Tokens, turns: Turns, key: int) -> None:
    """Let a person decide about a subscription whose event may be gone. Its deadline would end a mere incident."""
    wait = tokens.state.find_wait(key)
    if not isinstance(wait, MessageSubscription | SignalSubscription):
        return
    root = wait.owner.root
    was_suspended = wait.opened_at <= root.resumed_at
    # An outage drops no messages.
    is_behind_outage = isinstance(wait, SignalSubscription) and tokens.moments.is_late(wait.opened_at)
    if root.is_cancelled or not (was_suspended or is_behind_outage):
        return
    kind = "message" if isinstance(wait, MessageSubscription) else "signal"
    delay = "its suspension" if was_suspended else "an outage"
    reason = (
        f"The instance may have missed a {kind} named {wait.name!r}, which could not be kept during {delay}. "
        "It is now suspended. If one was sent, move any overdue timer and send it again. "
        "Then resolve this incident and resume the instance."
    )
    tokens.raise_incident(wait.owner, IncidentReason.LIMIT, reason, Step.CONTINUE, key)
    if root.suspension is None:
        begin_suspension(tokens, turns, root, wait.opened_at)
