"""What a partition's commands and writes have cost, for `node.monitoring.load_meter`."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.durations import Durations

if TYPE_CHECKING:
    pass

# A plain command takes a twentieth of this.
_COSTLY_SECONDS: Final = 0.002


class Costs:
    """Sums since the node started, except for `by_process`, which the meter empties.

    Attributes:
        syncs: how long the log took to confirm each batch, without the time that the node spent on other work.
        costly_seconds: the CPU time of the long commands that ran a process.
        by_process: the CPU time of commands, by process id.
    """

    def __init__(self) -> None:
        self.syncs = Durations()
        self.costly_seconds = 0.0
        self.by_process: dict[str, float] = defaultdict(float)

    def add_command(self, seconds: float, process_id: str) -> None:
        """Count the CPU time of a command that has run steps of a process."""
        self.by_process[process_id] += seconds
        if seconds >= _COSTLY_SECONDS:
            self.costly_seconds += seconds
