"""Decides whether it is the turn of a timer, message, signal or job's result, and holds it otherwise (ADR 54).

Each waits for the rivals that come before it. A timer also waits for every partition that may still have something for
a rival, however long that takes. A message waits like that only for the partition of its own correlation key.
"""

from __future__ import annotations

from collections import OrderedDict, defaultdict
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.events import (
    Arrival,
    ArrivalHeld,
    ArrivalTaken,
    HoldEnded,
    HoldReleased,
    Moment,
    TimerHeld,
)
from flowplane_engine.core.records.requests import DeliverMessage, DeliverSignal
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.holds import BUFFERED_RANK, LIVE_RANK, TIMER_RANK, Turn, find_turn
from flowplane_engine.core.tables.instances import MessageSubscription, PostponedStep, SignalSubscription, Timer
from flowplane_engine.core.waits.backlogs import is_stopped
from flowplane_engine.core.waits.delayed import list_available
from flowplane_engine.core.waits.delayed_steps import DelayedSteps, is_ending
from flowplane_engine.core.waits.kept_arrivals import keep_arrival
from flowplane_engine.core.waits.late_jobs import (
    Extensions,
    find_passed_deadline,
    find_timer_time,
    find_work_moment,
)
from flowplane_engine.core.waits.lending import Lending
from flowplane_engine.core.waits.pauses import find_firing_time
from flowplane_engine.core.waits.progress import Progress
from flowplane_engine.core.waits.rivals import (
    Receiver,
    Rival,
    competes_with_end,
    is_disruptive,
    list_rivals,
    list_rivals_of_end,
    shares_key,
    takes_every_message,
)
from flowplane_engine.core.waits.stops import Stops, may_overwrite
from flowplane_engine.core.waits.unheard import RETRY, Unheard

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import TellBacklog, TellProgress, TellServed
    from flowplane_engine.core.tables.instances import ElementInstance, Wait

_RETRY_MS: Final = 1000
_CATCH_UP_MS: Final = 60_000


class Turns:
    """Knows what each hold waits for. A new leader finds that out again.

    Attributes:
        woken: the holds that the present command has affected, and should continue itself.
        ready: the other holds that must be checked again. They are due items.
    """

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
        self.woken: OrderedDict[int, None] = OrderedDict()
        self.ready: OrderedDict[int, None] = OrderedDict.fromkeys(self._state.holds)
        self._blocked: defaultdict[int, dict[int, None]] = defaultdict(dict)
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
        turn = self._find_timer_turn(timer)
        may_wait = state.outboxes or state.holds or state.backlogs or is_behind
        if (may_wait or self._tokens.moments.is_in_outage(timer.due, root.key)) and self._hold_timer(timer, turn):
            return False
        backdates_timers = turn[0] > state.untimed_changes.find_last(root.key) and not self._is_released(timer)
        moment = Moment(turn[0], is_of_timer=True, backdates_timers=backdates_timers)
        if turn[0] < timer.due:
            moment.worked_since = self._find_worked_since(timer.owner)
        self._tokens.moments[root.key] = moment
        return True

    def _hold_timer(self, timer: Timer, turn: Turn) -> bool:
        """Hold a timer if it must wait, and return whether it must."""
        state = self._state
        if self._is_released(timer):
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
            self.wake(timer.key)
        return True

    def _find_timer_turn(self, timer: Timer) -> Turn:
        return find_timer_time(self._state, timer), TIMER_RANK, timer.due, timer.key

    def dismiss(self, key: int) -> None:
        """Let nothing wait for a wait that has ended or stands still, and end its hold if it is a timer or step."""
        hold = self._state.holds.get(key)
        if hold is not None and hold.due:
            self._tokens.emit(HoldEnded(key))
            if hold.step is not None:
                self.steps.forget(hold.step)
        self.wake(key)

    def _has_turn(self, timer: Timer) -> bool:
        """Return whether a timer would have fired by now without any delay."""
        state = self._state
        return 0 < find_firing_time(state, timer) <= state.now and timer.owner.root.key not in state.stopped

    def release(self, key: int) -> None:
        """Let a held timer fire without waiting for other partitions. Raises `CommandRejected`."""
        hold = self._state.holds.get(key)
        if hold is None or not hold.due or hold.step or hold.is_released:
            raise CommandRejected(RejectionCode.NOT_FOUND, f"No timer with the key {key} waits for another partition.")
        self._release(key)

    def _release(self, key: int) -> None:
        self._tokens.emit(HoldReleased(key))
        self.ready[key] = None

    def has_missed_deadline(self, subscription: MessageSubscription) -> bool:
        """Return whether a subscription only lasts because the timer that ends it is held up."""
        time = self._find_event_time(subscription.owner, self._state.now)
        scope: ElementInstance | None = subscription.owner
        while scope is not None:
            for wait in scope.waits:
                if not (type(wait) is Timer and wait.element.is_interrupting and self._is_overdue(wait)):
                    continue
                if self._tokens.moments.is_late(wait.due) and self._find_time(wait) <= time:
                    return True
            scope = scope.parent
        return False

    # Late work --------------------------------------------------------------------------------------------------------

    def follow_late_work(self, wait: Wait) -> None:
        """Let the steps after a job's result or a direct correlation lag as much as that wait."""
        if moment := find_work_moment(self._state, wait.owner, self._state.now):
            self._tokens.moments.setdefault(wait.owner.root.key, moment)
            self.wake(wait.key)

    def _find_event_time(self, instance: ElementInstance, time: int) -> int:
        moment = find_work_moment(self._state, instance, time) if instance.rare_fields else None
        return time if moment is None else moment.time

    def _find_worked_since(self, instance: ElementInstance) -> int:
        moment = find_work_moment(self._state, instance, self._state.now) if instance.rare_fields else None
        return 0 if moment is None else moment.worked_since

    def _keep_message_order(self, receiver: Receiver, message_key: int, time: int) -> int:
        """A reply to late work gets an earlier time, but overtakes no message with its key that was in time too."""
        deadline = find_passed_deadline(self._state, receiver.owner)
        if time >= deadline:
            return time
        for rival in list_rivals(receiver):
            turn = self._find_next_turn(rival, receiver) if shares_key(receiver, rival) else None
            if turn is not None and turn[0] < deadline:
                is_older = message_key < turn[-1]
                time = min(time, turn[0]) if is_older else max(time, turn[0])
        return time

    # The ends of elements ---------------------------------------------------------------------------------------------

    def may_be_behind(self) -> bool:
        """Return whether a job's result could overtake an event, or a timer that is held or not looked at yet."""
        state = self._state
        if self.may_owe_events():
            return True
        if state.format < OUTAGES_FORMAT or not state.outboxes:
            return False
        return state.due.has_before(state.now)

    def may_owe_events(self) -> bool:
        """Return whether a timer or event may be held, or a message may be in a backlog on any partition."""
        state = self._state
        return bool(state.holds or state.backlogs or (state.processes.has_repeated_messages and state.outboxes))

    def may_have_backlog(self, rival: Rival) -> bool:
        """Return whether a rival has a backlog on any partition, or that partition has yet to say so."""
        if rival.key in self._state.backlogs:
            return True
        if not isinstance(rival, MessageSubscription) or not self._unheard.find_buffered(rival):
            return False
        require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        # Without a hold, nothing else would ask. A restored partition may not know of the backlog any more.
        self.progress.wanted.add(self._state.find_remote_home(rival.correlation_key))
        self.progress.ask_wanted()
        return True

    def list_earlier(self, instance: ElementInstance) -> list[Rival]:
        """Return the timers and events that must come before an instance's end."""
        root = instance.root
        if not self._tokens.can_use_format(OUTAGES_FORMAT):
            return []
        if not (root.resumed_at or find_race_facts(root.element.process).has_races) or instance.is_cancelled:
            return []
        moments = self._tokens.moments
        rivals = list_rivals_of_end(instance)
        if (moment := moments.get(root.key)) is not None:
            rivals = _list_remaining_rivals(instance, moment)
            time = moment.time
        else:
            time = self._find_event_time(instance, self._state.now)
        earlier = []
        for rival in rivals:
            if isinstance(rival, Timer):
                is_earlier = 0 < self._find_time(rival) < time and self._is_overdue(rival)
            else:
                is_earlier = 0 < self._find_time(rival) < time or bool(self._unheard.find_buffered(rival))
            if is_earlier:
                earlier.append(rival)
        return earlier

    def admit_end(self, instance: ElementInstance) -> bool:
        """Return whether an instance ends now. Its last step is held otherwise."""
        if is_ending(instance):
            return False
        if not self.list_earlier(instance):
            return True
        self.hold_end(instance)
        return False

    def hold_end(self, instance: ElementInstance, results: bytes | None = None) -> None:
        """Hold an instance's last step, with the results of its job if these must wait too."""
        require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        self.woken[self.steps.hold_end(instance, results)] = None

    def admit_step(self, step: PostponedStep) -> bool:
        """Return whether a held step's turn has come. It also waits for a timer whose tree was stopped since."""
        state = self._state
        hold = state.holds[step.key]
        rivals = [rival for rival in list_rivals_of_end(step.owner) if 0 < self._find_time(rival) < hold.due]
        if not rivals:
            return hold.is_released or not self._awaits_buffered(step)
        self.ready.update((rival.key, None) for rival in rivals if _is_last_reminder(rival))
        last = max(rivals, key=self._find_time)
        self._blocked[last.key][step.key] = None
        if last.key in state.holds:
            if hold.is_released and not self._is_released(last):
                self._release(last.key)
        elif last.owner.root.key not in state.stopped:
            # That timer may get a later time instead of firing.
            self._blocked[RETRY][step.key] = None
        return False

    def _awaits_buffered(self, step: PostponedStep) -> bool:
        """Return whether a step must wait for another partition's messages. If so, it is woken when that may change."""
        for rival in list_rivals_of_end(step.owner):
            if blockers := self._unheard.find_buffered(rival):
                for blocker in blockers:
                    self._blocked[blocker][step.key] = None
                return True
        return False

    def _find_time(self, rival: Rival) -> int:
        """Return the time of a timer, or of the next event that a subscription holds or is owed, or 0."""
        if isinstance(rival, Timer):
            return find_timer_time(self._state, rival)
        # A buffered message comes before a result in the same millisecond, which a test's clock may never leave.
        if (hold := self._state.holds.get(rival.key)) is not None:
            return max(hold.time - 1, 1) if hold.arrivals[0].is_buffered else hold.time
        backlog = self._state.backlogs.get(rival.key)
        # With full memory, the backlog stands still until instances have ended.
        if backlog is None or self._tokens.budgets.memory_limits.max_growth is not None:
            return 0
        assert isinstance(rival, MessageSubscription)
        message = next(list_available(self._tokens, rival, backlog.after, 1), None)
        return 0 if message is None else max(message.published_at - 1, 1)

    def _find_earlier_step(self, wait: Rival, time: int) -> list[int]:
        for step in self.steps.list_waiting(wait.owner.root.key):
            hold = self._state.holds[step.key]
            if hold.due < time and competes_with_end(wait, step.owner):
                if self._is_released(wait) and not hold.is_released:
                    self._release(step.key)
                return [step.key]
        return []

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
        self.woken[receiver.key] = None

    def _add_arrival(self, receiver: Receiver, arrival: Arrival) -> None:
        self._tokens.written_bytes += len(arrival.content.variables)
        self._tokens.emit(ArrivalHeld(receiver.key, receiver.owner.key, arrival))
        self.lending.note_arrival(receiver.key, arrival)
        self.wake(receiver.key)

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
            self.woken[key] = None
            self.wake(key)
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
        if time != state.now or self.may_owe_events() or self._tokens.new_subscriptions:
            return False
        return partition_of_key(delivery.message_key) == state.partition and not state.due.has_before(time + 1)

    def begin_moment(self, receiver: Receiver, arrival: Arrival) -> None:
        """Let the next steps of a tree run at the time of an arrival."""
        moments = self._tokens.moments
        root_key = receiver.owner.root.key
        content = arrival.content
        moment = Moment(min(arrival.time, self._state.now), worked_since=self._find_worked_since(receiver.owner))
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
        time = self._find_event_time(receiver.owner, sent_at)
        if time < sent_at and (hold := self._state.holds.get(receiver.key)):
            time = max(time, hold.arrivals[-1].time)
        if receiver.owner.rare_fields and isinstance(content, DeliverMessage):
            time = self._keep_message_order(receiver, content.message_key, time)
        return Arrival(max(time, receiver.opened_at), time <= receiver.opened_at, content)

    # What comes first -------------------------------------------------------------------------------------------------

    def _list_blockers(
        self, wait: Rival, turn: Turn, *, is_own_rival: bool = False, published_until: int = 0
    ) -> list[int]:
        has_steps = self.steps.by_tree and wait.owner.root.key in self.steps.by_tree
        if has_steps and isinstance(wait, Timer) and not self._is_released(wait):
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
            blockers = blockers or self._find_earlier_step(wait, turn[0])
        if not self._is_released(wait) and not (has_steps and _is_last_reminder(wait)):
            blockers = blockers or self._unheard.find(wait, turn[0], rivals, max(turn[0], published_until))
        return blockers

    def _block(self, wait: Rival, blockers: list[int]) -> bool:
        """Return whether there is something to wait for. If so, the wait is woken when that may have changed."""
        if not blockers or not self._can_hold():
            return False
        for blocker in blockers:
            self._blocked[blocker][wait.key] = None
        return True

    def _can_hold(self) -> bool:
        if not self._tokens.can_use_format(OUTAGES_FORMAT):
            return False
        require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        return True

    def _is_released(self, wait: Rival) -> bool:
        hold = self._state.holds.get(wait.key)
        return hold is not None and hold.is_released

    def _find_earlier(self, wait: Rival, turn: Turn, rivals: list[Rival]) -> list[int]:
        """Return the last rival that is known to come first. Waiting for each in turn would take quadratic time."""
        earlier = []
        for rival in rivals:
            its_turn = self._find_next_turn(rival, wait)
            if its_turn is not None and its_turn < turn:
                earlier.append((its_turn, rival.key))
        if not earlier:
            return []
        _, key = max(earlier)
        if self._is_released(wait):
            # That rival goes first, but must not bring the wait for a partition back.
            hold = self._state.holds.get(key)
            if hold is None:
                return [key, RETRY]
            if not hold.is_released:
                self._release(key)
        # The turn of late work can change without an event of its own.
        return [key] if self._state.waits[key].owner.work_delay is None else [key, RETRY]

    def _find_next_turn(self, rival: Rival, wait: Rival) -> Turn | None:
        state = self._state
        if isinstance(rival, Timer):
            return self._find_timer_turn(rival) if self._is_overdue(rival) else None
        if rival is wait:
            return None
        if (hold := state.holds.get(rival.key)) is not None:
            return find_turn(hold.arrivals[0])
        if isinstance(rival, SignalSubscription):
            return None
        new = self._tokens.new_subscriptions
        may_have_buffered = rival.key in state.backlogs or (new and rival.key >= new[0].key)
        if not may_have_buffered or (message := next(list_available(self._tokens, rival), None)) is None:
            return None
        time = self._find_event_time(rival.owner, message.published_at)
        if time > rival.opened_at:
            return time, LIVE_RANK, message.key
        if isinstance(wait, MessageSubscription) and not shares_key(wait, rival) and rival.key not in state.backlogs:
            # Among buffered messages with different correlation keys, the order of the model decides.
            return None
        return rival.opened_at, BUFFERED_RANK, message.key

    def _is_overdue(self, timer: Timer) -> bool:
        """Return whether a timer is about to fire. With full memory it is not, and messages help instances to end."""
        state = self._state
        if timer.due > state.now or not self._has_turn(timer):
            return False
        if self._tokens.budgets.memory_limits.max_growth is not None:
            return False
        moments = self._tokens.moments
        return moments.catches_up(timer.owner, timer.due) or timer.is_held or moments.is_late(timer.due)

    # Waking -----------------------------------------------------------------------------------------------------------

    def wake(self, key: int) -> None:
        """Have the holds checked again that wait for a rival which has changed."""
        if key in self._blocked:
            self.woken.update(self._blocked.pop(key))

    def take_answer(self, sender: int, answer: TellProgress) -> None:
        """Have the holds checked again that wait for a partition."""
        self.progress.take_answer(sender, answer)
        self.ready.update(self._blocked.pop(sender, {}))

    def take_report(self, sender: int, report: TellBacklog | TellServed) -> None:
        """Have the holds checked again that wait for a subscription's buffered messages."""
        self.progress.take_report(sender, report)
        self.wake(report.key)

    def find_next(self) -> int | None:
        """Return when a hold must be checked again."""
        if self.progress.should_ask_all():
            return self._state.now
        if not self._state.holds:
            return None
        if self.ready or self.woken:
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
            self._blocked.clear()
            self._extended.clear()
            self._catching_up_since.clear()
            self.progress.wanted.clear()
        elif state.now >= self._retry_at:
            self._retry_at = state.now + _RETRY_MS
            self._extensions.forget_ended()
            self.ready.update(self._blocked.pop(RETRY, {}))
            while self._extended and self._extended[0][0] <= state.now:
                _, key = heappop(self._extended)
                self.ready[key] = None
            if self._untimed_change_count != state.untimed_changes.count or self._controls is not state.controls:
                self._controls = state.controls
                self._untimed_change_count = state.untimed_changes.count
                self.ready.update(dict.fromkeys(state.holds))
            self.progress.wanted.update(partition for partition in state.outboxes if partition in self._blocked)
        self.end_command()

    def end_command(self) -> None:
        """Send the questions, and leave the remaining checks to the due items."""
        self.ready.update(self.woken)
        self.woken.clear()
        self.progress.ask_wanted()


def _list_remaining_rivals(instance: ElementInstance, moment: Moment) -> Iterator[Rival]:
    """Yield the rivals of an instance's end for which the cause of the present steps has not waited already."""
    # A job's result does not compete with the non-interrupting events of the scopes that it goes on to end.
    follows_work = not (moment.is_of_timer or moment.message_key or moment.signal_number)
    for wait in instance.waits:
        if isinstance(wait, Rival) and (isinstance(wait, Timer) or (follows_work and takes_every_message(wait))):
            yield wait


def _is_last_reminder(wait: Rival) -> bool:
    """Return whether a timer decides nothing, and only holds up finished work, which could then miss a deadline."""
    is_reminder = isinstance(wait, Timer) and not wait.element.is_interrupting
    return is_reminder and is_ending(wait.owner) and not is_disruptive(wait)


def _is_among(arrival: Arrival, message_keys: set[int]) -> bool:
    return isinstance(arrival.content, DeliverMessage) and arrival.content.message_key in message_keys
