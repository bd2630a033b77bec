"""Writes records with the bulk API. All records of an instance go to the index for the time of its start."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.view.destinations.base.destination import Destination
from flowplane_engine.view.destinations.search.client import NOT_UNDERSTOOD, BadRequest, SearchClient, refuse
from flowplane_engine.view.destinations.search.records import (
    encode_record,
    make_template,
    name_index,
    name_instance,
    name_record,
)
from flowplane_engine.view.destinations.search.retention import SearchRetention
from flowplane_engine.view.feeds.rows.records import Record
from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import AsyncIterator, Sequence

    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.destinations.search.client import Hit
    from flowplane_engine.view.destinations.search.settings import SearchDestination
    from flowplane_engine.view.history.follower import Follower

# The comma is encoded, so that the query is sent as it is signed.
_BULK: Final = "POST _bulk?filter_path=items.index.status%2Citems.index.error.type"
# These are a record's own fault. Any other error may pass, even with the status 400.
_REJECTIONS: Final = ("mapper_parsing_exception", "document_parsing_exception", "strict_dynamic_mapping_exception")
_TAKEN: Final = (
    "The search server has an index template with the name of this prefix, which is not this cluster’s. Give the "
    "export another prefix, or delete that template and its indices."
)


class _Template(msgspec.Struct):
    meta: dict[str, Any] = msgspec.field(name="_meta", default_factory=dict)


class _NamedTemplate(msgspec.Struct):
    index_template: _Template


class _Templates(msgspec.Struct):
    index_templates: list[_NamedTemplate]


class _Outcome(msgspec.Struct):
    status: int
    error: dict[str, str] = {}


class _Item(msgspec.Struct):
    index: _Outcome


class _Bulk(msgspec.Struct):
    items: list[_Item]


class SearchServer(Destination[Record]):
    """OpenSearch or Elasticsearch."""

    rejection = "The destination rejected records that do not fit its mapping. They were left out."

    def __init__(
        self, settings: SearchDestination, view: ViewSettings, database: sqlite3.Connection, follower: Follower
    ) -> None:
        self._prefix = settings.index_prefix
        self._view = view
        self._cell = follower.progress.cells.own
        self._client = SearchClient(settings, view.networks)
        self._retention = SearchRetention(self._client, view, database, follower)
        # Kept across failures, because a server may store the template and then fail to say so.
        self._was_missing = False

    async def probe(self) -> str:
        """Only read, because the exporter must be the one that finds the template missing."""
        # Any web server may respond with 404 for the template.
        if not await self._read_template_cells():
            await self._client.request(f"POST {self._client.indices}/_search?size=0", dict)
        return "The search server accepts the credentials, and no other cluster uses the prefix."

    async def prepare(self) -> bool:
        """Store the template, and return whether it is new to this cell.

        If two cells store it at once, one of them may not be listed. That one copies again, with the same ids.
        """
        client = self._client
        path = f"_index_template/{self._prefix}"
        cells = await self._read_template_cells()
        self._was_missing |= self._cell not in cells
        cells.add(self._cell)
        # Searches must find what was sent before a restart or a rebuild.
        await client.request(f"POST {client.indices}/_refresh", dict)
        try:
            await client.request(f"PUT {path}", dict, make_template(client.indices, self._view.cluster, cells))
        except BadRequest:
            # Elastic Serverless manages shards itself. Asking a server for its kind would need another permission.
            await client.request(
                f"PUT {path}", dict, make_template(client.indices, self._view.cluster, cells, sets_shards=False)
            )
        is_new = self._was_missing
        self._was_missing = False
        return is_new

    async def send(self, records: Sequence[Record]) -> int:
        """Index the records, and return how many were rejected."""
        earlier = await self._find_earlier(records)
        body = b"".join(self._encode(record, earlier) for record in records)
        outcomes = [item.index for item in (await self._client.request(_BULK, _Bulk, body)).items]
        if len(outcomes) != len(records):
            raise RemoteFailed(NOT_UNDERSTOOD)
        failures = [(it.status, it.error.get("type", "")) for it in outcomes if it.status > HTTPStatus.CREATED]
        for status, kind in failures:
            if kind not in _REJECTIONS:
                raise refuse(status, kind)
        return len(failures)

    def clean_up(self) -> AsyncIterator[None]:
        """Apply the retention."""
        return self._retention.apply()

    async def _read_template_cells(self) -> set[int]:
        """Return the cells that have stored the template, or none if it is missing."""
        route = f"GET _index_template/{self._prefix}"
        found = (await self._client.request(route, _Templates, if_missing=_Templates([]))).index_templates
        # Two clusters would overwrite and delete each other's records.
        if any(it.index_template.meta.get("cluster") != self._view.cluster for it in found):
            raise RemoteFailed(_TAKEN)
        return {cell for it in found for cell in it.index_template.meta.get("cells", [FIRST_CELL])}

    async def _find_earlier(self, records: Sequence[Record]) -> dict[str, Hit]:
        """Return the records of instances whose start a rebuild has lost. It decides which index has them."""
        partial = [record.members for record in records if record.members["is_partial"]]
        ids = {name(self._view.timeline, members) for members in partial for name in (name_instance, name_record)}
        if ids:
            hits = await self._client.search({"ids": {"values": ids}}, ["started_at"], len(ids))
        else:
            hits = []
        return {hit.id: hit for hit in hits}

    def _encode(self, record: Record, earlier: dict[str, Hit]) -> bytes:
        timeline = self._view.timeline
        members = record.members
        name = name_record(timeline, members)
        instance = earlier.get(name_instance(timeline, members))
        if instance:
            index = instance.index
        else:
            index = name_index(self._prefix, self._cell, record.instance_started_at)
        if name in earlier and "started_at" in members:
            start = earlier[name].source.get("started_at")
        else:
            start = None
        action = msgspec.json.encode({"index": {"_index": index, "_id": name}})
        return b"%b\n%b\n" % (action, encode_record(timeline, members, start))
