"""What the core may ask the node that runs it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from flowplane_engine.core.state.formats import LATEST_FORMAT

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.state.state import State


class Host(Protocol):
    """The node of a partition's leader. Only the leader's decisions depend on its answers, so nodes need not agree."""

    @property
    def has_real_clock(self) -> bool:
        """Whether an overdue timer shows an outage. A test makes timers overdue by moving the clock."""

    def list_states(self, without: int = 0) -> Sequence[State]:
        """Return this node's replicas of its cell's partitions, except the partition `without`."""

    def find_common_format(self) -> int:
        """Return the highest data format that all running nodes read."""


@dataclass(slots=True)
class StaticHost:
    """The host of an engine that runs without a node, as in a preview."""

    other_states: Sequence[State] = ()
    common_format: int = LATEST_FORMAT
    has_real_clock: bool = False

    def list_states(self, without: int = 0) -> Sequence[State]:
        """Return the other partitions' states, which never include that of the engine which asks."""
        return self.other_states

    def find_common_format(self) -> int:
        """Return the given format."""
        return self.common_format
