"""Finds tokens that wait far longer than their element's own past explains."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.stalls.pace import MIN_WAIT_MS
from flowplane_engine.view.stalls.stall import Reason, Stall, Tokens, count_of, find_place
from flowplane_engine.view.times import describe_duration

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.view.stalls.pace import Paces

_CANDIDATES: Final = """
SELECT process_id, element_id, max(role) FROM steps s WHERE role IN ('job', 'user_task', 'event')
    AND EXISTS (SELECT 1 FROM elements WHERE step = s.id AND ended_at IS NULL AND waiting_since < ?) GROUP BY 1, 2"""
_TOKENS: Final = """
SELECT key AS token, instance, waiting_since AS since FROM elements
WHERE step IN (SELECT id FROM steps WHERE id IN {steps} AND role != 'container') AND ended_at IS NULL
    AND waiting_since < ?"""
_ADVICE: Final = {
    "job": "Look at the logs of the workers: one hangs, fails again and again, or does not get to these jobs.",
    "user_task": "Ask the people whom the task is assigned to, or assign it to others.",
    "event": "Check that the sender still publishes, with the right name and correlation key.",
}


def find_long_waits(database: sqlite3.Connection, now: int, paces: Paces, explained: list[Stall]) -> Iterator[Stall]:
    """Yield a stall for each such element, unless another stall there gives the reason."""
    known = {stall.place for stall in explained}
    for process_id, element_id, role in database.execute(_CANDIDATES, (now - MIN_WAIT_MS,)).fetchall():
        place = find_place(database, process_id, element_id)
        if place in known or (pace := paces.find(place, now)) is None:
            continue
        tokens = Tokens(_TOKENS.format(steps=place.step_list), (pace.find_cutoff(now),))
        count, since = tokens.summarize(database)
        if count:
            waited = describe_duration(now - since)
            explanation = (
                f"The oldest of {count_of(count, 'token')} has waited {waited}. The last {pace.count:,} typically "
                f"took {describe_duration(pace.typical)}, and none more than {describe_duration(pace.longest)}."
            )
            explanation += " Nights and days off are not counted." if pace.calendar else ""
            summary = f"Waiting {waited}, usually {describe_duration(pace.typical)}"
            yield Stall(Reason.LONG_WAIT, summary, explanation, _ADVICE[role], count, since, "", place, tokens)
