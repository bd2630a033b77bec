"""Suspends and resumes instance trees.

A suspended tree takes its holds out of `State.holds`, so that it costs the partition nothing however long it waits.
When it is resumed, it gives them back, and catches up as it would after an outage (`core.waits.turns`).

Design: docs/design/order-of-events.md#suspended-instances
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.timer_shifts import forget_shift, shift_timers
from flowplane_engine.core.records.events import ArrivalTaken, InstanceResumed
from flowplane_engine.core.records.import_rows import TreeState
from flowplane_engine.core.records.requests import DeliverMessage
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.camunda7_ids import name_execution
from flowplane_engine.core.tables.instances import MessageSubscription
from flowplane_engine.core.waits.kept_arrivals import report_room
from flowplane_engine.core.waits.left_messages import subscribe_after_suspension, take_out_decided
from flowplane_engine.core.waits.suspending import begin_suspension, list_waits

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.holds import Hold, Suspension
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.catching import EventCatcher
    from flowplane_engine.core.waits.messages import MessageBroker


class Suspensions:
    """The commands that begin and end a suspension."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher, messages: MessageBroker) -> None:
        self._messages = messages
        self._tokens = tokens
        self._state = tokens.state
        self._turns = catcher.turns
        self._retention = catcher.retention

    def suspend(self, root: ElementInstance) -> bool:
        """Suspend a tree, and return False if it is suspended already. Raises `CommandRejected`."""
        state = self._state
        if root.suspension is not None:
            return False
        if root.is_cancelled:
            reason = f"The instance {root.key} is cancelled, and only waits for its listeners."
            raise CommandRejected(RejectionCode.INVALID_STATE, reason)
        require_format(self._tokens, OUTAGES_FORMAT, self._tokens.host.find_common_format(), "Suspensions")
        begin_suspension(self._tokens, self._turns, root, state.now)
        self._give_back_decided(root)
        return True

    def follow_late_events(self) -> None:
        """Give back the messages whose waits a late event has decided after they were kept."""
        keys = list(self._turns.kept_late)
        self._turns.kept_late.clear()
        for root in filter(None, map(self._state.find_instance, keys)):
            if root.suspension is not None:
                self._give_back_decided(root)

    def _give_back_decided(self, root: ElementInstance) -> None:
        for message in take_out_decided(self._tokens, self._turns, root):
            self._messages.pass_on(message)

    def resume(self, root: ElementInstance, *, shifts_timers: bool = False) -> bool:
        """Let a tree catch up, and return False if it is not suspended."""
        suspension = root.suspension
        if suspension is None:
            return False
        self._check_not_staged(root)
        if shifts_timers:
            shift_timers(self._tokens, root)
        else:
            forget_shift(self._tokens, root)
        self._tokens.emit(InstanceResumed(root.key, self._state.now, list(suspension.holds)))
        self._retention.note_resumption(suspension.behind_since)
        self._reopen_subscriptions(root, suspension)
        self._turns.steps.note_resumed(suspension.holds.values())
        self._turns.waiting.add(root.key)
        subscribe_after_suspension(self._tokens, root, suspension)
        for key, hold in sorted(suspension.holds.items(), key=lambda item: item[1].time):
            if key not in self._state.waits:
                self._follow_migration(key, hold)
                self._tokens.ended_waits.append((key, root.key))
                continue
            for arrival in hold.arrivals:
                self._turns.lending.note_arrival(key, arrival)
        return True

    def _check_not_staged(self, root: ElementInstance) -> None:
        entry = self._state.import_ledger.trees.get(name_execution(root))
        if entry is not None and entry.key == root.key and entry.state is TreeState.STAGED:
            reason = (
                f"The instance {root.key} is a staged copy from Camunda 7. Only `flowctl import commit` resumes it."
            )
            raise CommandRejected(RejectionCode.INVALID_STATE, reason)

    def discard(self, root: ElementInstance) -> None:
        """End the suspension of a tree that is about to be cancelled, so that its listeners can run."""
        if root.suspension is not None:
            self._tokens.emit(InstanceResumed(root.key, self._state.now))

    def _reopen_subscriptions(self, root: ElementInstance, suspension: Suspension) -> None:
        if suspension.is_full:
            for wait in list_waits(root):
                if isinstance(wait, MessageSubscription) and not wait.is_once:
                    report_room(self._tokens, wait)

    def _follow_migration(self, key: int, hold: Hold) -> None:
        """Give the messages of a replaced subscription to its successor, rather than to any instance that waits."""
        owner = self._state.instances.get(hold.owner_key)
        if owner is None or not hold.arrivals or not isinstance(first := hold.arrivals[0].content, DeliverMessage):
            return
        topic = first.name, first.correlation_key
        for wait in owner.waits:
            if isinstance(wait, MessageSubscription) and (wait.name, wait.correlation_key) == topic:
                for arrival in list(hold.arrivals):
                    self._tokens.emit(ArrivalTaken(key))
                    self._turns.hold(wait, arrival.content)
                return
