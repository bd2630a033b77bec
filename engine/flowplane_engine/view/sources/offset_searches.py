"""Asks Kafka where a rewind begins. A search that outlasts its request goes on, and a repeated request gets the result.

A search by time can take long: with tiered storage, a broker reads its remote store for it.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.view.destinations.kafka.consumer import Consumer, Edge
from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from collections.abc import Hashable

    from flowplane_engine.view.destinations.kafka.client import Partition
    from flowplane_engine.view.sources.position import Position

_WAIT_SECONDS: Final = 5.0
_MAX_SECONDS: Final = 120.0
# A person has this long to read the preview and to confirm it.
_KEPT_SECONDS: Final = 600.0
_MAX_SEARCHES: Final = 4
_SEARCHING: Final = (
    "Kafka is still searching for the offsets. The search goes on, so ask for the same records again in a few seconds."
)


class Offsets(NamedTuple):
    """What Kafka has said about a source's topics.

    Attributes:
        firsts: the oldest offset that each partition has.
        starts: where the rewind begins, or -1 if a partition has no record from that time on.
        is_compacted: for the topics whose settings Kafka shows to this user.
    """

    firsts: dict[Partition, int]
    starts: dict[Partition, int]
    is_compacted: dict[str, bool]


class OffsetSearches:
    """The slow searches of one source. A fast search is not kept, so that each request sees the topics as they are."""

    def __init__(self, position: Position) -> None:
        self._position = position
        self._slow: dict[Hashable, asyncio.Task[Offsets]] = {}

    async def find(self, consumer: Consumer, etag: str, time: int | None) -> Offsets:
        """Return the offsets from a time on, or else the oldest ones. Raises `RemoteFailed`, also if it takes longer.

        The `etag` is that of the source. If this raises, it closes the consumer as soon as no search needs it.
        """
        key = etag, time, frozenset(self._position.tally.topic_ids.items())
        search = self._slow.get(key) or asyncio.create_task(self._search(consumer, time))
        try:
            await asyncio.wait([search], timeout=_WAIT_SECONDS)
        finally:
            if not search.done() and search not in self._slow.values():
                self._keep(key, search, consumer)
        if not search.done() or search.cancelled():
            raise RemoteFailed(_SEARCHING)
        if search.exception():
            self._drop(key, search)
            consumer.close()
        return search.result()

    def _keep(self, key: Hashable, search: asyncio.Task[Offsets], consumer: Consumer) -> None:
        def finish(_: object) -> None:
            consumer.close()
            if not search.cancelled():
                search.exception()  # asyncio would log an error for which no request comes back
                asyncio.get_running_loop().call_later(_KEPT_SECONDS, self._drop, key, search)

        search.add_done_callback(finish)
        # Another request has begun the same search at the same time.
        if self._slow.setdefault(key, search) is not search:
            search.cancel()
        if len(self._slow) > _MAX_SEARCHES:
            self._slow.pop(next(iter(self._slow))).cancel()

    def _drop(self, key: Hashable, search: asyncio.Task[Offsets]) -> None:
        if self._slow.get(key) is search:
            del self._slow[key]

    async def _search(self, consumer: Consumer, time: int | None) -> Offsets:
        try:
            async with asyncio.timeout(_MAX_SECONDS):
                await consumer.refresh()
                self._check_topics(consumer)
                starts = firsts = await consumer.find_offsets(consumer.leaders, Edge.EARLIEST)
                if time:
                    starts = await consumer.find_offsets(consumer.leaders, time)
                return Offsets(firsts, starts, await consumer.find_compaction())
        except TimeoutError:
            raise RemoteFailed(f"Kafka has not found the offsets within {_MAX_SECONDS:.0f} s.") from None

    def _check_topics(self, consumer: Consumer) -> None:
        consumer.check_topics(may_be_missing=True)
        for topic, topic_id in consumer.topic_ids.items():
            if self._position.tally.topic_ids.get(topic, topic_id) != topic_id:
                raise RemoteFailed(f"The topic {topic} is no longer the one that the source has read.")
        if any(consumer.is_missing(it.topic) for it in self._position.offsets):
            consumer.check_topics()
