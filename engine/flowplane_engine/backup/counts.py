"""Counts what is running, so that people can choose a time to restore without opening any workflow data."""

from __future__ import annotations

from collections import Counter
from operator import attrgetter, countOf
from typing import TYPE_CHECKING

from flowplane_engine.backup.contents import Counts
from flowplane_engine.core.instances import Incident, Job, MessageSubscription, Timer

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.state import State


def count_running(states: Sequence[State], at: int) -> Counts:
    """Count over all partitions. The loops run in C, because no command is served meanwhile."""
    waits: Counter[type] = Counter()
    instances = 0
    for state in states:
        waits.update(map(type, state.waits.values()))
        # Each process version has a root of its own, for its start events.
        instances += countOf(map(attrgetter("parent"), state.instances.values()), None) - len(state.processes)
    return Counts(
        at=at,
        instances=instances,
        jobs=waits[Job],
        timers=waits[Timer],
        subscriptions=waits[MessageSubscription],
        incidents=waits[Incident],
        processes=len(states[0].processes),
    )
