"""The people who complete one user task."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from flowplane_engine.core.tables.instances import Job

from tools.bench.engine_inside.stall_cases.durations import Durations
from tools.bench.engine_inside.stall_cases.faults import Fault
from tools.bench.engine_inside.stall_cases.simulation import Simulation
from tools.bench.engine_inside.stall_cases.times import Office


@dataclass
class Team:
    """Its durations are working time in the office. Without an office it works around the clock."""

    simulation: Simulation
    durations: Durations
    office: Office | None
    fault: Fault | None = None

    def notice(self, task: Job) -> None:
        """Plan the completion of a new task."""
        simulation, work_ms = self.simulation, self.durations.draw()
        if not (self.fault and self.fault.hits(task.owner, simulation.time, simulation.rng)):
            done_at = self.office.add_work(simulation.time, work_ms) if self.office else simulation.time + work_ms
            simulation.at(done_at, partial(self._complete, task.key))

    def _complete(self, key: int) -> None:
        if key in self.simulation.engine.state.waits:
            self.simulation.engine.complete_user_task(key)
