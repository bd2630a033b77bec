"""What an unused node still has to do, now or later."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

import msgspec


class Obstacle(StrEnum):
    """Why a node does not doze or sleep now, as its team reads it."""

    WORK = "It has had work recently, and sleeps only after a while without any."
    SEARCH = "Somebody has recently opened one of its workflow pages, or has searched its history."
    START = "It was recently started, woken or allowed to sleep, and stays up for a while."
    QUESTION = (
        "Its history runs for about a minute, to answer a list, a scrape or a backup. That does not count as use."
    )
    FAULT = "It is starting or moving, or is short of memory or disk."
    HISTORY = "Its history has not finished its work."
    KEYS = "It is changing its encryption key."
    EXPORT = "An export has records to send."
    SOURCE = "A source is reading from Kafka."
    ALERT = "An alert is about to open or close, or has not been delivered."
    REPAIR = "A batch operation is running, or its preview is waiting for a confirmation."
    ERASURE = "An erasure has not finished."
    CONNECTOR = "A connector has a call to make."
    CHECK = "It is looking for problems and expired history, or will do so soon."
    WORKERS = "Workers are asking for jobs."
    CLIENTS = "A client is connected, or has called in the last minutes."
    TIMER = "A timer or another deadline is due soon."
    ARCHIVE = "The backup store does not have its last changes yet."


class Duty(msgspec.Struct, frozen=True):
    """What a view says before its node stops it.

    Attributes:
        due_at: the engine's time at which a problem is known to begin, unless a command prevents that.
        has_waits: instances or cases are running, and may turn out to wait for unusually long.
        has_senders: it has inbound webhooks or sender keys, whose callers may not wait for a slow wake.
    """

    obstacle: Obstacle | None = None
    due_at: int | None = None
    has_waits: bool = False
    has_senders: bool = False


class Visit(NamedTuple):
    """A time in which a worker has kept asking for jobs, by the engine's clock."""

    job_type: str
    worker: str
    since: int
    until: int
