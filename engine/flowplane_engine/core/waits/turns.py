"""Decides whether it is the turn of a timer, message or signal, and holds it otherwise (ADR 54).

Each waits for the rivals that come before it. A timer also waits for every partition that may still have something for
a rival, however long that takes. A message waits like that only for the partition of its own correlation key.
"""

from __future__ import annotations

from heapq import heappop, heappush
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.events import (
    Arrival,
    ArrivalHeld,
    ArrivalTaken,
    HoldEnded,
    Moment,
    TimerHeld,
)
from flowplane_engine.core.records.requests import DeliverMessage, DeliverSignal
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.holds import Turn, find_turn
from flowplane_engine.core.tables.instances import MessageSubscription, SignalSubscription, Timer
from flowplane_engine.core.waits.backlogs import is_stopped
from flowplane_engine.core.waits.delayed_steps import DelayedSteps
from flowplane_engine.core.waits.ends import Ends, is_last_reminder
from flowplane_engine.core.waits.kept_arrivals import keep_arrival
from flowplane_engine.core.waits.late_jobs import (
    Extensions,
    find_work_moment,
)
from flowplane_engine.core.waits.lending import Lending
from flowplane_engine.core.waits.progress import Progress
from flowplane_engine.core.waits.rivals import (
    Receiver,
    Rival,
    list_rivals,
    shares_key,
)
from flowplane_engine.core.waits.stops import Stops, may_overwrite
from flowplane_engine.core.waits.turn_times import (
    find_event_time,
    find_next_turn,
    find_timer_turn,
    find_worked_since,
    keep_message_order,
)
from flowplane_engine.core.waits.unheard import Unheard
from flowplane_engine.core.waits.wakeups import RETRY, Wakeups

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import TellBacklog, TellProgress, TellServed
    from flowplane_engine.core.tables.instances import Wait

_RETRY_MS: Final = 1000
_CATCH_UP_MS: Final = 60_000


class Turns:
    """Admits or holds timers, messages and signals. `ends` does that for the ends of elements."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._versions = 0
        self._has_races = False
        self.restart()

    def restart(self) -> None:
        """Forget what was known, and check every hold again."""
        self.progress = Progress(self._tokens)
        self.lending = Lending(self._tokens)
        self._unheard = Unheard(self._tokens, self.progress, self.lending)
        self.steps = DelayedSteps(self._tokens)
        self.wakeups = Wakeups(self._tokens)
        self.ends = Ends(self._tokens, self.wakeups, self.steps, self.progress, self._unheard)
        self._retry_at = 0
        self._stops = Stops(self._tokens)
        self._extensions = Extensions(self._state)
        # A heap of the times at which extensions end, with their timers' keys.
        self._extended: list[tuple[int, int]] = []
        self._catching_up_since: dict[int, int] = {}
        self._untimed_change_count = self._state.untimed_changes.count
        self._controls = self._state.controls

    def should_raise_format(self) -> bool:
        """Return whether holds may be needed and all nodes read them. An outage would hide the latter."""
        state = self._state
        if state.format >= OUTAGES_FORMAT or not state.outboxes:
            return False
        if self._versions != len(state.processes):
            self._versions = len(state.processes)
            self._has_races |= any(find_race_facts(process).has_races for process in state.latest.values())
        may_race = self._has_races or state.message_subscriptions or state.remote_subscriptions
        return bool(may_race) and self._tokens.can_use_format(OUTAGES_FORMAT)

    def raise_format(self) -> None:
        """Raise the data format if `should_raise_format` says so."""
        if self.should_raise_format():
            require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)

    # Timers -----------------------------------------------------------------------------------------------------------

    def admit_timer(self, timer: Timer) -> bool:
        """Return whether a due timer fires now. It is held otherwise."""
        state = self._state
        root = timer.owner.root
        is_behind = timer.is_held or timer.due < root.resumed_at
        if root.key in state.processes or not (is_behind or find_race_facts(root.element.process).has_races):
            return True
        turn = find_timer_turn(state, timer)
        may_wait = state.outboxes or state.holds or state.backlogs or is_behind
        if (may_wait or self._tokens.moments.is_in_outage(timer.due, root.key)) and self._hold_timer(timer, turn):
            return False
        is_released = self.wakeups.is_released(timer.key)
        backdates_timers = turn[0] > state.untimed_changes.find_last(root.key) and not is_released
        moment = Moment(turn[0], is_of_timer=True, backdates_timers=backdates_timers)
        if turn[0] < timer.due:
            moment.worked_since = find_worked_since(self._state, timer.owner)
        self._tokens.moments[root.key] = moment
        return True

    def _hold_timer(self, timer: Timer, turn: Turn) -> bool:
        """Hold a timer if it must wait, and return whether it must."""
        state = self._state
        if self.wakeups.is_released(timer.key):
            return self._block(timer, self._list_blockers(timer, turn))
        extension = self._extensions.find(timer, turn[0])
        if extension.until > state.now:
            blockers = [extension.wait_key]
            held = TimerHeld(timer.key, extension.since, extension.until)
            heappush(self._extended, (extension.until, timer.key))
        else:
            # A reply to late work may have been published until the extension's end.
            blockers = self._list_blockers(timer, turn, published_until=max(timer.due, extension.until))
            until = max((state.holds[key].until for key in blockers if key in state.holds), default=0)
            held = TimerHeld(timer.key, min(timer.due, turn[0]), until)
        if not self._block(timer, blockers):
            return False
        if not timer.is_held or state.holds[timer.key].until != held.until:
            self._tokens.emit(held)
            self.wakeups.wake(timer.key)
        return True

    def dismiss(self, key: int) -> None:
        """Let nothing wait for a wait that has ended or stands still, and end its hold if it is a timer or step."""
        hold = self._state.holds.get(key)
        if hold is not None and hold.due:
            self._tokens.emit(HoldEnded(key))
            if hold.step is not None:
                self.steps.forget(hold.step)
        self.wakeups.wake(key)

    def release(self, key: int) -> None:
        """Let a held timer fire without waiting for other partitions. Raises `CommandRejected`."""
        hold = self._state.holds.get(key)
        if hold is None or not hold.due or hold.step or hold.is_released:
            raise CommandRejected(RejectionCode.NOT_FOUND, f"No timer with the key {key} waits for another partition.")
        self.wakeups.release(key)

    # Late work --------------------------------------------------------------------------------------------------------

    def follow_late_work(self, wait: Wait) -> None:
        """Let the steps after a job's result or a direct correlation lag as much as that wait."""
        if moment := find_work_moment(self._state, wait.owner, self._state.now):
            self._tokens.moments.setdefault(wait.owner.root.key, moment)
            self.wakeups.wake(wait.key)

    # Messages and signals ---------------------------------------------------------------------------------------------

    def admit(self, receiver: Receiver, content: DeliverMessage | DeliverSignal) -> bool:
        """Return whether a subscription gets a message or signal now. It is held otherwise."""
        if self._state.stopped and isinstance(content, DeliverSignal) and self._stops.refuse_signal(receiver):
            return False
        arrival = self._make_arrival(receiver, content)
        if self._state.suspended and receiver.owner.root.suspension:
            keep_arrival(self._tokens, receiver, arrival)
            return False
        moments = self._tokens.moments
        moment = moments.get(receiver.owner.root.key)
        # The steps of one tree run at one time.
        is_busy = moment is not None and moment.time != arrival.time and moments.is_late(moment.time)
        if (is_busy or receiver.key in self._state.holds) and self._can_hold():
            self.hold(receiver, content)
            return False
        if self.is_early(receiver, arrival):
            self._add_arrival(receiver, arrival)
            return False
        self.begin_moment(receiver, arrival)
        return True

    def hold(self, receiver: Receiver, content: DeliverMessage | DeliverSignal) -> None:
        """Hold a message or signal at least until the present steps are done."""
        arrival = self._make_arrival(receiver, content)
        if receiver.owner.root.suspension:
            keep_arrival(self._tokens, receiver, arrival)
            return
        self._add_arrival(receiver, arrival)
        self.wakeups.woken[receiver.key] = None

    def _add_arrival(self, receiver: Receiver, arrival: Arrival) -> None:
        self._tokens.written_bytes += len(arrival.content.variables)
        self._tokens.emit(ArrivalHeld(receiver.key, receiver.owner.key, arrival))
        self.lending.note_arrival(receiver.key, arrival)
        self.wakeups.wake(receiver.key)

    def drop_messages(self, message_keys: set[int]) -> None:
        """Drop the held copies of deleted messages, which would otherwise be delivered or buffered again."""
        for key, hold in list(self._state.holds.items()):
            kept = [it for it in hold.arrivals if not _is_among(it, message_keys)]
            if len(kept) == len(hold.arrivals):
                continue
            while key in self._state.holds:
                self._tokens.emit(ArrivalTaken(key))
            for arrival in kept:
                self._tokens.emit(ArrivalHeld(key, hold.owner_key, arrival))
            self.wakeups.woken[key] = None
            self.wakeups.wake(key)
            if isinstance(subscription := self._state.find_wait(key), MessageSubscription):
                # It has passed over the later messages while it held this one.
                self._tokens.new_subscriptions.append(subscription)

    def is_early(self, receiver: Receiver, arrival: Arrival) -> bool:
        """Return whether an arrival must wait. If so, its subscription is woken when that may have changed."""
        content = arrival.content
        if may_overwrite(receiver, content.variables) and self._block(receiver, self._stops.list_blockers(receiver)):
            return True
        # Only the partition that has chosen a message for this very subscription has made sure that it is the oldest.
        is_oldest = isinstance(content, DeliverMessage) and content.subscription_key == receiver.key
        if isinstance(content, DeliverMessage) and self._is_surely_first(content, arrival.time):
            return False
        turn = find_turn(arrival)
        return self._block(receiver, self._list_blockers(receiver, turn, is_own_rival=not is_oldest))

    def _is_surely_first(self, delivery: DeliverMessage, time: int) -> bool:
        """Spare the usual message of this partition the search for its rivals."""
        state = self._state
        if time != state.now or self.ends.may_owe_events() or self._tokens.new_subscriptions:
            return False
        return partition_of_key(delivery.message_key) == state.partition and not state.due.has_before(time + 1)

    def begin_moment(self, receiver: Receiver, arrival: Arrival) -> None:
        """Let the next steps of a tree run at the time of an arrival."""
        moments = self._tokens.moments
        root_key = receiver.owner.root.key
        content = arrival.content
        moment = Moment(min(arrival.time, self._state.now), worked_since=find_worked_since(self._state, receiver.owner))
        moment.backdates_timers = arrival.time >= self._state.untimed_changes.find_last(root_key)
        if isinstance(content, DeliverMessage):
            moment.message_key = content.message_key
        elif isinstance(receiver, SignalSubscription):
            moment.signal_number = content.number
            if receiver.is_once:
                moment.served = receiver.name, receiver.listens_since
        earlier = moments.get(root_key)
        if earlier is None or earlier.time <= moment.time:
            moments[root_key] = moment

    def _make_arrival(self, receiver: Receiver, content: DeliverMessage | DeliverSignal) -> Arrival:
        # An earlier release sends no time.
        sent_at = content.sent_at or self._state.now
        time = find_event_time(self._state, receiver.owner, sent_at)
        if time < sent_at and (hold := self._state.holds.get(receiver.key)):
            time = max(time, hold.arrivals[-1].time)
        if receiver.owner.rare_fields and isinstance(content, DeliverMessage):
            time = keep_message_order(self._tokens, receiver, content.message_key, time)
        return Arrival(max(time, receiver.opened_at), time <= receiver.opened_at, content)

    # What comes first -------------------------------------------------------------------------------------------------

    def _list_blockers(
        self, wait: Rival, turn: Turn, *, is_own_rival: bool = False, published_until: int = 0
    ) -> list[int]:
        has_steps = self.steps.by_tree and wait.owner.root.key in self.steps.by_tree
        if has_steps and isinstance(wait, Timer) and not self.wakeups.is_released(wait.key):
            now = self._state.now
            is_catching_up = self.steps.is_catching_up(wait.owner.root.key, turn[0])
            # An endless loop must not hold the timer that ends it.
            if is_catching_up and self._catching_up_since.setdefault(wait.key, now) > now - _CATCH_UP_MS:
                return [RETRY]
        rivals = list_rivals(wait)
        if is_own_rival:
            rivals.append(wait)
        blockers = self._find_earlier(wait, turn, rivals)
        if not blockers and turn[0] <= wait.owner.root.resumed_at:
            # All that a suspension has kept is at hand, so even unrelated branches can keep their order.
            blockers = self._find_earlier(wait, turn, list_rivals(wait, with_all_branches=True))
        if has_steps:
            blockers = blockers or self.ends.find_earlier_step(wait, turn[0])
        if not self.wakeups.is_released(wait.key) and not (has_steps and is_last_reminder(wait)):
            blockers = blockers or self._unheard.find(wait, turn[0], rivals, max(turn[0], published_until))
        return blockers

    def _block(self, wait: Rival, blockers: list[int]) -> bool:
        """Return whether there is something to wait for. If so, the wait is woken when that may have changed."""
        if not blockers or not self._can_hold():
            return False
        self.wakeups.block(wait.key, blockers)
        return True

    def _can_hold(self) -> bool:
        if not self._tokens.can_use_format(OUTAGES_FORMAT):
            return False
        require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        return True

    def _find_earlier(self, wait: Rival, turn: Turn, rivals: list[Rival]) -> list[int]:
        """Return the last rival that is known to come first. Waiting for each in turn would take quadratic time."""
        earlier = []
        for rival in rivals:
            its_turn = find_next_turn(self._tokens, rival, wait)
            if its_turn is not None and its_turn < turn:
                earlier.append((its_turn, rival.key))
        if not earlier:
            return []
        _, key = max(earlier)
        if self.wakeups.is_released(wait.key):
            # That rival goes first, but must not bring the wait for a partition back.
            hold = self._state.holds.get(key)
            if hold is None:
                return [key, RETRY]
            if not hold.is_released:
                self.wakeups.release(key)
        # The turn of late work can change without an event of its own.
        return [key] if self._state.waits[key].owner.work_delay is None else [key, RETRY]

    # Waking -----------------------------------------------------------------------------------------------------------

    def take_answer(self, sender: int, answer: TellProgress) -> None:
        """Have the holds checked again that wait for a partition."""
        self.progress.take_answer(sender, answer)
        self.wakeups.make_ready(sender)

    def take_report(self, sender: int, report: TellBacklog | TellServed) -> None:
        """Have the holds checked again that wait for a subscription's buffered messages."""
        self.progress.take_report(sender, report)
        self.wakeups.wake(report.key)

    def release_backlog(self, key: int) -> None:
        """Let nothing wait for a backlog on a partition that does not answer. Raises `CommandRejected`."""
        state = self._state
        subscription = state.find_wait(key)
        if not self.progress.is_stalled(key) or not isinstance(subscription, MessageSubscription):
            reason = f"No subscription with the key {key} waits for a backlog on a partition that does not answer."
            raise CommandRejected(RejectionCode.NOT_FOUND, reason)
        # The other messages with its key would wait for that partition next. A stalled one has a release of its own.
        rivals = [it for it in list_rivals(subscription) if shares_key(subscription, it)]
        for wait in [subscription, *(it for it in rivals if not self.progress.is_stalled(it.key))]:
            self.progress.forget_backlog(wait.key)
            self.wakeups.make_ready(wait.key)
            if wait.key in state.holds:
                self.wakeups.release(wait.key)

    def find_next(self) -> int | None:
        """Return when a hold must be checked again."""
        if self.progress.should_ask_all():
            return self._state.now
        if not self._state.holds:
            return None
        if self.wakeups.ready or self.wakeups.woken:
            return self._state.now
        if self._state.stopped and all(is_stopped(self._state, key) for key in self._state.holds):
            return None
        return max(self._retry_at, self._state.now)

    def retry(self) -> None:
        """Repeat the questions that may be lost, and check the holds that nothing else would wake."""
        state = self._state
        if self.progress.should_ask_all():
            self.progress.ask_all()
        if not state.holds:
            self.wakeups.blocked.clear()
            self._extended.clear()
            self._catching_up_since.clear()
            self.progress.wanted.clear()
        elif state.now >= self._retry_at:
            self._retry_at = state.now + _RETRY_MS
            self._extensions.forget_ended()
            self.wakeups.make_ready(RETRY)
            while self._extended and self._extended[0][0] <= state.now:
                _, key = heappop(self._extended)
                self.wakeups.ready[key] = None
            if self._untimed_change_count != state.untimed_changes.count or self._controls is not state.controls:
                self._controls = state.controls
                self._untimed_change_count = state.untimed_changes.count
                self.wakeups.ready.update(dict.fromkeys(state.holds))
            self.progress.wanted.update(partition for partition in state.outboxes if partition in self.wakeups.blocked)
        self.end_command()

    def end_command(self) -> None:
        """Send the questions, and leave the remaining checks to the due items."""
        self.wakeups.ready.update(self.wakeups.woken)
        self.wakeups.woken.clear()
        self.progress.ask_wanted()


def _is_among(arrival: Arrival, message_keys: set[int]) -> bool:
    return isinstance(arrival.content, DeliverMessage) and arrival.content.message_key in message_keys
