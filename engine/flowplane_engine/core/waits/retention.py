"""Keeps expired messages and past signals for as long as a late instance may still begin to wait for them.

A partition that keeps some asks all others in rounds for the oldest time that they still work on. Each answer covers
the whole span since the previous one, so work that moves between two partitions during a round is not overlooked.

A suspended instance may be late for months. What only such instances could need is spared up to a limit.

Design: docs/design/order-of-events.md#waiting-for-other-partitions and
docs/design/order-of-events.md#suspended-instances
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records import requests
from flowplane_engine.core.records.events import SignalKept
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.waits import suspension_marks as marks
from flowplane_engine.core.waits.backlogs import is_stopped
from flowplane_engine.core.waits.message_quota import find_spared_room

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.message_buffer import Message

ROUND_MS: Final = 5000
# A node notices within this time that a link has fallen silent.
_UNNOTICED_OUTAGE_MS: Final = 10_000
# Kept signals are never paged out. All partitions together may fill this much memory with them.
_MAX_SIGNAL_BYTES: Final = 32 * MEGABYTE
# While only spared events are left, the rounds are this much further apart.
_REST_MS: Final = 600_000


class Retention:
    """One partition's rounds. Only the leader's memory has them, and a new leader keeps everything at first."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        # The expiry of each kept message, by its key. These messages have left the queue of due times.
        self._kept: dict[int, int] = {}
        # The expiry, the size and the slots of each spared message.
        self._spared: OrderedDict[int, tuple[int, int, tuple[int, int]]] = OrderedDict()
        self.restart()

    def restart(self) -> None:
        """Forget what was known."""
        self._kept.update((key, expires_at) for key, (expires_at, *_) in self._spared.items())
        # The spared messages that go first, because no suspended tree is known to use their correlation keys.
        self._unclaimed: OrderedDict[int, None] = OrderedDict()
        self._spared.clear()
        self._spared_bytes = 0
        # The `suspended_since` of each partition's last answer.
        self._suspended_since: dict[int, int] = {}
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
        # Only a round decides that again. Paging can leave a second due time, which must change no record.
        if message.key in self._spared or message.key in self._kept:
            return True
        has_other_cells = self._tokens.cells.has_other_cells
        if message.expires_at < self._settled_at or not (has_other_cells or self._may_be_late(message.expires_at)):
            return False
        # This cell may lack the newest definitions. A start event may be locked by an instance that is late.
        if not message.received_by and (has_other_cells or state.message_starts.get(message.name)):
            return True
        return state.processes.may_wait_for(message.name, besides=message.received_by)

    def keep_message(self, message: Message) -> None:
        """Have an expired message become due again after a later round."""
        if message.key not in self._spared:
            self._plan_round()
            self._kept[message.key] = message.expires_at

    def keep_signal(self, signal: requests.DeliverSignal) -> None:
        """Keep a signal if an instance that is late could wait for it."""
        state = self._state
        if self._may_be_late(state.now) and state.processes.may_wait_for_signal(signal.name):
            require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
            self._plan_round()
            self._tokens.written_bytes += len(signal.variables)
            self._tokens.emit(SignalKept(signal))
            while state.kept_signals.size > _MAX_SIGNAL_BYTES // state.partitions:
                marks.drop_signals(self._tokens, 1)

    def _may_be_late(self, time: int) -> bool:
        state = self._state
        # A single partition works off its overdue timers in the order of their times.
        first = None if state.outboxes else state.due.first
        if first and first < time and self._tokens.moments.is_in_outage(first):
            return True
        if state.format < OUTAGES_FORMAT:
            return False
        return bool(state.outboxes or state.holds or state.suspended or state.pages.count("suspended"))

    # Rounds -----------------------------------------------------------------------------------------------------------

    def find_next(self) -> int | None:
        """Return when `work` has something to do."""
        if self._askers:
            return self._state.now
        return self._find_round()

    def _find_round(self) -> int | None:
        if not (self._kept or self._spared or self._state.kept_signals.signals):
            return None
        rest_ms = 0 if self._is_unsettled() else _REST_MS
        return max(self._next_round_at + rest_ms, self._state.now)

    def _is_unsettled(self) -> bool:
        """Return whether anything is kept for another reason than a suspension."""
        signals = self._state.kept_signals.signals
        if self._kept or (signals and signals[-1].sent_at >= self._settled_at):
            return True
        return bool(signals or self._spared) and not any(self._suspended_since.values())

    def work(self, processed_until: int) -> None:
        """Ask and answer. The timers before `processed_until` have fired or are held."""
        state = self._state
        if self._find_round() == state.now:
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

    def note_resumption(self, behind_since: int) -> None:
        """Note that a tree begins to catch up from a time."""
        self._oldest_received = min(self._oldest_received or behind_since, behind_since)

    def take_question(self, sender: int) -> None:
        """Answer once the due timers have been looked at."""
        self._askers.add(sender)

    def take_answer(self, sender: int, answer: requests.TellOldest) -> None:
        """Count an answer, and end the round with the last one."""
        self._oldest_answer = min(self._oldest_answer, answer.time)
        self._suspended_since[sender] = answer.suspended_since
        if self._unanswered.pop(sender, None) is not None and not self._unanswered:
            self._settle(self._oldest_answer)

    def _plan_round(self) -> None:
        if not self._is_unsettled():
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
        suspensions = [state.pages.find_suspended_since(), *(it.behind_since for it in state.suspended.values())]
        suspended_since = min(filter(None, suspensions), default=0)
        for asker in sorted(self._askers):
            answer = requests.TellOldest(min(self._oldest_for.get(asker, 0), oldest), suspended_since)
            self._oldest_for[asker] = oldest
            if asker == state.partition:
                self.take_answer(asker, answer)
            else:
                self._tokens.send(asker, answer)
        self._askers.clear()

    def _settle(self, time: int) -> None:
        self._settled_at = time
        state = self._state
        needed_since = min([time, *filter(None, self._suspended_since.values())])
        for key, expires_at in list(self._kept.items()):
            if expires_at < needed_since or key not in state.messages:
                del self._kept[key]
                state.due.add(expires_at, key)
            elif expires_at < time:
                del self._kept[key]
                self._spare(state.messages[key])
        self._drop_spared(needed_since)
        marks.forget_marks(self._tokens, needed_since)

    def _spare(self, message: Message) -> None:
        slots = marks.find_message_slots(message.name, message.correlation_key)
        self._spared[message.key] = message.expires_at, message.size, slots
        self._spared_bytes += message.size
        if marks.find_key_slot(message.correlation_key) not in self._state.suspension_marks:
            self._unclaimed[message.key] = None

    def _drop_spared(self, needed_since: int) -> None:
        state = self._state
        room = find_spared_room(self._tokens)
        dropped = []
        while self._spared:
            key, (expires_at, *_) = next(iter(self._spared.items()))
            if expires_at >= needed_since:
                if self._spared_bytes <= room:
                    break
                key = next(iter(self._unclaimed), key)
            expires_at, size, slots = self._spared.pop(key)
            self._unclaimed.pop(key, None)
            self._spared_bytes -= size
            state.due.add(expires_at, key)
            if expires_at >= needed_since:
                dropped += [(slot, expires_at) for slot in slots]
        marks.add_marks(self._tokens, dropped)
        signals = state.kept_signals
        excess = min(signals.count_beyond(room), signals.count_before(self._settled_at))
        if count := max(signals.count_before(needed_since), excess):
            marks.drop_signals(self._tokens, count, needed_since)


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
