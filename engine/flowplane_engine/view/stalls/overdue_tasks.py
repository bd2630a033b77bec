"""Finds the user tasks that are still open after their due date."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import describe_duration
from flowplane_engine.view.history.tables.task_inboxes import Inbox
from flowplane_engine.view.stalls.stall import CountWords, Reason, Stall, Tokens, count_of, find_place

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

_PLACES: Final = f"""
SELECT DISTINCT process_id, element_id FROM steps WHERE id IN (
    SELECT step FROM task_inboxes i CROSS JOIN user_tasks ON key = task WHERE inbox = '{Inbox.ALL}' AND i.due < ?)"""
_DUE: Final = f"""(SELECT i.due FROM user_tasks t CROSS JOIN task_inboxes i ON task = t.key AND inbox = '{Inbox.ALL}'
    WHERE t.owner = elements.key AND t.ended IS NULL)"""


def find_overdue_tasks(database: sqlite3.Connection, now: int) -> Iterator[Stall]:
    """Yield a stall for each element that has such tasks. It names no assignee, because alerts leave the cluster."""
    for process_id, element_id in database.execute(_PLACES, (now,)).fetchall():
        place = find_place(database, process_id, element_id)
        condition = f"step IN {place.step_list} AND ended_at IS NULL AND {_DUE} < ?"
        tokens = Tokens("elements", "key", _DUE, condition, (now,))
        count, since = tokens.summarize(database)
        if count:
            delay = describe_duration(now - since)
            explanation = f"This step has {count_of(count, 'overdue task')}. The oldest was due {delay} ago."
            advice = "Remind the assignees, hand the tasks over to others, or change their due dates."
            yield Stall(
                Reason.OVERDUE_TASK,
                "Tasks are overdue",
                explanation,
                advice,
                count,
                since,
                "",
                place,
                tokens,
                count_words=CountWords.of("overdue task"),
            )
