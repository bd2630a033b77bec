"""Stops an instance tree that has used up a budget, so that one model cannot take the cluster.

The tree's root gets one incident. Its jobs, timers and remaining steps then wait until that is resolved. This
module has the budget of bytes, and `core.limits.chains` that of steps.

A stopped tree keeps its memory, and a faulty model is seldom started only once. So once memory is tight, the large
trees of all partitions share one budget, and the processes that have exceeded it leave the rest to the others.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.limits.memory_limits import MEGABYTE, MemoryLimits
from flowplane_engine.core.records.events import IncidentReason, Step
from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance

# Results that workers still deliver may take a stopped tree this far beyond its budget.
_TOLERANCE = 1.25
# One request can bring this much. Many smaller trees are ordinary load, which a shortage slows without incidents.
LARGE_BYTES = 4 * MEGABYTE
# On the smallest size, a whole budget leaves hardly anything before a shortage.
_SHARE_OF_SEVERAL = 0.75
# A process is to blame for tight memory only if its own large trees take this share of the budget.
_BLAMED_SHARE = 0.125
# Its model may still add this much to a tree after each command of a client, so that sound work goes on.
_SLACK_BYTES = MEGABYTE
_COPIES = "Look for large variables that are copied to each item or called process."
_RENEWAL = "Cancel it, or resolve this incident to allow as much again, if the node has room."
_MORE_ROOM = "Cancel them. Or resize the cluster or raise its limit for an instance, and then resolve this incident."


class StepHeld(Exception):
    """A step has changed nothing, and must be postponed."""


class Budgets:
    """A leader's limits.

    Attributes:
        just_stopped: the trees that the present run of steps has stopped.
    """

    def __init__(
        self, state: State, raise_incident: Callable[[ElementInstance, IncidentReason, str, Step, int], None]
    ) -> None:
        self.room = MemoryLimits()
        self.just_stopped: set[int] = set()
        # By the keys of trees: their own budgets, and their sizes at which the shared one is checked next.
        self._allowed_bytes: dict[int, int] = {}
        self._check_at: dict[int, int] = {}
        self._stopped_at_shared_budget: set[int] = set()
        self._state = state
        self._raise_incident = raise_incident
        self.read_limits()

    def read_limits(self) -> None:
        """Follow the state's controls."""
        self.limits = self.room.find_limits(self._state.controls)
        self.instance_bytes = self.limits.instance_megabytes * MEGABYTE

    def take_over(self, room: MemoryLimits) -> None:
        """Begin to lead. A large tree gets a new budget: an earlier release or a person may have allowed its size."""
        self.room = room
        self.read_limits()
        budget, state = self.instance_bytes, self._state
        large = (it for it in state.instances.values() if it.tree_size > budget // 2 and it.key not in state.stopped)
        self._allowed_bytes = {it.key: it.tree_size + budget for it in large}

    def begin_run(self, *, is_due: bool) -> int:
        """Begin a run of steps. Return the size beyond which a tree must ask `holds` before each step."""
        self.just_stopped.clear()
        if not (is_due and self.room.is_tight):
            self._check_at.clear()
        return _SLACK_BYTES if self.room.is_tight else self.instance_bytes

    def holds(self, instance: ElementInstance, growth: int = 0) -> bool:
        """Return whether an instance must wait. Stop its tree if that would be too large with these bytes."""
        root = instance.root
        size, allowed = root.tree_size + growth, max(self._allowed_bytes.get(root.key, 0), self.instance_bytes)
        if root.key in self._state.stopped:
            return (
                root.key in self.just_stopped or size > _TOLERANCE * allowed or self._exceeds_shared_budget(root, size)
            )
        if size > allowed:
            self.stop(instance, f"needs more than {allowed // MEGABYTE:,} MB of memory", _COPIES)
        elif self._exceeds_shared_budget(root, size):
            self._stopped_at_shared_budget.add(root.key)
            self.stop(
                instance, "cannot grow, because large instances of it nearly fill the memory", _COPIES, _MORE_ROOM
            )
        return root.key in self.just_stopped

    def _exceeds_shared_budget(self, root: ElementInstance, size: int) -> bool:
        if not self.room.is_tight or size <= _SLACK_BYTES:
            return False
        if size <= self._check_at.setdefault(root.key, root.tree_size + _SLACK_BYTES):
            return False
        states = self._state, *self.room.list_others()
        large = [it for state in states for it in state.instances.values() if it.tree_size > LARGE_BYTES]
        shared = self.instance_bytes * (1 if large == [root] else _SHARE_OF_SEVERAL)
        own = sum(it.tree_size for it in large if it.element.id == root.element.id)
        if sum(it.tree_size for it in large) > shared and own > _BLAMED_SHARE * self.instance_bytes:
            return True
        # Counting reads all instances.
        self._check_at[root.key] = size + LARGE_BYTES // 2
        return False

    def check_start(self, *process_ids: str) -> None:
        """Raise `CommandRejected` while memory is tight, if the stopped trees of each of these take much of it."""
        if not (self.room.is_tight and process_ids):
            return
        stopped = [state.instances[key] for state in (self._state, *self.room.list_others()) for key in state.stopped]
        size, process_id = min(
            (sum(it.tree_size for it in stopped if it.element.id == id_), id_) for id_ in process_ids
        )
        if size > _BLAMED_SHARE * self.instance_bytes:
            raise CommandRejected(
                RejectionCode.NO_ROOM,
                f"Memory is nearly full, and {size // MEGABYTE:,} MB are taken by instances of {process_id!r} that "
                "were stopped at a limit. Cancel those to start new ones.",
            )

    def require_growth(self, instance: ElementInstance, size: int) -> None:
        """Raise `StepHeld` unless a step may add this many bytes."""
        if self.holds(instance, size) or not self.room.allows(size):
            raise StepHeld

    def stop(self, instance: ElementInstance, excess: str, advice: str, remedy: str = _RENEWAL) -> None:
        """Stop the tree around an instance."""
        root, process_id = instance.root, instance.element.process.id
        place = f"{instance.element.id!r}{'' if process_id == root.element.id else f' of {process_id!r}'}"
        message = f"An instance of {root.element.id!r} {excess}.\nIt was stopped near {place}. {advice} {remedy}"
        self.just_stopped.add(root.key)
        self._raise_incident(root, IncidentReason.LIMIT, message, Step.CONTINUE, root.key)

    def renew(self, root: ElementInstance) -> None:
        """Give a tree another budget, because a person lets it continue."""
        if root.key in self._stopped_at_shared_budget:
            # It has not used up its own.
            self._stopped_at_shared_budget.remove(root.key)
            return
        before = self._allowed_bytes.get(root.key, self.instance_bytes)
        self._allowed_bytes[root.key] = max(before, root.tree_size) + self.instance_bytes

    def forget(self, root: ElementInstance) -> None:
        """Drop what is known of a tree that has ended."""
        self._allowed_bytes.pop(root.key, None)
        self._stopped_at_shared_budget.discard(root.key)
