"""Finds jobs that nobody takes, and tells that from workers that come and go."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE, USER_TASK_TYPE
from flowplane_engine.languages.bpmn.reading.ignored import BUILT_IN_CONNECTORS, needs_connector_worker
from flowplane_engine.support.times import HOUR, MINUTE, describe_duration
from flowplane_engine.view.history.aggregates import PRESENCE_MS
from flowplane_engine.view.history.tables.gaps import Gap, find_known_since, list_gaps, overlaps
from flowplane_engine.view.stalls.baselines import MIN_WAIT_MS, find_limit, has_paused
from flowplane_engine.view.stalls.calendar import Calendar
from flowplane_engine.view.stalls.near_misses import find_similar_name
from flowplane_engine.view.stalls.shared_rows import SharedRows, share_query
from flowplane_engine.view.stalls.stall import CountWords, Reason, Stall, Tokens, count_of, find_place

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterator

    from flowplane_engine.view.stalls.baselines import Baselines

# A new process is often deployed before its workers.
_FIRST_WORKER_MS: Final = 15 * MINUTE
# A daily worker has returned by then, even after a change to winter time.
_SECOND_VISIT_MS: Final = 26 * HOUR
_MAX_PERIODS: Final = 2000
_READY: Final = f"""
SELECT w.name, s.process_id, s.element_id, min(w.since) FROM (
    SELECT name, step, min(since) AS since FROM waits WHERE kind = 'job' AND +state = 'ready' GROUP BY name, state, step
) w CROSS JOIN steps s ON s.id = w.step
WHERE s.role = 'job' OR w.name NOT IN ('{USER_TASK_TYPE}', '{NATIVE_USER_TASK_TYPE}') GROUP BY 1, 2, 3"""
_IDLE_TYPES: Final = """
SELECT DISTINCT job_type FROM workers WHERE seen_at >= ?
    AND NOT EXISTS (SELECT 1 FROM waits WHERE kind = 'job' AND name = job_type) LIMIT 500"""
_IS_READY: Final = "kind = 'job' AND name = ? AND state = 'ready' AND step IN {steps}"
_IS_BUSY: Final = "SELECT 1 FROM waits WHERE kind = 'job' AND name = ? AND state = 'activated' AND due > ? LIMIT 1"
_READY_ELSEWHERE: Final = share_query("ready_jobs", _READY)
_BUSY_ELSEWHERE: Final = share_query("busy_worker", _IS_BUSY)
_JOBS_ELSEWHERE: Final = share_query("job_types", "SELECT DISTINCT name FROM waits WHERE kind = 'job' LIMIT 2000")


def find_missing_workers(
    shared: SharedRows, now: int, baselines: Baselines, runs_connector: Callable[[str], bool]
) -> Iterator[Stall]:
    """Yield a stall for each element whose jobs are ready while their type has had no worker for unusually long."""
    database = shared.database
    gaps = list_gaps(database, "history")
    for job_type, process_id, element_id, since in _list_ready(shared):
        is_off = job_type in BUILT_IN_CONNECTORS and not runs_connector(job_type)
        is_new = now - since < MIN_WAIT_MS
        is_connector = is_off or needs_connector_worker(job_type)
        if (is_new and not is_connector) or database.execute(_IS_BUSY, (job_type, now)).fetchone():
            continue
        query = f"SELECT since, until FROM presence WHERE job_type = ? ORDER BY since DESC LIMIT {_MAX_PERIODS}"
        periods = database.execute(query, (job_type,)).fetchall()[::-1]
        if periods:
            # The worker may have stayed until the end of a gap.
            periods[-1] = periods[-1][0], max(periods[-1][1], find_known_since(gaps))
        if periods and (is_new or periods[-1][1] >= now - PRESENCE_MS):
            continue
        if shared.read_others(_BUSY_ELSEWHERE, job_type, times=(now,)) or shared.is_pending(_BUSY_ELSEWHERE, job_type):
            continue
        place = find_place(database, process_id, element_id)
        baseline = baselines.find(place, now)
        is_job_late = baseline is not None and since < baseline.find_cutoff(now, baseline.limit)
        # Nobody is about to start a worker for what they expect the platform to do.
        is_first_overdue = is_connector or now - since > _FIRST_WORKER_MS
        if is_job_late or (_is_absence_unusual(periods, now, gaps) if periods else is_first_overdue):
            tokens = Tokens("waits", "owner", "since", _IS_READY.format(steps=place.step_list), (job_type,))
            count, own_since = tokens.summarize(database)
            if periods:
                last = f"for {describe_duration(now - periods[-1][1])}"
            elif gaps:
                last = "lately"
            else:
                last = "yet"
            explanation = f"No worker has asked for this job type {last}, with {count_of(count, 'job')} ready."
            advice = "Start the worker, and check its job type, its endpoint and its credential."
            idle = [] if periods else _list_idle_types(shared, now)
            if is_off:
                explanation += " The cluster's own connector for it is switched off."
                advice = "Switch it on at the page Connectors, or start your own worker for this type."
            elif is_connector:
                explanation += " The job type belongs to a connector that is not built in."
                advice = "This connector needs a worker: start a connector runtime, or your own worker for its type."
            elif similar := find_similar_name(job_type, idle):
                explanation += f" A connected worker asks for the similar type “{similar[:100]}”."
                advice = "If that worker is meant, use the same job type in it and in the model. Otherwise start one."
            summary = f"No worker for “{job_type}”"
            yield Stall(
                Reason.NO_WORKER,
                summary,
                explanation,
                advice,
                count,
                own_since,
                job_type,
                place,
                tokens,
                count_words=CountWords.of("job"),
            )


def _list_ready(shared: SharedRows) -> list[tuple[str, str, str, int]]:
    """Return the type, process and element of this cell's ready jobs, with the time of the oldest one in any cell."""
    oldest = {row[:3]: row[3] for row in shared.database.execute(_READY)}
    for row in shared.read_others(_READY_ELSEWHERE) if oldest else ():
        if row[:3] in oldest:
            oldest[row[:3]] = min(oldest[row[:3]], row[3])
    return [(*place, since) for place, since in oldest.items()]


def _list_idle_types(shared: SharedRows, now: int) -> list[str]:
    """Return the job types that have a connected worker, but no job."""
    in_use = set(shared.read_others(_JOBS_ELSEWHERE))
    return [row[0] for row in shared.database.execute(_IDLE_TYPES, (now - PRESENCE_MS,)) if row not in in_use]


def has_worker(database: sqlite3.Connection, job_type: str, now: int, runs_connector: Callable[[str], bool]) -> bool:
    """Return whether a worker has asked for a job type within the last minute, or is busy with one of its jobs."""
    if runs_connector(job_type):
        return True
    query = "SELECT 1 FROM presence WHERE job_type = ? AND until >= ?"
    if database.execute(query, (job_type, now - PRESENCE_MS)).fetchone():
        return True
    return bool(database.execute(_IS_BUSY, (job_type, now)).fetchone())


def _is_absence_unusual(periods: list[tuple[int, int]], now: int, gaps: list[Gap]) -> bool:
    gone_at = periods[-1][1]
    absences = [(earlier[1], later[0]) for earlier, later in pairwise(periods)]
    absences = [absence for absence in absences if not overlaps(gaps, *absence)]
    if now - gone_at < MIN_WAIT_MS:
        return False
    if not absences:
        # After a short visit, it may be a worker that comes by a schedule.
        is_overdue = gone_at - periods[0][0] > now - gone_at or now - gone_at > _SECOND_VISIT_MS
        return now - gone_at > MIN_WAIT_MS * 2 and is_overdue
    calendar = Calendar.learn(
        (time for since, until in periods for time in (*range(since, until, HOUR), until)), now, gaps
    )
    if calendar is not None and has_paused(calendar, absences):
        limit = find_limit(calendar.measure(*absence) for absence in absences)
        return calendar.measure(gone_at, now) > max(limit, min(HOUR, calendar.working_day))
    return now - gone_at > find_limit(until - since for since, until in absences)
