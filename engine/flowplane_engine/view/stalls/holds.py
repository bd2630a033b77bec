"""Reports paused processes. What waits in one, or in an instance stopped at its budget, has no other cause."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.stalls.baselines import may_have_moved
from flowplane_engine.view.stalls.shared_rows import SharedRows
from flowplane_engine.view.stalls.stall import CountWords, Reason, Stall, Tokens, count_of, find_place
from flowplane_engine.view.stalls.suspensions import explain_suspensions, find_paused_types

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.protocol.messages import Progress

_MOVING_MS: Final = 15 * MINUTE
_RUNS: Final = """
SELECT 1 FROM ({}) LEFT JOIN instances i ON i.key = instance LEFT JOIN instances top ON top.key = i.root
WHERE coalesce(i.root, i.key, 0) NOT IN (SELECT value FROM json_each(?))
    AND coalesce(top.process_id, '') NOT IN (SELECT value FROM json_each(?))"""
_HAS_LIMITED: Final = """
SELECT 1 FROM waits WHERE kind = 'job' AND name IN (SELECT value FROM json_each(?))
    AND state = 'ready' AND step IN {}"""
_IS_NOT_LIMITED: Final = """ AND NOT EXISTS (SELECT 1 FROM waits w WHERE w.owner = elements.key
    AND +w.kind = 'job' AND +w.state = 'ready' AND +w.name IN (SELECT value FROM json_each(?)))"""
_WITH_ROOT: Final = (
    "SELECT key, process_id FROM instances WHERE key IN (?1, (SELECT root FROM instances WHERE key = ?1))"
)


def is_held(database: sqlite3.Connection, progress: Progress, instance_key: int) -> bool:
    """Return whether an instance stands still, because of a pause or a budget."""
    rows = database.execute(_WITH_ROOT, (instance_key,)) if progress.paused or progress.stopped else ()
    return any(key in progress.stopped or process_id in progress.paused for key, process_id in rows)


class Holds:
    """Remembers since when the node has reported each pause."""

    def __init__(self, shared: SharedRows) -> None:
        self._shared = shared
        self._since: dict[str, int] = {}

    def explain(self, stalls: list[Stall], progress: Progress) -> list[Stall]:
        """Return the stalls without those that only follow from a hold, and with one for each paused process."""
        self._since = {process_id: self._since.get(process_id, progress.now) for process_id in progress.paused}
        if progress.at_limit:
            stalls = list(filter(None, (self._skip_limited(stall, progress) for stall in stalls)))
        stalls = explain_suspensions(self._shared.database, [it for it in stalls if not self._follows(it, progress)])
        return [*stalls, *find_paused_types(self._shared.database, progress.paused_types), *self._find_pauses()]

    def _skip_limited(self, stall: Stall, progress: Progress) -> Stall | None:
        """Jobs that wait for a limit are no problem. Those that a worker keeps for too long still are."""
        if stall.reason is Reason.NO_WORKER and stall.subject in progress.at_limit:
            return None
        held = stall.tokens
        if stall.reason is not Reason.LONG_WAIT or held is None or held.table != "elements" or stall.place is None:
            return stall
        steps = stall.place.step_list
        types = json.dumps(progress.at_limit)
        if not self._shared.database.execute(_HAS_LIMITED.format(steps), (types,)).fetchone():
            return stall
        condition = held.condition + _IS_NOT_LIMITED
        held = held._replace(condition=condition, values=(*held.values, types))
        count, since = held.summarize(self._shared.database)
        # A job that a worker has just got looks late too, because of its time in the queue.
        if not count or may_have_moved(self._shared, stall.place, progress.now - _MOVING_MS):
            return None
        explanation = f"Workers have not finished {count_of(count, 'job')} here. Further jobs wait for the job limit."
        return replace(
            stall, tokens=held, count=count, since=since, explanation=explanation, count_words=CountWords.of("job")
        )

    def _follows(self, stall: Stall, progress: Progress) -> bool:
        if stall.reason is Reason.INCIDENT or stall.place is None or (held := stall.tokens) is None:
            return False
        if stall.place.process_id in progress.paused:
            return True
        holds = list(progress.stopped), progress.paused
        query = _RUNS.format(held.select("instance"))
        values = (*held.values, *map(json.dumps, holds))
        return any(holds) and not self._shared.database.execute(query, values).fetchone()

    def _find_pauses(self) -> Iterator[Stall]:
        database = self._shared.database
        for process_id, since in self._since.items():
            # The view may not have read its deployment yet.
            if database.execute("SELECT 1 FROM definitions WHERE process_id = ?", (process_id,)).fetchone():
                place = find_place(database, process_id, process_id)
                tokens = Tokens("elements", "key", "started_at", f"step IN {place.step_list} AND ended_at IS NULL", ())
                texts = (
                    "The process is paused",
                    "Its jobs, timers and loops wait.",
                    "Resume the process when its instances should continue.",
                )
                yield Stall(Reason.PAUSED_PROCESS, *texts, tokens.summarize(database)[0], since, "", place, tokens)
