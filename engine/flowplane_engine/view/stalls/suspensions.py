"""Reports suspended instances and paused job types, so that nobody forgets them."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.suspensions import SUSPENDED, is_suspended
from flowplane_engine.view.stalls.stall import CountWords, Reason, Stall, Tokens, count_of, find_place

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable, Iterator

_TOP_LEVEL: Final = """(SELECT key, instance, since, process_id FROM suspensions CROSS JOIN instances ON key = instance
    WHERE +state = 'active' AND +caller IS NULL)"""
_IS_READY: Final = "kind = 'job' AND name = ? AND state = 'ready'"


def explain_suspensions(database: sqlite3.Connection, stalls: list[Stall]) -> list[Stall]:
    """Take the suspended instances out of other stalls, except for incidents, and add one stall for each process."""
    if not database.execute(SUSPENDED).fetchone():
        return stalls
    return [*filter(None, (_skip_suspended(database, stall) for stall in stalls)), *_find_suspensions(database)]


def _skip_suspended(database: sqlite3.Connection, stall: Stall) -> Stall | None:
    if stall.reason is Reason.INCIDENT or (tokens := stall.tokens) is None:
        return stall
    tokens = tokens._replace(condition=f"{tokens.condition} AND NOT {is_suspended('instance')}")
    count, since = tokens.summarize(database)
    if not count:
        return None
    explanation = stall.explanation.replace(stall.count_words.write(stall.count), stall.count_words.write(count), 1)
    return replace(stall, tokens=tokens, count=count, since=since, explanation=explanation)


def _find_suspensions(database: sqlite3.Connection) -> Iterator[Stall]:
    query = f"SELECT process_id, count(*), min(since) FROM {_TOP_LEVEL} GROUP BY 1"
    for process_id, count, since in database.execute(query).fetchall():
        yield Stall(
            Reason.SUSPENDED,
            "Instances are suspended",
            f"Nothing moves in {count_of(count, 'instance')}. Messages and signals are kept up to a limit.",
            "Resume them when they should continue. Timers that are overdue by then will fire, unless you move them.",
            count,
            since,
            place=find_place(database, process_id, process_id),
            tokens=Tokens(_TOP_LEVEL, "key", "since", "+process_id = ?", (process_id,)),
            count_words=CountWords.of("instance"),
        )


def find_paused_types(database: sqlite3.Connection, job_types: Iterable[str]) -> Iterator[Stall]:
    """Yield a stall for each of these job types that has ready jobs."""
    for job_type in job_types:
        tokens = Tokens("waits", "owner", "since", _IS_READY, (job_type,))
        count, since = tokens.summarize(database)
        if count:
            yield Stall(
                Reason.SUSPENDED,
                f"The job type “{job_type}” is paused",
                f"Workers get nothing of this type, with {count_of(count, 'job')} ready.",
                "Resume the job type when its workers should continue.",
                count,
                since,
                job_type,
                tokens=tokens,
                count_words=CountWords.of("job"),
            )
