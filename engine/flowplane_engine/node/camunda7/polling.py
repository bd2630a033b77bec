"""Fetches and locks the external tasks of several topics, from all partitions.

A fetch first takes what this node's replicas show as ready. If that is nothing, it waits among the node's other
workers, so that a task is locked in the batch that creates it. Only the view can apply a topic's filter without
reading the whole queue, so it names the candidates of such a topic. Other cells are asked for their queues.
"""

from __future__ import annotations

import asyncio
import dataclasses
import random
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from operator import itemgetter
from typing import TYPE_CHECKING, Final, TypeAlias

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.commands.external_tasks import ExternalAction, ExternalWork
from flowplane_engine.core.partitioning import PARTITION_SHIFT, partition_of_key
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.gateway.camunda7.commands import Fetch, LockedTask, QueueHead, ReadQueues, Report
from flowplane_engine.node.gateway.camunda7.external_tasks import list_heads, make_request
from flowplane_engine.node.gateway.catching_up import catch_up
from flowplane_engine.node.gateway.limited_callers import refuse_job_types
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.partitions.waiters import MAX_RESPONSE_BYTES, HandedJob
from flowplane_engine.protocol.camunda7.names import CANDIDATES_PATH
from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from collections.abc import Awaitable, Mapping

    from flowplane_engine.node.camunda7.request import Cluster
    from flowplane_engine.protocol.types import Json

# A longer wait gives this node's replicas the time to show what was acknowledged before it.
_SHORT_WAIT_MS: Final = 1000
_FILTER_INTERVAL_MS: Final = 500
# Other workers with the same filter may lock the first candidates.
_SPARE_CANDIDATES: Final = 100
# Each answer may be as large as a whole response.
_CALLS_AT_ONCE: Final = 4

# A task with a lower rank goes first.
_Rank: TypeAlias = tuple[int, ...]
# By partition and topic.
_Heads: TypeAlias = dict[int, dict[str, QueueHead]]

_decode_heads = msgspec.msgpack.Decoder(dict[str, QueueHead]).decode
_decode_tasks = msgspec.msgpack.Decoder(list[LockedTask]).decode


def _ignore(_result: object) -> None:
    pass


@dataclass(slots=True, eq=False)
class _Source:
    """The ready tasks of one topic on one partition, with the rank of each."""

    partition: int
    fetch: Fetch
    ranks: list[_Rank]


class Poll:
    """One request of a worker."""

    def __init__(self, cluster: Cluster, topics: list[Fetch], queries: dict[str, Json], limit: int) -> None:
        """`queries` has what the view is asked, for each topic with a filter or an order."""
        self._cluster = cluster
        self._node = cluster.node
        self._topics = topics
        self._queries = queries
        self._limit = limit

    async def run(self, wait_ms: int) -> list[LockedTask]:
        """Return locked tasks as soon as there are any, or none when the time is over."""
        tasks = await self._find_tasks(wait_ms)
        if tasks and self._cluster.commands.caller is not None:
            try:
                await self._check_topics()
            except BaseException:
                self._release_all(tasks)
                raise
        return tasks

    async def _check_topics(self) -> None:
        """A limited caller's list may have lost a topic during the wait."""
        topics = {fetch.topic for fetch in self._topics}
        if unlisted := topics.difference(await self._cluster.commands.select_job_types(topics)):
            raise refuse_job_types(unlisted)

    async def _find_tasks(self, wait_ms: int) -> list[LockedTask]:
        deadline = time.monotonic() + wait_ms / 1000
        is_short = wait_ms < _SHORT_WAIT_MS
        if is_short:
            for partition in self._node.replicas:
                await catch_up(self._node, partition)
        while True:
            self._node.ready_jobs.check_open()
            if tasks := await self._take_ready(must_reach_all=is_short):
                return tasks
            remaining_ms = int((deadline - time.monotonic()) * 1000)
            if remaining_ms <= 0:
                return []
            if not self._queries:
                return await self._wait(remaining_ms)
            if tasks := await self._wait(min(remaining_ms, _FILTER_INTERVAL_MS)):
                return tasks

    async def _take_ready(self, *, must_reach_all: bool) -> list[LockedTask]:
        errors: list[BaseException] = []
        tasks: list[LockedTask] = []
        wanted = ReadQueues([fetch.topic for fetch in self._topics], self._limit)
        now = self._node.clock.read_ms()
        heads = {replica.id: list_heads(replica.state, wanted, now) for replica in self._node.replicas.values()}
        if self._node.layout.cells > 1:
            remote = self._choose_remote(heads, must_reach_all=must_reach_all)
            heads |= await _gather({it: self._read_heads(it, wanted) for it in remote}, errors)
        if sources := await self._list_sources(heads, errors):
            # Once a leader is asked, its answer must be read even if the worker leaves, or the tasks would stay locked.
            taking = self._cluster.background.start(self._take_from(sources))
            try:
                tasks, failures = await asyncio.shield(taking)
            except asyncio.CancelledError:
                taking.add_done_callback(self._release_taken)
                raise
            errors += failures
        for error in errors:
            if not tasks and (must_reach_all or not _is_passing(error)):
                raise error
        return tasks

    def _choose_remote(self, own: _Heads, *, must_reach_all: bool) -> set[int]:
        """Return the partitions of other cells to look at. A poll that waits relies on their offers."""
        node = self._node
        # A partition at its share of a job limit offers nothing, but may have the only tasks that match a filter.
        if must_reach_all or not self._queries.keys().isdisjoint(node.first_replica.state.limited_jobs):
            return set(node.list_used_partitions()) - own.keys()
        chosen = set()
        for topic in (fetch.topic for fetch in self._topics):
            near = []
            if topic not in self._queries:
                node.ready_jobs.note_poll(topic)
                heads = (of_partition[topic] for of_partition in own.values() if topic in of_partition)
                near = [priority for head in heads if not head.is_at_limit for priority in head.priorities]
            for partition, offer in node.ready_jobs.remote.list_offers(topic).items():
                # Busy cells would gain nothing by swapping tasks that are equally urgent.
                if not (offer.is_surplus and near and offer.priority <= min(near)):
                    chosen.add(partition)
        return chosen

    async def _read_heads(self, partition: int, wanted: ReadQueues) -> dict[str, QueueHead]:
        return await self._run_on(partition, wanted, _decode_heads, _ignore)

    async def _list_sources(self, heads: _Heads, errors: list[BaseException]) -> list[_Source]:
        sources = []
        for fetch in self._topics:
            ready: list[_Source] = []
            at_limit: list[_Source] = []
            for partition, of_partition in heads.items():
                if head := of_partition.get(fetch.topic):
                    source = _Source(partition, fetch, [(-priority,) for priority in head.priorities])
                    (at_limit if head.is_at_limit else ready).append(source)
            if ready and fetch.topic in self._queries:
                ready = await self._narrow(ready, errors)
                if at_limit and not ready:
                    # The free places of a job limit are with other tasks. A partition that is asked sends for them.
                    ready = await self._narrow(at_limit, errors)
            sources += ready
        # Among equals, chance decides, so that a long queue does not starve the others.
        random.shuffle(sources)
        return sources

    async def _narrow(self, sources: list[_Source], errors: list[BaseException]) -> list[_Source]:
        """Return the sources of one topic with only the tasks that the views of their cells find."""
        by_cell: dict[int, list[_Source]] = {}
        for source in sources:
            by_cell.setdefault(self._node.layout.find_cell(source.partition), []).append(source)
        narrowed = await _gather({cell: self._narrow_in_cell(own) for cell, own in by_cell.items()}, errors)
        return [source for own in narrowed.values() for source in own]

    async def _narrow_in_cell(self, sources: list[_Source]) -> list[_Source]:
        paused = sorted(self._node.first_replica.state.paused)
        query = self._queries[sources[0].fetch.topic] | {"notPaused": paused}
        query["maxResults"] = self._limit + _SPARE_CANDIDATES
        # Otherwise, a partition that has used up its share of a job limit could fill the list.
        query["partitionIn"] = [source.partition for source in sources]
        key_of_cell = str(sources[0].partition << PARTITION_SHIFT)
        candidates = await self._cluster.read_view(f"POST {CANDIDATES_PATH}", key_of_cell, query)
        narrowed = []
        for source in sources:
            own = [task for task in candidates if partition_of_key(task["key"]) == source.partition]
            if own:
                fetch = replace(source.fetch, keys=tuple(task["key"] for task in own))
                ranks = [_rank_candidate(task, query["sorting"]) for task in own[: len(source.ranks)]]
                narrowed.append(_Source(source.partition, fetch, ranks))
        return narrowed

    async def _take_from(self, sources: list[_Source]) -> tuple[list[LockedTask], list[BaseException]]:
        """Ask several sources at once, so that their locks share a batch."""
        ranked: list[tuple[_Rank, LockedTask]] = []
        errors = []
        size = 0
        while sources and len(ranked) < self._limit and size < MAX_RESPONSE_BYTES:
            shares = _divide(sources, self._limit - len(ranked))
            sources = [source for source in sources if source not in shares]
            calls = [self._ask(source.fetch, source.partition, count) for source, count in shares.items()]
            for source, result in zip(shares, await asyncio.gather(*calls, return_exceptions=True), strict=True):
                if isinstance(result, BaseException):
                    errors.append(result)
                else:
                    ranked += zip(source.ranks, result, strict=False)
                    size += sum(len(task.content) for task in result)
        return [task for _, task in sorted(ranked, key=itemgetter(0))], errors

    async def _ask(self, fetch: Fetch, partition: int, limit: int) -> list[LockedTask]:
        return await self._run_on(partition, replace(fetch, limit=limit), _decode_tasks, self._release_all)

    def _release_all(self, tasks: list[LockedTask]) -> None:
        for task in tasks:
            self._release(task)

    async def _run_on[Result](
        self,
        partition: int,
        command: Fetch | ReadQueues,
        decode: Callable[[bytes], Result],
        release: Callable[[Result], None],
    ) -> Result:
        """`release` gets a result that arrives too late."""
        leader = self._node.find_any_leader(partition)
        if leader is None:
            raise Unavailable(f"Partition {partition} has no leader. Try again soon.")
        call = partial(self._cluster.find, partition << PARTITION_SHIFT, command, decode)
        is_own = leader == self._node.layout.cluster_node_id
        return await self._node.ready_jobs.patience.ask(leader, call, release, is_own=is_own)

    async def _wait(self, wait_ms: int) -> list[LockedTask]:
        requests = []
        for fetch in self._topics:
            if fetch.topic not in self._queries:
                request = make_request(fetch, wait_ms)
                request.fetch = partial(self._fetch_remote, fetch)
                requests.append(request)
        if requests:
            return await self._node.ready_jobs.poll(*requests)
        await asyncio.sleep(wait_ms / 1000)
        return []

    async def _fetch_remote(self, fetch: Fetch, partition: int, limit: int) -> list[HandedJob]:
        try:
            tasks = await self._ask(fetch, partition, limit)
        except (Unavailable, Refused) as error:
            if _is_passing(error):
                return []
            raise
        return [HandedJob(task.key, task.deadline, task, len(task.content), self._release) for task in tasks]

    def _release_taken(self, taking: asyncio.Task[tuple[list[LockedTask], list[BaseException]]]) -> None:
        if not taking.cancelled():
            tasks, _ = taking.result()
            for task in tasks:
                self._release(task)

    def _release(self, task: LockedTask | HandedJob) -> None:
        self._cluster.background.start(self._unlock(task.key, task.deadline))

    async def _unlock(self, key: int, deadline: int) -> None:
        """If this fails, the deadline frees the task."""
        # The worker may have lost its right to this task.
        cluster = dataclasses.replace(self._cluster, commands=self._cluster.commands.limit_to(None))
        with suppress(Refused, *NODE_ERRORS):
            await cluster.run(key, Report(ExternalWork(ExternalAction.UNLOCK, deadline=deadline)))


async def _gather[Result](calls: Mapping[int, Awaitable[Result]], errors: list[BaseException]) -> dict[int, Result]:
    """Return the results of the calls that succeed. One cell's failure must not keep the others' tasks waiting."""
    results = {}
    for name, result in zip(calls, await asyncio.gather(*calls.values(), return_exceptions=True), strict=True):
        if isinstance(result, BaseException):
            errors.append(result)
        else:
            results[name] = result
    return results


def _rank_candidate(task: Json, orders: list[Json]) -> _Rank:
    signs = {"asc": 1, "desc": -1}
    return tuple(signs[order["sortOrder"]] * task[order["sortBy"]] for order in orders)


def _divide(sources: list[_Source], limit: int) -> dict[_Source, int]:
    """Return the next sources to ask, each with its share of the `limit` first tasks."""
    ranked = sorted(((rank, source) for source in sources for rank in source.ranks), key=itemgetter(0))
    shares = Counter(source for _, source in ranked[:limit])
    return dict(islice(shares.items(), _CALLS_AT_ONCE))


def _is_passing(error: BaseException) -> bool:
    """Return whether a waiting worker can outlast an error, such as a change of leader."""
    return isinstance(error, Unavailable) or (isinstance(error, Refused) and error.rpc_status is RpcStatus.UNAVAILABLE)
