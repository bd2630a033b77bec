"""One reason why something is stuck, at one place."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Any, NamedTuple, Self

from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.stalls import schemas

if TYPE_CHECKING:
    import sqlite3


# The variant of a stall that holds incidents with different errors.
MIXED = "mixed"
# This lets SQLite use the index on the owners of open incidents.
_OWN_ROWS = {"incidents": "AND ended_at IS NULL"}


class Reason(StrEnum):
    """Why something is stuck. The order decides between stalls of equal weight. People see the labels."""

    label: str

    def __new__(cls, value: str, label: str = "") -> Self:
        reason = str.__new__(cls, value)
        reason._value_ = value
        reason.label = label
        return reason

    SHORTAGE = "shortage", "A shortage of memory or disk"
    NODE_DOWN = "node_down", "A node that is down"
    LAGGING_VIEW = "lagging_view", "A history that lags"
    INCIDENT = "incident", "Incidents"
    PAUSED_PROCESS = "paused_process", "A process that is paused"
    SUSPENDED = "suspended", "Suspended instances and paused job types"
    OVERDUE_TIMER = "overdue_timer", "Overdue timers"
    NO_WORKER = "no_worker", "Jobs without a worker"
    UNMATCHED_MESSAGE = "unmatched_message", "Messages that reach no instance"
    OVERDUE_TASK = "overdue_task", "Overdue tasks"
    LONG_WAIT = "long_wait", "Unusually long waits"
    TARGET_TIME = "target_time", "Instances that are close to their target time, or past it"
    WAITING_CASE = "waiting_case", "Stuck cases of monitors"
    LAGGING_EXPORT = "lagging_export", "An export that lags"
    LAGGING_SOURCE = "lagging_source", "A Kafka source that lags, or loses or skips records"
    RESTORED_KEY = "restored_key", "Sender keys that a restore has paused"
    UNREADABLE_DATA = "unreadable_data", "Stored data that cannot be read"

    @property
    def is_stuck(self) -> bool:
        """Whether its instances count as stuck. Programs cancel those, and must spare late and suspended ones."""
        return self not in (Reason.OVERDUE_TASK, Reason.TARGET_TIME, Reason.SUSPENDED)


class Place(NamedTuple):
    """An element in all versions of its process, with its latest names."""

    process_id: str
    process_name: str
    element_id: str
    element_name: str
    steps: tuple[int, ...]

    @property
    def step_list(self) -> str:
        """The steps, for an SQL condition."""
        return f"({', '.join(map(str, self.steps))})"


class Tokens(NamedTuple):
    """The rows of a table that a stall holds. Each has an `instance`.

    Attributes:
        token, since: the columns with the element instance's key, and with the time since which it is held.
    """

    table: str
    token: str
    since: str
    condition: str
    values: tuple[Any, ...]

    def select(self, columns: str) -> str:
        """Return a query of these rows."""
        return f"SELECT {columns} FROM {self.table} WHERE {self.condition}"

    def include(self, database: sqlite3.Connection, key: int) -> bool:
        """Return whether this element instance is among them."""
        own = f"SELECT key FROM {self.table} WHERE {self.token} = ? {_OWN_ROWS.get(self.table, '')}"
        query = f"SELECT 1 FROM {self.table} NOT INDEXED WHERE {self.condition} AND key IN ({own})"
        return bool(database.execute(query, (*self.values, key)).fetchone())

    def summarize(self, database: sqlite3.Connection) -> tuple[int, int]:
        """Return how many there are, and since when the first one is held."""
        count, since = database.execute(self.select(f"count(*), min({self.since})"), self.values).fetchone()
        return count, since or 0


class CountWords(NamedTuple):
    """The words with which an explanation gives its count. `several` is a format."""

    one: str = ""
    several: str = ""

    @classmethod
    def of(cls, noun: str) -> CountWords:
        """Return the words of `count_of`."""
        return cls(f"1 {noun}", f"{{:,}} {noun}s")

    def write(self, count: int) -> str:
        """Return the words for a count."""
        return self.one if count == 1 else self.several.format(count)


@dataclass(frozen=True, slots=True)
class Stall:
    """What is stuck, why, and what to do.

    Attributes:
        subject: the job type, the message's name, the kind of incident, or the id of the export or monitor.
        count: the tokens that it holds, or the messages or cases.
        variant: tells apart the stalls of one subject at one place, such as different errors.
        caller_process_ids: the other processes whose instances wait for those that it holds.
        threshold_ms: how long a token waits before this stall holds it.
        instance_count, recent_count: the instances that it holds, and those that it has gained lately.
        count_words: the part of the explanation that changes when the stalls of several cells are added up.
        oldest_token: stands in for `tokens` outside of their cell.
        next_attempt_at: when the first of its failed jobs runs again, or 0.
    """

    reason: Reason
    summary: str
    explanation: str
    advice: str
    count: int
    since: int
    subject: str = ""
    place: Place | None = None
    tokens: Tokens | None = field(default=None, repr=False)
    variant: str = ""
    caller_process_ids: tuple[str, ...] = ()
    threshold_ms: int = 0
    instance_count: int = 0
    recent_count: int = 0
    count_words: CountWords = field(default_factory=CountWords)
    oldest_token: int | None = None
    next_attempt_at: int = 0

    @property
    def weight(self) -> int:
        """How much it affects. Recent instances count twice, so that a growing stall passes one that has stopped."""
        return (self.instance_count or self.count) + self.recent_count

    @property
    def id(self) -> str:
        """The same for as long as this reason holds at this place."""
        place = (self.place.process_id, self.place.element_id) if self.place else ()
        return hashlib.sha256(repr((self.reason.value, self.subject + self.variant, place)).encode()).hexdigest()[:16]

    def find_oldest_token(self, database: sqlite3.Connection) -> int | None:
        """Return the token that has waited longest, if only the past shows that it waits too long."""
        if (held := self.tokens) and self.reason in (Reason.LONG_WAIT, Reason.NO_WORKER):
            token: int | None
            token, _ = database.execute(held.select(f"{held.token}, min({held.since})"), held.values).fetchone()
            return token
        return self.oldest_token

    def describe(self) -> schemas.Stall:
        """Return it as JSON."""
        place = self.place
        described: schemas.Stall = {
            "id": self.id,
            "reason": self.reason,
            "summary": self.summary,
            "explanation": self.explanation,
            "advice": self.advice,
            "subject": self.subject,
            "count": self.count,
            "recent_count": self.recent_count,
            "weight": self.weight,
            "is_mixed": self.variant == MIXED,
            "since_at": to_datetime(self.since),
            "process_id": place.process_id if place else None,
            "process_name": place.process_name if place else None,
            "element_id": place.element_id if place else None,
            "element_name": place.element_name if place else None,
        }
        if self.caller_process_ids:
            described["caller_process_ids"] = list(self.caller_process_ids)
        if self.next_attempt_at:
            described["next_attempt_at"] = to_datetime(self.next_attempt_at)
        return described


def find_place(database: sqlite3.Connection, process_id: str, element_id: str) -> Place:
    """Return an element with its steps."""
    rows = database.execute(
        "SELECT s.id, d.name, s.name FROM steps s CROSS JOIN definitions d ON d.key = s.definition "
        "WHERE s.process_id = ? AND s.element_id = ? ORDER BY d.version",
        (process_id, element_id),
    ).fetchall()
    return Place(process_id, rows[-1][1], element_id, rows[-1][2], tuple(row[0] for row in rows))


def count_of(count: int, noun: str) -> str:
    """Return "1 job" or "1,200 jobs"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"
