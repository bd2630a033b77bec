"""Holds the end of an element, as after a job's result, behind the timers and events that come before it (ADR 54)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.core.waits.delayed_steps import is_ending
from flowplane_engine.core.waits.rivals import (
    Rival,
    competes_with_end,
    is_disruptive,
    list_rivals_of_end,
    takes_every_message,
)
from flowplane_engine.core.waits.turn_times import find_event_time, find_next_time, is_overdue
from flowplane_engine.core.waits.wakeups import RETRY

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.events import Moment
    from flowplane_engine.core.tables.instances import ElementInstance, PostponedStep
    from flowplane_engine.core.waits.delayed_steps import DelayedSteps
    from flowplane_engine.core.waits.progress import Progress
    from flowplane_engine.core.waits.unheard import Unheard
    from flowplane_engine.core.waits.wakeups import Wakeups


class Ends:
    """Decides whether it is the turn of an element's last step."""

    def __init__(
        self, tokens: Tokens, wakeups: Wakeups, steps: DelayedSteps, progress: Progress, unheard: Unheard
    ) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._wakeups = wakeups
        self._steps = steps
        self._progress = progress
        self._unheard = unheard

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
        if not takes_every_message(rival) or not self._unheard.find_buffered(rival):
            return False
        require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        # Without a hold, nothing else would ask. A restored partition may not know of the backlog any more.
        self._progress.wanted.add(self._state.find_remote_home(rival.correlation_key))
        self._progress.ask_wanted()
        return True

    def list_earlier(self, instance: ElementInstance) -> list[Rival]:
        """Return the timers and events that must come before an instance's end."""
        tokens = self._tokens
        root = instance.root
        if not tokens.can_use_format(OUTAGES_FORMAT):
            return []
        if not (root.resumed_at or find_race_facts(root.element.process).has_races) or instance.is_cancelled:
            return []
        rivals = list_rivals_of_end(instance)
        if (moment := tokens.moments.get(root.key)) is not None:
            rivals = _list_remaining_rivals(instance, moment)
            time = moment.time
        else:
            time = find_event_time(self._state, instance, self._state.now)
        earlier = []
        for rival in rivals:
            is_earlier = 0 < find_next_time(tokens, rival) < time
            if isinstance(rival, Timer):
                is_earlier = is_earlier and is_overdue(tokens, rival)
            else:
                is_earlier = is_earlier or bool(self._unheard.find_buffered(rival))
            if is_earlier:
                earlier.append(rival)
        return earlier

    def admit(self, instance: ElementInstance) -> bool:
        """Return whether an instance ends now. Its last step is held otherwise."""
        if is_ending(instance):
            return False
        if not self.list_earlier(instance):
            return True
        self.hold(instance)
        return False

    def hold(self, instance: ElementInstance, results: bytes | None = None) -> None:
        """Hold an instance's last step, with the results of its job if these must wait too."""
        require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        self._wakeups.woken[self._steps.hold_end(instance, results)] = None

    def admit_step(self, step: PostponedStep) -> bool:
        """Return whether a held step's turn has come. It also waits for a timer whose tree was stopped since."""
        state = self._state
        wakeups = self._wakeups
        hold = state.holds[step.key]
        times = {rival: find_next_time(self._tokens, rival) for rival in list_rivals_of_end(step.owner)}
        earlier = [rival for rival, time in times.items() if 0 < time < hold.due]
        if not earlier:
            blockers = [] if hold.is_released else [it for rival in times for it in self._unheard.find_buffered(rival)]
            wakeups.block(step.key, blockers)
            return not blockers
        wakeups.ready.update((rival.key, None) for rival in earlier if is_last_reminder(rival))
        last = max(earlier, key=times.__getitem__)
        wakeups.block(step.key, [last.key])
        if last.key in state.holds:
            if hold.is_released and not wakeups.is_released(last.key):
                wakeups.release(last.key)
        elif last.owner.root.key not in state.stopped:
            # That timer may get a later time instead of firing, and a backlog's messages may be deleted.
            wakeups.block(step.key, [RETRY])
        return False

    def find_earlier_step(self, wait: Rival, time: int) -> list[int]:
        """Return the key of a held step that a timer or event must follow, if there is one."""
        for step in self._steps.list_waiting(wait.owner.root.key):
            hold = self._state.holds[step.key]
            if hold.due < time and competes_with_end(wait, step.owner):
                if self._wakeups.is_released(wait.key) and not hold.is_released:
                    self._wakeups.release(step.key)
                return [step.key]
        return []


def is_last_reminder(wait: Rival) -> bool:
    """Return whether a timer decides nothing, and only holds up finished work, which could then miss a deadline."""
    is_reminder = isinstance(wait, Timer) and not wait.element.is_interrupting
    return is_reminder and is_ending(wait.owner) and not is_disruptive(wait)


def _list_remaining_rivals(instance: ElementInstance, moment: Moment) -> Iterator[Rival]:
    """Yield the rivals of an instance's end for which the cause of the present steps has not waited already."""
    # A job's result does not compete with the non-interrupting events of the scopes that it goes on to end.
    follows_work = not (moment.is_of_timer or moment.message_key or moment.signal_number)
    for wait in instance.waits:
        if isinstance(wait, Rival) and (isinstance(wait, Timer) or (follows_work and takes_every_message(wait))):
            yield wait
