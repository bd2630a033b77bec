"""Finds the timers and backlogs that wait for a partition which does not answer (`core.waits.turns`)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import SECOND, describe_duration
from flowplane_engine.view.stalls.stall import CountWords, Place, Reason, Stall, Tokens, count_of, find_place

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

# Every competing timer is held for a moment, and a change of leader takes some seconds.
NOTICED_AFTER_MS: Final = 10 * SECOND
IS_HELD_TIMER: Final = "kind = 'timer' AND due < ? AND +state = 'held'"
IS_HELD_BACKLOG: Final = """key IN (SELECT key FROM waits INDEXED BY held_backlogs
    WHERE kind = 'message' AND state = 'held' AND since < ?)"""
# A boundary event's wait holds the token at its activity.
OWNER_STEP: Final = "coalesce((SELECT step FROM elements WHERE key = waits.owner), waits.step)"
_BRING_BACK: Final = "Bring the missing nodes back, and the instances continue by themselves."
_TIMER_ADVICE: Final = (
    f"{_BRING_BACK} If they cannot wait, release the timers. "
    "A message that was published in time then loses against its deadline."
)
_BACKLOG_ADVICE: Final = (
    f"{_BRING_BACK} If they cannot wait, release the backlogs. The instances then go on without those messages."
)


def list_places(
    database: sqlite3.Connection, condition: str, before: int, since: str = "due"
) -> Iterator[tuple[Place, Tokens]]:
    """Yield each element whose waits meet a condition, with those waits. The condition's one value is `before`."""
    steps = f"SELECT {OWNER_STEP} FROM waits WHERE {condition}"
    places = f"SELECT DISTINCT process_id, element_id FROM steps WHERE id IN ({steps})"
    for process_id, element_id in database.execute(places, (before,)).fetchall():
        place = find_place(database, process_id, element_id)
        yield place, Tokens("waits", "owner", since, f"{condition} AND {OWNER_STEP} IN {place.step_list}", (before,))


def find_held_timers(database: sqlite3.Connection, now: int) -> Iterator[Stall]:
    """Yield a stall for each such element. Its reason is one that existing alert channels have subscribed to."""
    for place, tokens in list_places(database, IS_HELD_TIMER, now - NOTICED_AFTER_MS):
        count, since = tokens.summarize(database)
        explanation = (
            f"The engine holds back {count_of(count, 'timer')}, due up to {describe_duration(now - since)} ago. "
            "A partition that does not answer may have a message or signal from before the deadline."
        )
        yield Stall(
            Reason.OVERDUE_TIMER,
            "Timers wait for another partition",
            explanation,
            _TIMER_ADVICE,
            count,
            since,
            "held",
            place,
            tokens,
            count_words=CountWords.of("timer"),
        )


def find_held_backlogs(database: sqlite3.Connection, now: int) -> Iterator[Stall]:
    """Yield a stall for each element whose end waits for buffered messages on such a partition."""
    for place, tokens in list_places(database, IS_HELD_BACKLOG, now - NOTICED_AFTER_MS, "since"):
        count, since = tokens.summarize(database)
        explanation = (
            f"A partition that does not answer may have the rest of {count_of(count, 'backlog')} of buffered messages. "
            "A job's result or an event that follows them at this element waits for those messages."
        )
        yield Stall(
            Reason.LONG_WAIT,
            "Backlogs wait for another partition",
            explanation,
            _BACKLOG_ADVICE,
            count,
            since,
            "held",
            place,
            tokens,
            count_words=CountWords.of("backlog"),
        )
