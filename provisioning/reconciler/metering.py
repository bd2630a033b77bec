"""Read an engine's started instances during reconciliations that happen anyway.

A failed reading does not block the reconciliation. The engine keeps its counts, and billing shows the time as a gap
until a reading succeeds.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from itertools import islice

from billing.pricing.counts import Reading
from billing.pricing.periods import Period
from billing.services.usage.readings import record_reading
from common.errors import Permanent, Temporary
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.domain.cells import FIRST_CELL, cell_of, list_cells
from provisioning.domain.spec import ObservedCluster
from provisioning.models import Cluster
from provisioning.planner import Action, RemoveCluster, StopEngine, count_cells_with_data

logger = logging.getLogger(__package__)

# The time to the next reading, after one with new instances and after one without.
BUSY_INTERVAL = timedelta(minutes=5)
IDLE_INTERVAL = timedelta(hours=1)
# How many nodes of a cell are asked at most. With more, their timeouts together could outlast the lease.
MAX_NODES = 3


def read_if_due(inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Read an available engine if its interval has passed, or if it has just become available."""
    row = inputs.row
    now = inputs.now
    if row.drill_of_id is not None or not observed.available or observed.sleep.is_away:
        return
    # An engine that has just become available may run on restored data, which is a new timeline. Several nodes are
    # then asked, because not every node knows which counts that timeline has inherited from the backup.
    is_first = row.usage_due_at is None or not inputs.situation.health.serves
    # If the reading is due later than the longest interval allows, the database's clock has gone back.
    if not is_first and row.usage_due_at is not None and now < row.usage_due_at <= now + IDLE_INTERVAL:
        return
    node_count = MAX_NODES if is_first else 1
    readings = [reading for reading in _read(inputs, backend, observed, node_count) if not reading.is_partial]
    new_instances = _record(inputs, readings, is_before_stop=False)
    interval = IDLE_INTERVAL
    if new_instances or is_first:
        interval = BUSY_INTERVAL
    due_at = None
    if readings:
        due_at = min(now + interval, Period.at(now).until)
    if due_at != row.usage_due_at:
        Cluster.objects.filter(pk=row.pk).update(usage_due_at=due_at)


def read_before(
    action: Action, inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster
) -> None:
    """Read an engine that this action stops or removes, because its counts may never be served again."""
    running = {node.node_id for node in observed.nodes if node.running}
    is_last = isinstance(action, RemoveCluster) or (isinstance(action, StopEngine) and running <= set(action.node_ids))
    if is_last and inputs.row.drill_of_id is None and not observed.sleep.is_away:
        # Several nodes are asked, because a follower's counts may lag behind the leader's.
        _record(inputs, _read(inputs, backend, observed, MAX_NODES), is_before_stop=True)


def _read(
    inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster, node_count: int
) -> list[Reading]:
    """Return readings from this many nodes of each cell. They are partial unless every cell with data answers."""
    desired = inputs.desired
    if any(node.cells > desired.size.cells for node in observed.nodes):
        return []
    if desired.size.cells == 1:
        return list(islice(_ask_nodes(inputs, backend, observed, FIRST_CELL), node_count))
    needed = max(len(desired.cells_with_data), count_cells_with_data(desired, observed))
    by_cell = []
    is_partial = False
    for cell in list_cells(desired.size):
        if readings := list(islice(_ask_nodes(inputs, backend, observed, cell), node_count)):
            by_cell.append(readings)
        elif cell <= needed:
            is_partial = True
    timelines = {reading.timeline for readings in by_cell for reading in readings}
    return [_add_cells(by_cell, is_partial=is_partial)] if len(timelines) == 1 else []


def _add_cells(by_cell: list[list[Reading]], *, is_partial: bool) -> Reading:
    """Add up each cell's highest counts. What the cluster has inherited is known only if each cell knows its part."""
    counts: Counter[int] = Counter()
    inherited: Counter[int] = Counter()
    knows_inherited = True
    for readings in by_cell:
        highest: Counter[int] = Counter()
        for reading in readings:
            highest |= Counter(reading.counts)
        counts += highest
        part = next((reading.inherited for reading in readings if reading.inherited is not None), None)
        knows_inherited = knows_inherited and part is not None
        inherited.update(part or {})
    return Reading(by_cell[0][0].timeline, counts, inherited if knows_inherited else None, is_partial)


def _ask_nodes(
    inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster, cell: int
) -> Iterator[Reading]:
    """Yield the readings of a cell's nodes that respond, the healthy ones first."""
    own = (node for node in observed.nodes if cell_of(inputs.desired.size, node.node_id) == cell)
    nodes = sorted((node for node in own if node.responds), key=lambda node: not node.healthy)
    for node in nodes[:MAX_NODES]:
        try:
            usage = backend.read_usage(inputs.row.pk, node.node_id, cell)
        except (Temporary, Permanent) as error:
            logger.warning("reading the usage failed: %s", error.message, extra={"cluster_id": inputs.row.pk})
            return
        # A node that was replaced during the request may have answered for another timeline.
        if usage is not None and node.has_desired_data == (usage.timeline == inputs.desired.data.timeline):
            yield Reading(usage.timeline, usage.started, usage.inherited)


def _record(inputs: read.ReconcileInput, readings: list[Reading], *, is_before_stop: bool) -> int:
    """Record the readings, and return the number of new instances.

    The readings that know which counts their timeline has inherited are recorded first.
    """
    return sum(
        record_reading(resource_id=inputs.row.pk, reading=reading, read_at=inputs.now, is_before_stop=is_before_stop)
        for reading in sorted(readings, key=lambda reading: reading.inherited is None)
    )
