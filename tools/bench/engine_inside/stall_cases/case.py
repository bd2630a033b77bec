"""A case: what a finder of stalls sees, and the truth that it is judged by."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from flowplane_engine.storage.records import StoredBatch


class Reason(StrEnum):
    """Why work does not continue."""

    NO_WORKER = "no_worker"
    LONG_WAIT = "long_wait"
    UNMATCHED_MESSAGE = "unmatched_message"
    OVERDUE_TIMER = "overdue_timer"


@dataclass
class WorkerSpan:
    """A worker was connected and asked for jobs, in ms since 1970. `until` is the case's `now` if it still is."""

    job_type: str
    worker: str
    since: int
    until: int


@dataclass(frozen=True)
class Stall:
    """`subject` is the BPMN id of the innermost element where tokens wait, or the name of the unmatched messages.

    For a boundary timer it is the activity. A join or a caller that only waits for a stalled element is no stall.
    """

    reason: Reason
    subject: str


@dataclass
class Case:
    """A finder sees only `batches`, `workers` and `now`.

    `stuck_instances` has the keys of the process instances that the fault holds, however briefly, and of their callers.
    """

    family: str
    batches: list[StoredBatch]
    workers: list[WorkerSpan]
    now: int
    stalls: frozenset[Stall]
    stuck_instances: frozenset[int]
