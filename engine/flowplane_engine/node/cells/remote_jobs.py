"""The jobs of other cells, as this node's workers need them: which are offered, and which have been answered."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, TypeAlias

import msgspec

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.node.cells.reports import JobOffer
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.cells.other_cells import OtherCells

OFFERS_TOPIC: Final = "job offers"
ANSWERED_TOPIC: Final = "answered jobs"
# The asking node, a partition, and the deadlines of some of its activated jobs by their keys. The response says, for
# each activation that is over, whether its worker has answered.
AnsweredQuery: TypeAlias = tuple[int, int, dict[int, int]]

_MIN_CHECK_SECONDS: Final = 0.05
_MAX_CHECK_SECONDS: Final = 2.0
_SECONDS_FOR_EACH_JOB: Final = 0.0001
_ANSWER_SECONDS: Final = 10.0
# A completion counts for this long after its deadline, unless another worker has had the job.
_LATE_MS: Final = 60_000
_CLOCK_MARGIN_MS: Final = 100

_decode_offers = msgspec.msgpack.Decoder(tuple[int, int, dict[str, JobOffer]]).decode


@dataclass(slots=True)
class RemoteActivation:
    """A job of another cell that a stream of this node got. It is open until its answer or its deadline."""

    deadline: int
    is_open: bool = True
    is_answered: bool = False


class RemoteJobs:
    """Keeps the offers of other cells, and asks their leaders what has become of the jobs that streams got.

    A worker may complete a job through any node, so only the job's own cell knows whether the worker is keeping up.

    Attributes:
        notice_offer: called with a partition and a job type, when an offer is new or has changed.
    """

    def __init__(self, cells: OtherCells, read_ms: Callable[[], int]) -> None:
        self.notice_offer: Callable[[int, str], None] = lambda *_: None
        self._cells = cells
        self._read_ms = read_ms
        self._offers: dict[int, dict[str, JobOffer]] = {}
        self._offered_at: dict[int, dict[str, float]] = {}
        self._tracked: dict[int, dict[int, RemoteActivation]] = {}
        self._last_activation_at = 0.0
        self._background = BackgroundTasks()
        cells.serve(OFFERS_TOPIC, self._hear)

    def list_partitions(self) -> list[int]:
        """Return the partitions of other cells whose leaders this node reaches."""
        return sorted(self._cells.leaders)

    def list_offers(self, job_type: str) -> dict[int, JobOffer]:
        """Return the offers of a type, by partition."""
        found = {}
        for partition, offers in self._offers.items():
            if job_type in offers and partition in self._cells.leaders:
                found[partition] = offers[job_type]
        return found

    def find_waited_seconds(self, job_type: str, partition: int) -> float:
        """Return for how long a partition has been offering a type."""
        return time.monotonic() - self._offered_at[partition][job_type]

    def track(self, key: int, deadline: int) -> RemoteActivation:
        """Return an activation that is kept up to date."""
        partition = partition_of_key(key)
        if partition not in self._tracked:
            self._tracked[partition] = {}
            self._background.start(self._check_until_closed(partition))
        if earlier := self._tracked[partition].get(key):
            # A job comes again before its deadline if its worker has failed it.
            earlier.is_answered = self._read_ms() < earlier.deadline - _CLOCK_MARGIN_MS
            earlier.is_open = False
        activation = RemoteActivation(deadline)
        self._tracked[partition][key] = activation
        self._last_activation_at = time.monotonic()
        return activation

    async def _hear(self, content: bytes) -> bytes:
        node_id, partition, offers = _decode_offers(content)
        if self._cells.leaders.get(partition) != node_id:
            return b""
        earlier = self._offered_at.pop(partition, {})
        self._offers.pop(partition, None)
        if offers:
            now = time.monotonic()
            self._offers[partition] = offers
            self._offered_at[partition] = {job_type: earlier.get(job_type, now) for job_type in offers}
        for job_type in offers:
            self.notice_offer(partition, job_type)
        return b""

    async def _check_until_closed(self, partition: int) -> None:
        activations = self._tracked[partition]
        while activations:
            # Jobs that take long, and many jobs, are checked less often.
            pause = (time.monotonic() - self._last_activation_at) / 4 + len(activations) * _SECONDS_FOR_EACH_JOB
            await asyncio.sleep(min(_MIN_CHECK_SECONDS + pause, _MAX_CHECK_SECONDS))
            asked = dict(activations)
            outcomes = await self._ask_outcomes(partition, asked)
            now = self._read_ms()
            for key, activation in asked.items():
                activation.is_answered |= outcomes.get(key, False)
                if key in outcomes or now >= activation.deadline:
                    activation.is_open = False
                is_over = key in outcomes or now >= activation.deadline + _LATE_MS
                if is_over and activations[key] is activation:
                    del activations[key]
        del self._tracked[partition]

    async def _ask_outcomes(self, partition: int, activations: dict[int, RemoteActivation]) -> dict[int, bool]:
        deadlines = {key: activation.deadline for key, activation in activations.items()}
        query = msgspec.msgpack.encode((self._cells.own_id, partition, deadlines))
        with suppress(NotLeader, Unavailable):
            answer = await self._cells.ask_leader(partition, ANSWERED_TOPIC, query, _ANSWER_SECONDS)
            return msgspec.msgpack.decode(answer, type=dict[int, bool])
        return {}
