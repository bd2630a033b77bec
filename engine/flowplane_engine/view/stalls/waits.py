"""Finds tokens that wait far longer than their element's own past explains."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import MINUTE, describe_duration
from flowplane_engine.view.history.jobs import JOIN_LISTENER
from flowplane_engine.view.history.tables.gaps import list_gaps, overlaps
from flowplane_engine.view.stalls.baselines import MIN_WAIT_MS, may_have_moved, name_oldest
from flowplane_engine.view.stalls.error_messages import strip_frames
from flowplane_engine.view.stalls.shared_rows import SharedRows
from flowplane_engine.view.stalls.stall import CountWords, Reason, Stall, Tokens, count_of, find_place

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.view.stalls.baselines import Baseline, Baselines
    from flowplane_engine.view.stalls.stall import Place

_CANDIDATES: Final = """
SELECT process_id, element_id, max(role) FROM steps s WHERE role IN ('job', 'user_task', 'event')
    AND EXISTS (SELECT 1 FROM elements WHERE step = s.id AND ended_at IS NULL AND waiting_since < ?) GROUP BY 1, 2"""
_IS_LATE: Final = """
step IN (SELECT id FROM steps WHERE id IN {steps} AND role != 'container') AND ended_at IS NULL AND waiting_since < ?"""
_ADVICE: Final = {
    "job": "Look at the logs of the workers: one hangs, fails again and again, or does not get to these jobs.",
    "user_task": "Ask the people whom the task is assigned to, or assign it to others.",
    "event": "Check that the sender still publishes, with the right name and correlation key.",
}


def find_long_waits(shared: SharedRows, now: int, baselines: Baselines, explained: list[Stall]) -> Iterator[Stall]:
    """Yield a stall for each such element, unless another stall there gives the reason."""
    database = shared.database
    known = {stall.place for stall in explained}
    for process_id, element_id, role in database.execute(_CANDIDATES, (now - MIN_WAIT_MS,)).fetchall():
        place = find_place(database, process_id, element_id)
        if place in known or (baseline := baselines.find(place, now)) is None:
            continue
        stands_still = role == "job" and _stands_still(shared, now, place, baseline)
        cutoff = baseline.find_cutoff(now, baseline.standstill_limit if stands_still else baseline.limit)
        tokens = Tokens("elements", "key", "waiting_since", _IS_LATE.format(steps=place.step_list), (cutoff,))
        count, since = tokens.summarize(database)
        if count:
            summary, explanation, count_words = _explain(
                baseline, count, now - since, now - baseline.last_ended_at if stands_still else 0
            )
            advice = _advise(database, tokens) or _ADVICE[role]
            next_attempt_at = _find_next_attempt(database, tokens) if role == "job" else 0
            if next_attempt_at:
                advice = f"Failed jobs wait for their next attempt. If the cause is gone, retry them now. {advice}"
            yield Stall(
                Reason.LONG_WAIT,
                summary,
                explanation,
                advice,
                count,
                since,
                "",
                place,
                tokens,
                threshold_ms=now - cutoff,
                count_words=count_words,
                next_attempt_at=next_attempt_at,
            )


def _find_next_attempt(database: sqlite3.Connection, tokens: Tokens) -> int:
    query = f"SELECT min(+due) FROM waits WHERE owner IN ({tokens.select('key')}) AND +state = 'retrying'"
    return int(database.execute(query, tokens.values).fetchone()[0] or 0)


def _advise(database: sqlite3.Connection, tokens: Tokens) -> str:
    """Return the advice that follows from what the oldest token waits for, or ""."""
    oldest = tokens.select("key, step, failure, min(waiting_since)")
    key, step, failure, _ = database.execute(oldest, tokens.values).fetchone()
    query = f"SELECT w.name FROM waits w {JOIN_LISTENER} WHERE w.owner = ? AND l.key"
    if listener := database.execute(query, (key,)).fetchone():
        return f"The oldest waits for the listener “{listener[0][:100]}”. Look at the logs of its workers."
    match database.execute("SELECT kind, name FROM waits WHERE owner = ? AND +step = ?", (key, step)).fetchone():
        case ("job", _) if failure:
            return f"Fix what makes the worker fail. The oldest job last failed with: {strip_frames(failure)[:200]}"
        case ("signal", name):
            return f"Check that the signal “{name}” is still broadcast. It reaches only instances that already wait."
        case ("condition", _):
            return "Check what should set the variables that the event's condition reads."
    return ""


def _stands_still(shared: SharedRows, now: int, place: Place, baseline: Baseline) -> bool:
    """Return whether a queue of jobs has stopped moving. Jobs that workers hold may take as long as any before."""
    database = shared.database
    # Jobs that began or ended in a gap leave no trace in the baseline.
    if overlaps(list_gaps(database, "history"), baseline.last_ended_at, now):
        return False
    cutoff = baseline.find_cutoff(now, baseline.standstill_limit)
    # The baseline may be a minute old.
    if may_have_moved(shared, place, cutoff - MINUTE):
        return False
    queued = f"SELECT 1 FROM waits WHERE kind = 'job' AND state = 'ready' AND step IN {place.step_list} AND since < ?"
    return baseline.last_ended_at < cutoff and bool(database.execute(queued, (cutoff,)).fetchone())


def _explain(baseline: Baseline, count: int, waited_ms: int, standstill_ms: int) -> tuple[str, str, CountWords]:
    if standstill_ms and waited_ms <= baseline.limit:
        summary = f"No job completed for {describe_duration(standstill_ms)}"
        waited = describe_duration(waited_ms)
        explanation = f"The queue of {count_of(count, 'job')} has stopped moving. The oldest has waited {waited}."
        return summary, explanation, CountWords.of("job")
    return *baseline.explain(count, "token", waited_ms), name_oldest("token")
