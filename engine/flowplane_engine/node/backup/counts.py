"""Counts what is running, so that people can choose a time to restore without opening any workflow data."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.state.listings import count_instances, count_waits
from flowplane_engine.core.tables.instances import Incident, Job, MessageSubscription, Timer
from flowplane_engine.node.backup.contents import Counts

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.state.state import State


def count_running(states: Sequence[State], at: int) -> Counts:
    """Count over all partitions."""
    waits = count_waits(states)
    return Counts(
        at=at,
        instances=sum(map(count_instances, states)),
        jobs=waits[Job.__name__],
        timers=waits[Timer.__name__],
        subscriptions=waits[MessageSubscription.__name__],
        incidents=waits[Incident.__name__],
        processes=len(states[0].processes),
    )
