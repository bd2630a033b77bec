"""Tells before a retry which of its jobs no worker would take."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.reading.activities import TASK_TYPES
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.actions.repairs.called_incidents import follow_calls
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.stalls.workers import has_worker

if TYPE_CHECKING:
    from flowplane_engine.view.actions.repairs.actions import Retry
    from flowplane_engine.view.actions.repairs.schemas import MissingWorker
    from flowplane_engine.view.queries.request import ViewRequest

_MAX_TYPES: Final = 20
_BLOCKED_JOBS: Final = """
SELECT n.key, w.name FROM json_each(?) chosen
CROSS JOIN incidents n ON n.instance = chosen.value AND +n.ended_at IS NULL
CROSS JOIN waits w ON w.owner = n.owner AND +w.kind = 'job' AND +w.state = 'blocked'
WHERE ? IN ('', (SELECT element_id FROM steps WHERE id = n.step))"""


def count_unserved_jobs(request: ViewRequest, action: Retry, instances: list[int]) -> dict[str, int]:
    """Count the jobs that would be retried and have no worker, by their types."""
    database = request.database
    # A dry run also counts a selection whose called instances are too many for one retry.
    with suppress(Refused):
        action, instances = follow_calls(database, action, instances)
    rows = database.execute(_BLOCKED_JOBS, (to_json(instances), action.element))
    counts = Counter(name for incident, name in rows if action.includes(incident) and name not in TASK_TYPES)
    return {
        job_type: count
        for job_type, count in counts.items()
        if not has_worker(database, job_type, request.now, request.view.stalls.runs_connector)
    }


def list_missing_workers(counts_of_cells: list[dict[str, int]]) -> list[MissingWorker]:
    """Return the job types without a worker, the most frequent first."""
    counts = sum(map(Counter, counts_of_cells), Counter[str]())
    return [{"job_type": job_type, "job_count": count} for job_type, count in counts.most_common(_MAX_TYPES)]
