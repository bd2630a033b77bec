"""Another system that sends messages of one name."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from flowplane_engine.core.tables.instances import MessageSubscription

from tools.bench.engine_inside.stall_cases.durations import Durations
from tools.bench.engine_inside.stall_cases.faults import Fault
from tools.bench.engine_inside.stall_cases.simulation import Simulation
from tools.bench.engine_inside.stall_cases.times import MINUTE, Office


@dataclass
class Partner:
    """It answers each subscription, apart from a `silent_share`.

    A victim of the `fault` gets no answer, or one with the `wrong_name` or the `wrong_key`, which is a format string.
    """

    simulation: Simulation
    name: str
    durations: Durations
    ttl_ms: int = 0
    office: Office | None = None
    duplicate_share: float = 0.0
    silent_share: float = 0.0
    fault: Fault | None = None
    wrong_name: str = ""
    wrong_key: str = ""

    def notice(self, subscription: MessageSubscription) -> None:
        """Plan the answer to a new subscription."""
        simulation, key = self.simulation, subscription.correlation_key
        if not self.fault or not self.fault.hits(subscription.owner, simulation.time, simulation.rng):
            if simulation.rng.random() >= self.silent_share:
                self.send(self.name, key)
        elif self.wrong_name or self.wrong_key:
            self.send(self.wrong_name or self.name, (self.wrong_key or "{}").format(key))

    def send(self, name: str, key: str, variables: bytes = b"{}") -> None:
        """Publish a message after the usual delay, and maybe again."""
        simulation, delay_ms = self.simulation, self.durations.draw()
        time = self.office.add_work(simulation.time, delay_ms) if self.office else simulation.time + delay_ms
        publish = partial(simulation.engine.publish_message, name, key, variables, self.ttl_ms)
        simulation.at(time, publish)
        while simulation.rng.random() < self.duplicate_share:
            time += simulation.rng.randint(20, MINUTE)
            simulation.at(time, publish)
