"""The stalls that need no comparison with the past: overdue timers, and joins that no token can reach."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import MINUTE, describe_duration
from flowplane_engine.view.stalls.held_waits import find_held_backlogs, find_held_timers, list_places
from flowplane_engine.view.stalls.stall import CountWords, Reason, Stall, Tokens, count_of, find_place

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

# A timer is late by seconds during a change of leader or a burst.
_OVERDUE_MS: Final = 2 * MINUTE
_IS_OVERDUE: Final = "kind = 'timer' AND due < ? AND +state IS NOT 'held'"
# Nothing else is open in its scope, and no join there waits for a listener.
_IS_DEADLOCKED: Final = """
step IN {steps} AND ended_at IS NULL AND waiting_since < ? AND NOT EXISTS (
    SELECT 1 FROM elements other INDEXED BY open_children CROSS JOIN steps s ON s.id = other.step
    WHERE other.parent = elements.parent AND other.ended_at IS NULL
        AND (s.role != 'join' OR other.waiting_since IS NULL
            OR EXISTS (SELECT 1 FROM waits WHERE owner = other.key)))"""
_OPEN_JOINS: Final = """
SELECT DISTINCT process_id, element_id FROM steps s WHERE role = 'join'
    AND EXISTS (SELECT 1 FROM elements WHERE step = s.id AND ended_at IS NULL AND waiting_since < ?)"""


def find_overdue_timers(database: sqlite3.Connection, now: int) -> Iterator[Stall]:
    """Yield a stall for each element whose timers should have fired. Those of a start event hold no instance."""
    for place, tokens in list_places(database, _IS_OVERDUE, now - _OVERDUE_MS):
        count, since = tokens.summarize(database)
        explanation = (
            f"The engine has not fired {count_of(count, 'timer')}, due up to {describe_duration(now - since)} ago."
        )
        advice = "Check the cluster's memory and disk: the engine pauses timers while one of them is full."
        yield Stall(
            Reason.OVERDUE_TIMER,
            "A timer is overdue",
            explanation,
            advice,
            count,
            since,
            "",
            place,
            tokens,
            count_words=CountWords.of("timer"),
        )


def find_deadlocks(database: sqlite3.Connection, now: int) -> Iterator[Stall]:
    """Yield a stall for each joining gateway that waits for a token which cannot come any more."""
    values = (now - _OVERDUE_MS,)
    for process_id, element_id in database.execute(_OPEN_JOINS, values).fetchall():
        place = find_place(database, process_id, element_id)
        tokens = Tokens("elements", "key", "waiting_since", _IS_DEADLOCKED.format(steps=place.step_list), values)
        count, since = tokens.summarize(database)
        if count:
            explanation = "The gateway waits for a token on another flow, and the instance has no other token left."
            advice = "Move the token past the gateway, and correct the model: a branch before it ends elsewhere."
            summary = "A gateway waits in vain"
            yield Stall(Reason.LONG_WAIT, summary, explanation, advice, count, since, "", place, tokens)


# A long wait that one of these explains is not reported again.
RULES: Final = (find_overdue_timers, find_held_timers, find_held_backlogs, find_deadlocks)
