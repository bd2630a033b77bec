"""Keeps the moments of postponed steps in the log, so that any leader continues them at their times (ADR 54)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records.events import Moment, Step, StepDelayed, StepPostponed
from flowplane_engine.core.rejections import CommandTooEarly
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.tables.instances import PostponedStep
from flowplane_engine.core.tables.topics import discard
from flowplane_engine.core.waits.late_jobs import find_work_moment
from flowplane_engine.core.waits.pauses import find_firing_time, stands_still
from flowplane_engine.core.waits.rivals import competes_with_end, list_neighbours
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.languages.variable_types import attach_types, detach_types

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance, MessageSubscription, Wait

# Held results are never paged out. All partitions together may fill this much memory with them.
_MAX_RESULT_BYTES: Final = 16 * MEGABYTE


class DelayedSteps:
    """Finds the holds of steps by the keys of their trees."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self.by_tree: dict[int, dict[int, None]] = {}
        self._result_bytes = 0
        for hold in self._state.holds.values():
            if hold.step is not None:
                self._index(hold.step)

    def keep_moment(self, wait: Wait) -> None:
        """Let a postponed step or check continue at the present moment of its tree."""
        state = self._state
        moments = self._tokens.moments
        root_key = wait.owner.root.key
        moment = moments.get(root_key)
        if moment is None or wait.key in state.holds:
            return
        if moments.catches_up(wait.owner, moment.time) and state.format >= OUTAGES_FORMAT:
            self._hold(StepDelayed(wait.key, root_key, moment))

    def hold_end(self, instance: ElementInstance, results: bytes | None) -> int:
        """Postpone an instance's last step until its turn, and return that step's key."""
        key = self._state.next_key()
        moment = self._tokens.moments.get(instance.root.key)
        moment = moment or find_work_moment(self._state, instance, self._state.now) or Moment(self._state.now)
        self._tokens.written_bytes += len(results or b"")
        self._tokens.emit(StepPostponed(key, instance.key, Step.FINISH, 0))
        self._hold(StepDelayed(key, instance.root.key, moment, results))
        return key

    def has_room(self, results: bytes) -> bool:
        """Return whether these results can be held too."""
        return self._result_bytes + len(results) <= _MAX_RESULT_BYTES // self._state.partitions

    def drop_replaced(self, scope: ElementInstance, variables: bytes) -> None:
        """Take the names that a client sets now out of the held results, which would overwrite them later."""
        for wait in list(self.list_waiting(scope.root.key)):
            hold = self._state.holds[wait.key]
            is_shared = wait.owner.process_instance is scope.process_instance and not wait.owner.element.outputs
            if hold.step is None or hold.step.results is None or not is_shared:
                continue
            plain, types = detach_types(hold.step.results)
            replaced = split(variables)
            held = split(plain)
            kept = {name: value for name, value in held.items() if name not in replaced}
            if len(kept) < len(held):
                results = join(kept) if types is None else attach_types(join(kept), types)
                self.forget(hold.step)
                self._hold(replace(hold.step, moment=replace(hold.step.moment, time=hold.due), results=results))

    def resume(self, wait: Wait) -> bytes | None:
        """Continue at the moment of a step or check if that is late, and return its `results`."""
        state = self._state
        moments = self._tokens.moments
        root = wait.owner.root
        if (hold := state.holds.get(wait.key)) is not None and hold.step is not None:
            time = hold.due
            if wait.due and not moments.is_late(wait.due):
                # The tree's own work takes time without any outage too, so only its delay is carried on.
                postponed_at = wait.due - self._tokens.budgets.memory_limits.pause_ms
                time = min(time + state.now - postponed_at, state.now)
            moments[root.key] = replace(hold.step.moment, time=time)
            return hold.step.results
        # The outage may have begun only after the step was postponed.
        time = find_firing_time(state, wait)
        is_delayed = moments.is_late(time) and time > state.untimed_changes.find_last(root.key)
        if is_delayed and moments.catches_up(root, time) and find_race_facts(root.element.process).has_races:
            moments[root.key] = Moment(time)
        return None

    def forget(self, step: StepDelayed) -> None:
        """Note that a step's hold has ended."""
        self._unindex(step)
        self._tokens.on_rollback(self._index, step)

    def is_catching_up(self, root_key: int, time: int) -> bool:
        """Return whether a tree has a late step from before a time that will run soon."""
        for step in self._list_steps(root_key):
            if step.due and not stands_still(self._tokens, step):
                its_time = self._state.holds[step.key].due
                return its_time < time and self._tokens.moments.is_late(its_time)
        return False

    def list_waiting(self, root_key: int) -> Iterator[PostponedStep]:
        """Yield a tree's steps that wait for their turns."""
        return (step for step in self._list_steps(root_key) if isinstance(step, PostponedStep) and not step.due)

    def _list_steps(self, root_key: int) -> Iterator[Wait]:
        return filter(None, map(self._state.waits.get, self.by_tree.get(root_key, ())))

    def _hold(self, step: StepDelayed) -> None:
        self._tokens.emit(step)
        self.remember(step)

    def remember(self, step: StepDelayed) -> None:
        """Note that a step's hold has begun."""
        self._index(step)
        self._tokens.on_rollback(self._unindex, step)

    def _index(self, step: StepDelayed) -> None:
        self.by_tree.setdefault(step.root_key, {})[step.key] = None
        self._result_bytes += len(step.results or b"")

    def _unindex(self, step: StepDelayed) -> None:
        discard(self.by_tree, step.root_key, step.key)
        self._result_bytes -= len(step.results or b"")


def check_no_earlier_result(state: State, subscription: MessageSubscription) -> None:
    """Raise `CommandTooEarly` if a direct message would overtake a job's result that waits for its turn."""
    if not state.holds:
        return
    for instance in list_neighbours(subscription.owner):
        if is_ending(instance) and competes_with_end(subscription, instance):
            key = instance.process_instance.key
            raise CommandTooEarly(f"The instance {key} must first continue after a job whose result has had to wait.")


def is_ending(instance: ElementInstance) -> bool:
    """Return whether an instance's last step waits for its turn."""
    return any(type(wait) is PostponedStep and not wait.due for wait in instance.waits)
