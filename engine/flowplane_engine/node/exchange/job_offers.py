"""Offers the jobs that this cell's workers leave waiting to the workers of other cells."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.tables.instances import Job
from flowplane_engine.node.cells.remote_jobs import ANSWERED_TOPIC, OFFERS_TOPIC, AnsweredQuery
from flowplane_engine.node.cells.reports import JobOffer
from flowplane_engine.node.errors import NotLeader
from flowplane_engine.node.partitions.ready_jobs import digest_job_type

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.replica import Replica

# The changes within this time share one message.
_COLLECT_SECONDS: Final = 0.01
_SECONDS_FOR_EACH_TYPE: Final = 0.0002
_RECHECK_SECONDS: Final = 0.1
# A cell's own workers get this long to come back for more. Busy cells would gain nothing by swapping their jobs.
_HEAD_START_SECONDS: Final = 1.0
_MIN_COUNT: Final = 8


class JobOffers:
    """Tells all nodes of other cells when the offers of a partition that this node leads have changed."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._offered: dict[int, dict[str, JobOffer]] = {}
        # For each node and partition, the jobs of its last query. A row shows which worker had a job that has ended.
        self._watched: dict[tuple[int, int], dict[int, Job]] = {}
        self._told_nodes: set[int] = set()
        self._timer: asyncio.TimerHandle | None = None
        self._recheck: asyncio.TimerHandle | None = None
        node.cells.serve(ANSWERED_TOPIC, self._list_answered)
        node.cells.listeners.append(self._tell_new_nodes)
        for replica in node.replicas.values():
            replica.listeners.append(self._notice_change)

    def _notice_change(self, replica: Replica) -> None:
        if not replica.partition.accepts_commands:
            if self._offered.pop(replica.id, None) is not None:
                # The rows would keep a state in memory that is loaded again.
                self._watched.clear()
            return
        job_types = len(replica.state.ready_jobs)
        if self._timer is None and (job_types or self._offered.get(replica.id) != {}):
            delay = _COLLECT_SECONDS + job_types * _SECONDS_FOR_EACH_TYPE
            self._timer = asyncio.get_running_loop().call_later(delay, self._tell_changes)

    def _tell_new_nodes(self) -> None:
        nodes = set(self._node.cells.reports)
        if nodes - self._told_nodes:
            self._offered.clear()
            self._tell_changes()
        self._told_nodes = nodes

    def _tell_changes(self) -> None:
        for timer in (self._timer, self._recheck):
            if timer is not None:
                timer.cancel()
        self._timer = None
        node = self._node
        served = node.ready_jobs.list_kept_in_cell() | node.ready_jobs.kept_by_peers
        may_change = False
        for replica in node.replicas.values():
            if not replica.partition.accepts_commands:
                continue
            offers = _list_offers(replica, served)
            # Without any batch, a head start can end, a worker can leave, and a limit can admit further jobs.
            may_change |= sum(not offer.is_surplus for offer in offers.values()) < len(replica.state.ready_jobs)
            if offers != self._offered.get(replica.id):
                self._offered[replica.id] = offers
                message = (node.cells.own_id, replica.id, offers)
                node.cells.tell_all(OFFERS_TOPIC, msgspec.msgpack.encode(message))
        if may_change:
            self._recheck = asyncio.get_running_loop().call_later(_RECHECK_SECONDS, self._tell_changes)

    async def _list_answered(self, content: bytes) -> bytes:
        node_id, partition, deadlines = msgspec.msgpack.decode(content, type=AnsweredQuery)
        replica = self._node.replicas[partition]
        if not replica.partition.accepts_commands:
            raise NotLeader
        state = replica.state
        now = replica.partition.read_ms()
        earlier = self._watched.get((node_id, partition), {})
        watched = {}
        outcomes = {}
        for key, deadline in deadlines.items():
            job = state.waits.get(key)
            if not isinstance(job, Job):
                if not state.pages.has(key):
                    outcomes[key] = key not in earlier or earlier[key].due in (0, deadline)
            elif job.due != deadline and now < deadline:
                # The job has failed, or has got more time.
                outcomes[key] = True
            elif job.due not in (0, deadline):
                outcomes[key] = False
            else:
                watched[key] = job
        self._watched[node_id, partition] = watched
        return msgspec.msgpack.encode(outcomes)


def _list_offers(replica: Replica, served: frozenset[int]) -> dict[str, JobOffer]:
    state = replica.state
    now = replica.partition.read_ms()
    offers = {}
    for job_type in state.ready_jobs:
        is_served = digest_job_type(job_type) in served
        if is_served and replica.partition.jobs.find_waited_seconds(job_type) < _HEAD_START_SECONDS:
            continue
        if count := state.count_available(job_type, now):
            rounded = max(1 << count.bit_length(), _MIN_COUNT)
            offers[job_type] = JobOffer(rounded, state.find_top_priority(job_type), is_served)
    return offers
