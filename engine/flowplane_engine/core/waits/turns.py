"""Lets the inputs of a tree move it in the order of their times.

Timers, messages, signals, commands and postponed steps all enter by `Turns.submit`. An input runs at once unless the
tree's inbox has an earlier one, or the tree has a reason to wait. Otherwise the log holds it until `advance` finds that
its turn has come. A step of a tree that has had no input admitted is an input too, so no command can slip past.

Design: docs/design/order-of-events.md#one-inbox-for-each-tree
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.events import (
    Arrival,
    ArrivalHeld,
    HoldEnded,
    Moment,
    Step,
    StepDelayed,
    TimerHeld,
)
from flowplane_engine.core.records.requests import DeliverMessage, DeliverSignal
from flowplane_engine.core.rejections import CommandRejected, CommandTooEarly, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.holds import COMMAND_RANK, STEP_RANK, Turn, find_turn
from flowplane_engine.core.tables.instances import (
    MessageSubscription,
    PostponedStep,
    Receiver,
    SignalSubscription,
    Timer,
)
from flowplane_engine.core.waits.decided import list_surrounding_waits
from flowplane_engine.core.waits.delayed_steps import DelayedSteps
from flowplane_engine.core.waits.inbox import Inbox, Input
from flowplane_engine.core.waits.inboxes import Inboxes
from flowplane_engine.core.waits.kept_arrivals import keep_arrival, refuse_signal
from flowplane_engine.core.waits.late_jobs import Extensions, find_late_work
from flowplane_engine.core.waits.lending import Lending
from flowplane_engine.core.waits.pauses import find_firing_time, stands_still
from flowplane_engine.core.waits.progress import PATIENCE_MS, Progress
from flowplane_engine.core.waits.reasons import WaitCause, WaitReason
from flowplane_engine.core.waits.sources import Sources
from flowplane_engine.core.waits.waiting_trees import WaitingTrees
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import TellBacklog, TellProgress, TellServed
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance, Wait
    from flowplane_engine.core.waits.forecasts import Player

_CATCHING_UP = WaitReason(WaitCause.CATCHING_UP)


class Turns:
    """Admits or holds the inputs of one partition's trees.

    Attributes:
        make_player: returns an engine for the copy of a tree. The engine that has these turns sets it.
    """

    make_player: Callable[[State], Player]

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self.restart()

    def restart(self) -> None:
        """Forget what was known, and check every hold again."""
        self.progress = Progress(self._tokens)
        self.lending = Lending(self._tokens)
        self.inboxes = Inboxes(self._tokens)
        self.steps = DelayedSteps(self._tokens)
        self.waiting = WaitingTrees(self._tokens, self.progress)
        self._sources = Sources(self._tokens, self.progress, self.lending)
        self._extensions = Extensions(self._tokens, self.inboxes)
        # The suspended trees that have just kept an event which precedes other kept ones.
        self.kept_late: dict[int, None] = {}

    # The rule ---------------------------------------------------------------------------------------------------------

    def may_be_behind(self) -> bool:
        """Return whether any tree of this partition may have an input. If not, no inbox needs to be opened."""
        state = self._state
        if state.holds or state.backlogs or state.signals:
            return True
        if not state.outboxes:
            # A single partition takes a short delay for no outage.
            return state.due.has_before(state.now) and self._tokens.moments.is_late(state.due.first_in_memory)
        if state.processes.has_repeated_messages or self.progress.has_backdated:
            return True
        return state.due.has_before(state.now + 1)

    def submit(self, inbox: Inbox, new: Input) -> bool:
        """Return whether an input moves its tree now. If not, the caller must hold or refuse it."""
        tokens = self._tokens
        first = inbox.find_first()
        is_early = (first is not None and first.turn < new.turn) or self._find_reason(inbox, new) is not None
        if is_early and tokens.can_use_format(OUTAGES_FORMAT):
            require_format(tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
            self.waiting.add(inbox.root_key)
            return False
        tokens.admitted_trees.add(inbox.root_key)
        self.waiting.wake(inbox.root_key)
        return True

    def advance(self, key: int) -> Input | None:
        """Return the earliest input of a tree if its turn has come, or else note what the tree waits for.

        `key` is that of the tree or of one of its holds.
        """
        root = self._find_tree(key)
        if root is None or root.suspension is not None:
            self.waiting.remove(key)
            return None
        inbox = self.inboxes.open(root)
        first = inbox.find_first()
        if first is not None and first.turn[1] == STEP_RANK:
            self.steps.first_since.setdefault(root.key, self._state.now)
        else:
            self.steps.first_since.pop(root.key, None)
        if first is None:
            self.waiting.remove(root.key)
            return None
        assert first.wait is not None
        reason = self._find_reason(inbox, first)
        if reason is None and first.wait.due > self._state.now:
            reason = _CATCHING_UP
        if first.is_backlog:
            # Its messages may be deleted or expire, and a portion may be full.
            self.waiting.retry_later(root.key)
        if reason is None:
            self.waiting.reasons[root.key] = None
            return first
        self.waiting.block(root.key, reason)
        self._show_extension(root, first, reason)
        if reason is _CATCHING_UP and isinstance(first.wait, Receiver):
            self._bring_step_forward(root, first.time)
        return None

    def _bring_step_forward(self, root: ElementInstance, time: int) -> None:
        """Let the rest of an earlier event run before the next one, which has queued during a stop."""
        step = self.inboxes.open(root).find_step_of_stop()
        if step is not None and not stands_still(self._tokens, step):
            self._tokens.emit(StepDelayed(step.key, root.key, Moment(time, backdates_timers=False)))
            self.inboxes.leadership.held_steps.add(step.key)
            self.waiting.add(root.key)

    def _find_tree(self, key: int) -> ElementInstance | None:
        """Return the root for a key of `advance`, and end a hold that is no input any more."""
        state = self._state
        hold = state.holds.get(key)
        if hold is None:
            return state.find_instance(key)
        wait = state.find_wait(key)
        if wait is None:
            self._tokens.ended_waits.append((key, 0))
            return None
        if type(wait) is Timer:
            # A timer that was due before a stop keeps its turn. News of a pause may show that it was not due before.
            has_ended = not 0 < find_firing_time(state, wait) <= state.now
        else:
            has_ended = bool(wait.due) and stands_still(self._tokens, wait)
        if has_ended:
            self.dismiss(key)
        return wait.owner.root

    def _find_reason(self, inbox: Inbox, first: Input) -> WaitReason | None:
        """Return why a tree must not take an input, although it has no earlier one."""
        state = self._state
        if first.turn[1] == STEP_RANK:
            # It continues an input for which the tree has waited already.
            return None
        if reason := self._find_halt(inbox, first):
            return reason
        if self._is_released(inbox, first):
            return None
        published_until = first.time
        if type(first.wait) is Timer:
            inbox = self._narrow(inbox, first.wait)
            extension = self._extensions.find(inbox, first.time)
            if extension.until > state.now:
                return WaitReason(WaitCause.LATE_WORK, until=extension.until)
            # A reply to late work may have been published until the extension's end.
            published_until = max(first.time, first.wait.due, extension.until)
        if not (state.outboxes or state.signals) or not self._tokens.can_use_format(OUTAGES_FORMAT):
            return None
        return self._sources.find_reason(inbox, first, published_until)

    def _find_halt(self, inbox: Inbox, first: Input) -> WaitReason | None:
        """A stop or full memory halts timers, and the events that would replace the variables of a postponed step."""
        state = self._state
        wait = first.wait
        is_repeated = isinstance(wait, Receiver) and not wait.is_once
        if not (type(wait) is Timer or (is_repeated and (first.content is None or _has_variables(first.content)))):
            return None
        assert wait is not None
        if inbox.root_key in state.stopped:
            return WaitReason(WaitCause.STOPPED)
        is_queued = wait.key in state.holds or wait.key in state.backlogs
        if is_queued and self._tokens.budgets.memory_limits.max_growth is not None:
            return WaitReason(WaitCause.MEMORY)
        if is_repeated and inbox.find_step_of_stop() is not None:
            return _CATCHING_UP
        return None

    def _is_released(self, inbox: Inbox, first: Input) -> bool:
        """Return whether a person has released an input, or a timer behind it."""
        if not self._state.holds:
            return False
        hold = self._state.holds.get(first.wait.key) if first.wait else None
        if hold is not None and hold.is_released:
            return True
        latest = inbox.find_lowest(_measure_released_timer)
        return latest is not None and first.time <= -latest[0]

    def explain(self, root: ElementInstance) -> WaitReason | None:
        """Return why a tree waits, if it does. This changes nothing."""
        if root.suspension is not None:
            return WaitReason(WaitCause.SUSPENDED)
        if root.key in self._state.stopped:
            return WaitReason(WaitCause.STOPPED)
        if self.inboxes.open(root).find_first() is None:
            return None
        return self.waiting.reasons.get(root.key) or _CATCHING_UP

    # Timers -----------------------------------------------------------------------------------------------------------

    def admit_timer(self, timer: Timer) -> bool:
        """Return whether a due timer fires now. It is held otherwise."""
        state = self._state
        root = timer.owner.root
        if root.key in state.processes:
            return True
        catches_up = timer.is_held or timer.due < root.resumed_at or find_race_facts(root.element.process).has_races
        if not (catches_up or state.holds):
            self._tokens.admitted_trees.add(root.key)
            return True
        inbox = self.inboxes.open(root)
        new = inbox.stamp_timer(timer)
        is_released = self._is_released(inbox, new)
        if not self.submit(inbox if is_released else self._narrow(inbox, timer), new):
            if not timer.is_held:
                self._tokens.emit(TimerHeld(timer.key, min(timer.due, new.time)))
            return False
        if catches_up:
            backdates_timers = new.time > state.untimed_changes.find_last(root.key) and not is_released
            moment = Moment(new.time, is_of_timer=True, backdates_timers=backdates_timers)
            if new.time < timer.due and (delay := timer.owner.work_delay):
                moment.worked_since = delay.worked_since
            self._tokens.moments[root.key] = moment
        return True

    def _narrow(self, inbox: Inbox, timer: Timer) -> Inbox:
        """Return only the waits on and around a timer's element, if the model proves all others independent of it."""
        owner = timer.owner
        if owner.child_count or owner.process_instance is not owner.root:
            return inbox
        if timer.element.index not in find_race_facts(timer.element.process).independent:
            return inbox
        return self.inboxes.open_part(owner.root, list_surrounding_waits(owner))

    def check_early_timer(self, timer: Timer) -> None:
        """Raise `CommandRejected` if a client would fire a timer ahead of an earlier input."""
        root = timer.owner.root
        if root.key in self._state.processes or not self.may_be_behind():
            return
        first = self.inboxes.open(root).find_first()
        if first is not None and first.wait is not timer:
            raise self.refuse(timer.owner)
        self._tokens.admitted_trees.add(root.key)

    def _show_extension(self, root: ElementInstance, first: Input, reason: WaitReason) -> None:
        """Let the log say which held timers wait for late work, because the others show as a problem."""
        if reason.cause is WaitCause.LATE_WORK:
            self._extensions.mark_timers(root, first, reason.until)
        elif reason.partition and self._extensions.has_marked_timers(root):
            # Most answers come at once, and further late work may follow them.
            if self.progress.is_unreachable(reason.partition):
                self._extensions.unmark_timers(root)
            else:
                self.waiting.set_alarm(root.key, self._state.now + PATIENCE_MS)

    def dismiss(self, key: int, root_key: int = 0) -> None:
        """Let nothing wait for a wait that has ended or stands still, and end its hold if it is a timer or step."""
        state = self._state
        hold = state.holds.get(key)
        if hold is not None and hold.due:
            self._tokens.emit(HoldEnded(key))
            self.inboxes.leadership.held_steps.discard(key)
        if (wait := state.waits.get(key)) is not None:
            root_key = wait.owner.root.key
        self.waiting.wake(root_key)

    # Messages and signals ---------------------------------------------------------------------------------------------

    def admit(self, receiver: Receiver, content: DeliverMessage | DeliverSignal) -> bool:
        """Return whether a subscription gets a message or signal now. It is held otherwise."""
        tokens = self._tokens
        state = self._state
        root = receiver.owner.root
        if state.stopped and isinstance(content, DeliverSignal) and refuse_signal(tokens, receiver):
            return False
        if self._is_surely_first(receiver, content):
            self.begin_moment(receiver, Arrival(max(content.sent_at, receiver.opened_at), False, content))
            return True
        inbox = self.inboxes.open(root)
        arrival = inbox.stamp_arrival(receiver, content)
        if root.suspension is not None:
            last = inbox.find_lowest(_measure_last_message) if state.outboxes else None
            if last is not None and arrival.time < -last[0]:
                self.kept_late[root.key] = None
            keep_arrival(tokens, receiver, arrival)
            return False
        if self._must_queue(inbox, receiver, arrival):
            is_admitted = not tokens.can_use_format(OUTAGES_FORMAT)
        elif _belongs_to(tokens.moments.get(root.key), arrival):
            is_admitted = True
        else:
            is_admitted = self.submit(inbox, Input(find_turn(arrival), receiver.owner, receiver, content))
        if is_admitted:
            self.begin_moment(receiver, arrival)
        else:
            self._hold_arrival(receiver, arrival)
        return is_admitted

    def _is_surely_first(self, receiver: Receiver, content: DeliverMessage | DeliverSignal) -> bool:
        """Spare the usual message, which is punctual and has no other to follow, the search for earlier inputs."""
        tokens = self._tokens
        state = self._state
        if type(content) is not DeliverMessage or tokens.new_subscriptions or tokens.moments or state.suspended:
            return False
        if tokens.moments.is_late(content.sent_at) or receiver.owner.rare_fields or self.may_be_behind():
            return False
        if content.subscription_key != receiver.key or not receiver.is_once:
            return False
        return partition_of_key(content.message_key) == state.partition or _is_only_subscription(receiver)

    def _must_queue(self, inbox: Inbox, receiver: Receiver, arrival: Arrival) -> bool:
        """Return whether an arrival must wait until the present steps are done, which may find an earlier one."""
        tokens = self._tokens
        if receiver.key in self._state.holds:
            return True
        # The steps of one tree run at one time.
        moment = tokens.moments.get(inbox.root_key)
        if moment is not None and moment.time != arrival.time and tokens.moments.is_late(moment.time):
            return True
        if not tokens.new_subscriptions or not isinstance(receiver, MessageSubscription):
            return False
        if moment is None and tokens.moments.is_late(arrival.time):
            return True
        # Among buffered messages with different correlation keys, the order of the model decides.
        turns = map(inbox.find_uncorrelated_turn, inbox.subscriptions.list_with_same_key(receiver))
        return any(turn is not None and turn < find_turn(arrival) for turn in turns)

    def hold(self, receiver: Receiver, content: DeliverMessage | DeliverSignal) -> None:
        """Hold a message or signal at least until the present steps are done."""
        root = receiver.owner.root
        arrival = self.inboxes.open(root).stamp_arrival(receiver, content)
        if root.suspension is None:
            self._hold_arrival(receiver, arrival)
        else:
            keep_arrival(self._tokens, receiver, arrival)

    def _hold_arrival(self, receiver: Receiver, arrival: Arrival) -> None:
        require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        self._tokens.written_bytes += len(arrival.content.variables)
        self._tokens.emit(ArrivalHeld(receiver.key, receiver.owner.key, arrival))
        self.lending.note_arrival(receiver.key, arrival)
        self.waiting.add(receiver.owner.root.key)

    def begin_moment(self, receiver: Receiver, arrival: Arrival) -> None:
        """Let the next steps of a tree run at the time of an arrival."""
        moments = self._tokens.moments
        root_key = receiver.owner.root.key
        content = arrival.content
        moment = Moment(min(arrival.time, self._state.now))
        if receiver.owner.rare_fields and (lagging := self._find_work_moment(receiver.owner)):
            moment.worked_since = lagging.worked_since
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
        self._tokens.admitted_trees.add(root_key)

    # Commands and steps -----------------------------------------------------------------------------------------------

    def admit_command(self, instance: ElementInstance) -> bool:
        """Return whether a command may move an instance now. The caller must hold or refuse it otherwise."""
        if self.may_be_behind():
            inbox = self.inboxes.open(instance.root)
            return self.submit(inbox, inbox.stamp_command(instance))
        self._tokens.admitted_trees.add((instance.top or instance).key)
        return True

    def find_pace_of_write(self, scope: ElementInstance) -> ElementInstance:
        """Return the instance whose time a write to a scope has. That is the scope, unless it has late work.

        The write may come from that work's worker, or repair its incident, and must then precede its result.
        """
        if not self._state.holds:
            return scope
        return find_late_work(self.inboxes.open(scope.root), scope) or scope

    def check_turn(self, instance: ElementInstance) -> None:
        """Raise `CommandRejected` unless a command that needs its outcome at once may move an instance now."""
        if not self.admit_command(instance):
            raise self.refuse(instance)

    def check_repair(self, instance: ElementInstance) -> None:
        """Like `check_turn`, but a tree that waits for a person takes it at once."""
        if not self._state.waits_for_person(instance.root):
            self.check_turn(instance)

    def refuse(self, instance: ElementInstance) -> CommandRejected:
        """Return the refusal of a command that was not admitted. The node repeats it after a brief wait."""
        inbox = self.inboxes.open(instance.root)
        reason = self._find_reason(inbox, inbox.find_first() or inbox.stamp_command(instance)) or _CATCHING_UP
        # No steps follow a refusal, so nothing else would send the questions.
        if reason.partition:
            self.progress.wanted.add(reason.partition)
        self.end_command()
        text = f"The instance {instance.root.key} {reason.describe()}. This request must not overtake that."
        is_brief = reason.cause in (WaitCause.CATCHING_UP, WaitCause.PARTITION, WaitCause.SHARED_MESSAGE)
        if is_brief and not (reason.partition and self.progress.is_unreachable(reason.partition)):
            return CommandTooEarly(text)
        return CommandRejected(RejectionCode.NO_ROOM, f"{text} Nothing was changed. Try again later.")

    def hold_result(self, instance: ElementInstance, results: bytes) -> None:
        """Store the result of a job that was not admitted."""
        self.steps.hold_step(instance, Step.FINISH, self.find_moment(instance), results)

    def admit_step(self, instance: ElementInstance, step: Step) -> bool:
        """Return whether a step runs now although no input of its tree was admitted. It is held otherwise."""
        if self.admit_unannounced(instance):
            return True
        if not any(self._is_held_step(wait, step) for wait in instance.waits):
            self.steps.hold_step(instance, step, self.find_moment(instance), None)
        return False

    def _is_held_step(self, wait: Wait, step: Step) -> bool:
        hold = self._state.holds.get(wait.key)
        return type(wait) is PostponedStep and wait.step is step and (hold is None or type(hold.step) is StepDelayed)

    def admit_unannounced(self, instance: ElementInstance) -> bool:
        """Submit a step or a check of a condition for which no command has asked for its turn."""
        listening = instance.listening
        if listening is not None and listening.only_changes_task:
            return True
        root = instance.root
        if self._state.waits_for_person(root):
            # A repair must not wait for the events that wait for it.
            return True
        turn = self.find_moment(instance).time, COMMAND_RANK
        return self.submit(self.inboxes.open(root), Input(turn, instance))

    def admit_due_step(self, step: Wait) -> bool:
        """Return whether a postponed step or check that is due runs now. It is held otherwise."""
        root = step.owner.root
        if self.may_be_behind():
            inbox = self.inboxes.open(root)
            new = inbox.stamp_step(step)
            if not self.submit(inbox, new):
                self.hold_due_step(step, Moment(new.time))
                return False
        self._tokens.admitted_trees.add(root.key)
        return True

    def hold_due_step(self, step: Wait, moment: Moment) -> None:
        """Make a postponed step or check an input, however punctual it is."""
        if step.key not in self._state.holds:
            self._tokens.emit(StepDelayed(step.key, step.owner.root.key, moment))
        self.inboxes.leadership.held_steps.add(step.key)
        self.inboxes.open(step.owner.root).add(step)

    def find_moment(self, instance: ElementInstance) -> Moment:
        """Return the moment at which the present command moves an instance."""
        moment = self._tokens.moments.get(instance.root.key) or self._find_work_moment(instance)
        return moment or Moment(self._state.now)

    def follow_late_work(self, instance: ElementInstance) -> None:
        """Let the steps after a job's result or a direct correlation lag as much as that instance's work."""
        if moment := self._find_work_moment(instance):
            self._tokens.moments.setdefault(instance.root.key, moment)

    def _find_work_moment(self, instance: ElementInstance) -> Moment | None:
        if instance.work_delay is None:
            return None
        return self.inboxes.open(instance.root).find_work_moment(instance, self._state.now)

    # Waking -----------------------------------------------------------------------------------------------------------

    def take_answer(self, sender: int, answer: TellProgress) -> None:
        """Have the trees advanced that wait for a partition."""
        self.progress.take_answer(sender, answer)
        self.waiting.note_answer(sender)

    def take_report(self, sender: int, report: TellBacklog | TellServed) -> None:
        """Have the tree advanced that may wait for a subscription's buffered messages."""
        self.progress.take_report(sender, report)
        if self._state.holds and (subscription := self._state.find_wait(report.key)):
            self.waiting.wake(subscription.owner.root.key)

    def retry(self) -> None:
        """Repeat the questions that may be lost, and advance the trees that nothing else would wake."""
        if self.progress.should_ask_all():
            self.progress.ask_all()
        if not self._state.holds:
            self.steps.first_since.clear()
            self.inboxes.leadership.held_steps.clear()
        if self.waiting.retry():
            self._extensions.forget_ended()
        self.end_command()

    def end_command(self) -> None:
        """Send the questions, and leave the remaining trees to the due items."""
        self.waiting.end_command()
        self.progress.ask_wanted()


def _is_only_subscription(receiver: Receiver) -> bool:
    """Return whether a tree has one token, and waits for no other message."""
    instance: ElementInstance | None = receiver.owner
    child_count = 0
    while instance is not None and instance.child_count == child_count:
        for wait in instance.waits:
            if type(wait) is MessageSubscription and wait is not receiver:
                return False
        instance = instance.parent
        child_count = 1
    return instance is None


def _has_variables(content: DeliverMessage | DeliverSignal) -> bool:
    return content.variables != NO_VARIABLES


def _belongs_to(moment: Moment | None, arrival: Arrival) -> bool:
    """Return whether a signal has caused the present steps of a tree, or these have thrown it."""
    signal = arrival.content
    if moment is None or not isinstance(signal, DeliverSignal) or moment.time != arrival.time:
        return False
    return bool(signal.chain) or signal.number == moment.signal_number


def _measure_last_message(inbox: Inbox, wait: Wait) -> int | None:
    """The latest one has the lowest measure."""
    hold = inbox.find_hold(wait.key)
    if type(wait) is not MessageSubscription or hold is None or not hold.arrivals:
        return None
    return -hold.arrivals[-1].time


def _measure_released_timer(inbox: Inbox, wait: Wait) -> int | None:
    """The latest one has the lowest measure."""
    hold = inbox.find_hold(wait.key)
    if type(wait) is not Timer or hold is None or not hold.is_released:
        return None
    turn: Turn | None = inbox.find_turn(wait)
    return None if turn is None else -turn[0]
