"""Keeps expired messages and past signals for as long as a late instance may still begin to wait for them (ADR 54).

A partition that keeps some asks all others in rounds for the oldest time that they still work on. Each answer covers
the whole span since the previous one, so work that moves between two partitions during a round is not overlooked.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records import requests
from flowplane_engine.core.records.events import SignalKept, SignalsDropped
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.waits.backlogs import is_stopped

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.message_buffer import Message

ROUND_MS: Final = 5000
# A node notices within this time that a link has fallen silent.
_UNNOTICED_OUTAGE_MS: Final = 10_000
# Kept signals are never paged out. All partitions together may fill this much memory with them.
_MAX_SIGNAL_BYTES: Final = 32 * MEGABYTE


class Retention:
    """One partition's rounds. Only the leader's memory has them, and a new leader keeps everything at first."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        # The expiry of each kept message, by its key. These messages have left the queue of due times.
        self._kept: dict[int, int] = {}
        self.restart()

    def restart(self) -> None:
        """Forget what was known."""
        # No subscription will begin before this time any more.
        self._settled_at = 0
        self._next_round_at = 0
        self._round_began_at = 0
        self._oldest_answer = 0
        # The partitions that have not answered in this round, with the number of the last question to each.
        self._unanswered: dict[int, int] = {}
        self._askers: set[int] = set()
        # For each asker, the oldest time of the work here when it got its last answer, and of what has arrived since.
        self._oldest_for: dict[int, int] = {}
        self._oldest_received: int | None = None

    @property
    def is_stalled(self) -> bool:
        """Whether an outage makes expired messages pile up."""
        is_round_overdue = bool(self._unanswered) and self._state.now - self._round_began_at > _UNNOTICED_OUTAGE_MS
        return is_round_overdue or self._tokens.cells.lacks_subscriptions

    def may_be_needed(self, message: Message) -> bool:
        """Return whether a subscription that began before a message expired may still ask for it."""
        state = self._state
        has_other_cells = self._tokens.cells.has_other_cells
        if message.expires_at < self._settled_at or not (has_other_cells or self._may_be_late()):
            return False
        # This cell may lack the newest definitions. A start event may be locked by an instance that is late.
        if not message.received_by and (has_other_cells or state.message_starts.get(message.name)):
            return True
        return state.processes.may_wait_for(message.name, besides=message.received_by)

    def keep_message(self, message: Message) -> None:
        """Have an expired message become due again after a later round."""
        self._plan_round()
        self._kept[message.key] = message.expires_at

    def keep_signal(self, signal: requests.DeliverSignal) -> None:
        """Keep a signal if an instance that is late could wait for it."""
        state = self._state
        if self._may_be_late() and state.processes.may_wait_for_signal(signal.name):
            self._plan_round()
            self._tokens.written_bytes += len(signal.variables)
            self._tokens.emit(SignalKept(signal))
            while state.kept_signals.size > _MAX_SIGNAL_BYTES // state.partitions:
                self._tokens.emit(SignalsDropped(1))

    def _may_be_late(self) -> bool:
        state = self._state
        return state.format >= OUTAGES_FORMAT and bool(state.outboxes or state.holds)

    # Rounds -----------------------------------------------------------------------------------------------------------

    def find_next(self) -> int | None:
        """Return when `work` has something to do."""
        if self._askers:
            return self._state.now
        if self._kept or self._state.kept_signals.signals:
            return max(self._next_round_at, self._state.now)
        return None

    def work(self, processed_until: int) -> None:
        """Ask and answer. The timers before `processed_until` have fired or are held."""
        state = self._state
        if (self._kept or state.kept_signals.signals) and state.now >= self._next_round_at:
            self._next_round_at = find_next_round(state.now)
            if state.format >= OUTAGES_FORMAT:
                self._ask()
            elif not self._tokens.cells.lacks_subscriptions:
                # A node of an earlier release cannot answer.
                self._settle(state.now - _UNNOTICED_OUTAGE_MS)
        if self._askers:
            self._answer(processed_until)

    def note_request(self, request: requests.PartitionRequest) -> None:
        """Note the time of work that has arrived."""
        if time := _read_time(request):
            self._oldest_received = min(self._oldest_received or time, time)

    def take_question(self, sender: int) -> None:
        """Answer once the due timers have been looked at."""
        self._askers.add(sender)

    def take_answer(self, sender: int, time: int) -> None:
        """Count an answer, and end the round with the last one."""
        self._oldest_answer = min(self._oldest_answer, time)
        if self._unanswered.pop(sender, None) is not None and not self._unanswered:
            self._settle(self._oldest_answer)

    def _plan_round(self) -> None:
        if not self._kept and not self._state.kept_signals.signals:
            self._next_round_at = find_next_round(self._state.now)

    def _ask(self) -> None:
        state = self._state
        if not self._unanswered:
            self._round_began_at = state.now
            self._oldest_answer = state.now
            self._unanswered = dict.fromkeys([state.partition, *state.outboxes], 0)
            self._askers.add(state.partition)
        for partition, outbox in state.outboxes.items():
            # A question that has arrived is repeated, because a new leader does not know it.
            if partition in self._unanswered and outbox.delivered >= self._unanswered[partition]:
                self._tokens.send(partition, requests.AskOldest())
                self._unanswered[partition] = outbox.sent

    def _answer(self, processed_until: int) -> None:
        state = self._state
        if (received := self._oldest_received) is not None:
            self._oldest_for = {asker: min(time, received) for asker, time in self._oldest_for.items()}
            self._oldest_received = None
        # A stopped tree may wait for a person for weeks, and must not make all partitions keep everything.
        times = [hold.time for key, hold in state.holds.items() if not is_stopped(state, key)]
        times += [postponed.signal.sent_at for postponed in state.signals]
        for outbox in state.outboxes.values():
            times += map(_read_time, outbox.pending)
        oldest = min([processed_until, *filter(None, times)])
        for asker in sorted(self._askers):
            time = min(self._oldest_for.get(asker, 0), oldest)
            self._oldest_for[asker] = oldest
            if asker == state.partition:
                self.take_answer(asker, time)
            else:
                self._tokens.send(asker, requests.TellOldest(time))
        self._askers.clear()

    def _settle(self, time: int) -> None:
        self._settled_at = time
        for key, expires_at in list(self._kept.items()):
            if expires_at < time or key not in self._state.messages:
                del self._kept[key]
                self._state.due.add(expires_at, key)
        if count := self._state.kept_signals.count_before(time):
            self._tokens.emit(SignalsDropped(count))


def find_next_round(now: int) -> int:
    """All partitions ask at the same times, so that their questions and answers share batches."""
    return (now // ROUND_MS + 1) * ROUND_MS


def _read_time(request: requests.PartitionRequest) -> int:
    """Return the time from which a request may let an instance continue, or 0."""
    if isinstance(request, requests.Subscribe):
        return request.opened_at
    if isinstance(request, requests.ReturnMessage):
        return request.delivery.sent_at
    if isinstance(request, (requests.DeliverMessage, requests.DeliverSignal)):
        return request.sent_at
    return 0
