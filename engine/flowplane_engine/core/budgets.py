"""Stops an instance tree that has used up a budget, so that one model cannot take the cluster.

The tree's root gets one incident. Its jobs, timers and remaining steps then wait until that is resolved. This
module has the budget of bytes, and `core.chains` that of steps.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.events import IncidentReason, Step
from flowplane_engine.core.room import MEGABYTE, Room

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.instances import ElementInstance
    from flowplane_engine.core.state import State

# Results that workers still deliver may take a stopped tree this far beyond its budget.
_TOLERANCE = 1.25


class StepHeld(Exception):
    """A step has changed nothing, and must be postponed."""


class Budgets:
    """A leader's limits.

    Attributes:
        allowed_bytes: for the trees that may exceed `instance_bytes`, by their keys.
        just_stopped: the trees that the present run of steps has stopped.
    """

    def __init__(
        self, state: State, raise_incident: Callable[[ElementInstance, IncidentReason, str, Step, int], None]
    ) -> None:
        self.room = Room()
        self.allowed_bytes: dict[int, int] = {}
        self.just_stopped: set[int] = set()
        self._state = state
        self._raise_incident = raise_incident
        self.read_limits()

    def read_limits(self) -> None:
        """Follow the state's controls."""
        self.limits = self.room.find_limits(self._state.controls)
        self.instance_bytes = self.limits.instance_megabytes * MEGABYTE

    def take_over(self, room: Room) -> None:
        """Begin to lead. A large tree gets a new budget: an earlier release or a person may have allowed its size."""
        self.room = room
        self.read_limits()
        budget, state = self.instance_bytes, self._state
        large = (it for it in state.instances.values() if it.tree_size > budget // 2 and it.key not in state.stopped)
        self.allowed_bytes = {it.key: it.tree_size + budget for it in large}

    def holds(self, instance: ElementInstance, growth: int = 0) -> bool:
        """Return whether an instance must wait. Stop its tree if that would be too large with these bytes."""
        root = instance.root
        allowed = max(self.allowed_bytes.get(root.key, 0), self.instance_bytes)
        if root.tree_size + growth > allowed and root.key not in self._state.stopped:
            advice = "Look for large variables that are copied to each item or called process."
            self.stop(instance, f"needs more than {allowed // MEGABYTE:,} MB of memory", advice)
        return root.key in self.just_stopped or root.tree_size + growth > _TOLERANCE * allowed

    def require_growth(self, instance: ElementInstance, size: int) -> None:
        """Raise `StepHeld` unless a step may add this many bytes."""
        if self.holds(instance, size) or not self.room.allows(size):
            raise StepHeld

    def stop(self, instance: ElementInstance, excess: str, advice: str) -> None:
        """Stop the tree around an instance."""
        root, process_id = instance.root, instance.element.process.id
        place = f"{instance.element.id!r}{'' if process_id == root.element.id else f' of {process_id!r}'}"
        message = (
            f"An instance of {root.element.id!r} {excess}.\nIt was stopped near {place}. {advice} "
            "Cancel it, or resolve this incident to allow as much again."
        )
        self.just_stopped.add(root.key)
        self._raise_incident(root, IncidentReason.LIMIT, message, Step.CONTINUE, root.key)

    def renew(self, root: ElementInstance) -> None:
        """Give a tree another budget, because a person lets it continue."""
        before = self.allowed_bytes.get(root.key, self.instance_bytes)
        self.allowed_bytes[root.key] = max(before, root.tree_size) + self.instance_bytes
