"""Deletes instances from a search server by their age and outcome, and sooner if they take too much space."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.partitioning import MAX_PARTITIONS
from flowplane_engine.protocol.cells import CellMap
from flowplane_engine.support.times import DAY, to_datetime
from flowplane_engine.view.destinations.search.records import find_index_cell
from flowplane_engine.view.history.tables.database import key_range

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import AsyncIterator, Sequence

    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.destinations.search.client import SearchClient
    from flowplane_engine.view.history.follower import Follower

_COMPLETED_MS: Final = 30 * DAY
_TROUBLED_MS: Final = 90 * DAY
# As a multiple of the view's own limit, which follows the cluster's size.
_SIZE_FACTOR: Final = 16
_AT_ONCE: Final = 500
_RECORD_KINDS: Final = 4

_INSTANCE: Final = {"term": {"record": "instance"}}
_OPEN: Final = {"terms": {"state": ["active", "compensating"]}}
# The order in which they are deleted for space.
_OUTCOMES: Final = (
    ([{"term": {"state": "completed"}}, {"term": {"is_troubled": False}}], _COMPLETED_MS),
    ([{"term": {"state": "unknown"}}], _COMPLETED_MS),
    ([{"terms": {"state": ["completed", "canceled"]}}], _TROUBLED_MS),
)
_END: Final = "ctx._source.state = 'unknown'; ctx._source.ended_at = params.now"


class _Count(msgspec.Struct):
    count: int


class SearchRetention:
    """What is running always stays. Each cell of a cluster deletes only its own records and indices."""

    def __init__(
        self, client: SearchClient, view: ViewSettings, database: sqlite3.Connection, follower: Follower
    ) -> None:
        self._client = client
        self._view = view
        self._database = database
        self._follower = follower
        self._own = _select_cell(follower.progress.cells, view.cells)

    async def apply(self) -> AsyncIterator[None]:
        """Yield after each few requests. Raises `RemoteFailed`."""
        for steps in (self._end_forgotten(), self._delete_old(), self._free_space(), self._delete_empty_indices()):
            async for _ in steps:
                yield

    async def _end_forgotten(self) -> AsyncIterator[None]:
        """End the instances whose end will never be sent: those of an earlier timeline, and those that were lost."""
        after = ""
        while found := await self._find_instances([_OPEN, {"range": {"instance": {"gt": after}}}], "instance"):
            if self._follower.is_complete and (forgotten := [name for name in found if not self._is_in_view(name)]):
                script = {"source": _END, "params": {"now": to_datetime(self._follower.as_of)}}
                await self._client.change("update", _all_of(_belongs_to(forgotten), _OPEN), script=script)
            after = found[-1]
            yield

    def _is_in_view(self, name: str) -> bool:
        timeline, _, key = name.partition("-")
        query = "SELECT 1 FROM instances WHERE key = ?"
        return timeline == str(self._view.timeline) and bool(self._database.execute(query, (key,)).fetchone())

    async def _delete_old(self) -> AsyncIterator[None]:
        for outcome, age in _OUTCOMES:
            is_old = {"range": {"ended_at": {"lt": to_datetime(self._follower.progress.now - age)}}}
            while found := await self._find_instances([*outcome, is_old], "ended_at"):
                await self._delete(found)
                yield

    async def _free_space(self) -> AsyncIterator[None]:
        # The server's own figures count deleted records until it merges its files, so they would delete too much.
        sizes = await self._client.sum_bytes(self._own, "record", _RECORD_KINDS)
        history_limit = max(self._view.max_bytes, self._follower.progress.history_limit_bytes)
        excess = sum(sizes.values()) - _SIZE_FACTOR * history_limit
        for outcome, _ in _OUTCOMES:
            while excess > 0 and (found := await self._find_instances(outcome, "ended_at")):
                sizes = await self._client.sum_bytes(_belongs_to(found), "instance", len(found))
                count = 0
                while excess > 0 and count < len(found):
                    excess -= sizes.get(found[count], 0)
                    count += 1
                await self._delete(found[:count])
                yield

    async def _delete_empty_indices(self) -> AsyncIterator[None]:
        client = self._client
        # This lists indices without an alias too. Elastic Serverless hides most of their settings.
        for index in await client.request(f"GET {client.indices}/_alias", dict):
            if self._may_delete(index):
                await client.request(f"POST {index}/_refresh", dict)
                if not (await client.request(f"GET {index}/_count", _Count)).count:
                    await client.request(f"DELETE {index}", dict)
                yield

    def _may_delete(self, index: str) -> bool:
        """Another cell could write between the count and the deletion, unless the cluster no longer has that cell."""
        cell = find_index_cell(index)
        if cell is None or not index.startswith(self._client.indices.removesuffix("*")):
            return False
        return min(cell, self._view.cells) == self._follower.progress.cells.own

    async def _find_instances(self, conditions: Sequence[object], order: str) -> list[str]:
        sort = [{order: {"unmapped_type": "keyword"}}]
        hits = await self._client.search(_all_of(_INSTANCE, self._own, *conditions), ["record"], _AT_ONCE, sort=sort)
        return [hit.id for hit in hits]

    async def _delete(self, instances: Sequence[str]) -> None:
        # An instance's own record goes last, because the others are found through it.
        await self._client.change("delete", {"bool": {"filter": _belongs_to(instances), "must_not": _INSTANCE}})
        await self._client.change("delete", {"ids": {"values": instances}})


def _select_cell(cells: CellMap, count: int) -> dict[str, Any]:
    """Return a query for a cell's records. The last cell also has those of cells that the cluster no longer has."""
    if count == 1:
        return {"match_all": {}}
    low = key_range((cells.own - 1) * cells.size + 1)[0]
    high = key_range(cells.own * cells.size if cells.own < count else MAX_PARTITIONS)[1]
    # The server compares keys as texts, which is right only among those of one length.
    ranges = [
        _all_of(
            {
                "range": {
                    "instance_key": {"gte": str(max(low, 10 ** (digits - 1))), "lte": str(min(high, 10**digits - 1))}
                }
            },
            {"wildcard": {"instance_key": "?" * digits}},
        )
        for digits in range(len(str(low)), len(str(high)) + 1)
    ]
    return {"bool": {"should": ranges, "minimum_should_match": 1}}


def _all_of(*conditions: object) -> dict[str, Any]:
    return {"bool": {"filter": conditions}}


def _belongs_to(instances: Sequence[str]) -> dict[str, Any]:
    return {"terms": {"instance": instances}}
