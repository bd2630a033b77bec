"""Keeps the events of a stopped tree from replacing the variables that its postponed steps still need (ADR 54).

Messages mostly wait in a backlog. What is held here are signals, and the messages that were on their way already.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.records.events import IncidentReason, Step
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.holds import MAX_SUSPENSION_BYTES, measure_arrival
from flowplane_engine.core.tables.instances import MessageSubscription, PostponedStep
from flowplane_engine.core.waits.wakeups import RETRY
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.waits.rivals import Receiver


def may_overwrite(receiver: Receiver, variables: bytes) -> bool:
    """Return whether an event could replace the variables of the last one for its subscription."""
    return not receiver.is_once and variables != NO_VARIABLES


def check_not_stopped(state: State, subscription: MessageSubscription, variables: bytes) -> None:
    """Raise `CommandRejected` if a message that cannot wait would replace the variables of a stopped step."""
    if subscription.owner.root.key in state.stopped and may_overwrite(subscription, variables):
        raise CommandRejected(
            RejectionCode.INVALID_STATE,
            f"The instance of {subscription.process_id!r} that waits for this message is stopped at a limit. "
            "Resolve its incident first, or publish the message, which then waits.",
        )


class Stops:
    """Made anew whenever a node begins to lead."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._leads_since = tokens.state.now
        # The last leader may just have ended a stop of these trees, which no snapshot tells.
        waits = tokens.state.waits.values()
        self._postponed_trees = {wait.owner.root.key for wait in waits if type(wait) is PostponedStep}

    def list_blockers(self, receiver: Receiver) -> list[int]:
        """Return what an event that `may_overwrite` must wait for."""
        state = self._state
        root_key = receiver.owner.root.key
        if root_key in state.stopped:
            # `Turns.retry` checks all holds when a stop has ended.
            return [root_key]
        memory_limits = self._tokens.budgets.memory_limits
        is_queued = receiver.key in state.holds or receiver.key in state.backlogs
        if is_queued and memory_limits.max_growth is not None:
            return [RETRY]
        if not (state.untimed_changes.includes(root_key) or root_key in self._postponed_trees):
            return []
        continued_at = max(state.untimed_changes.find_last(root_key), self._leads_since)
        may_have_steps = state.due.has_before(continued_at + memory_limits.pause_ms + 1)
        if may_have_steps or (is_queued and state.is_held(receiver.owner)):
            return [RETRY]
        return []

    def refuse_signal(self, receiver: Receiver) -> bool:
        """Raise an incident if a stopped tree has no room for a further signal, and return whether it has none."""
        hold = self._state.holds.get(receiver.key)
        if hold is None or receiver.is_once or receiver.owner.root.key not in self._state.stopped:
            return False
        if sum(map(measure_arrival, hold.arrivals)) < MAX_SUSPENSION_BYTES:
            return False
        reason = (
            f"The instance has missed signals named {receiver.name!r}: it was stopped, and had no room to keep more. "
            "Check what those signals should have done, and then resolve this incident."
        )
        self._tokens.raise_incident(receiver.owner, IncidentReason.LIMIT, reason, Step.CONTINUE, receiver.key)
        return True
