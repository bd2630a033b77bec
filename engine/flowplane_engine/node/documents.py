"""Keeps the view's documents on the log servers, sealed."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.contract import protocol
from flowplane_engine.contract.documents import LEASE, Document, ReadDocuments, Replica, WriteDocuments
from flowplane_engine.log.client import RequestFailed
from flowplane_engine.log.key_values import Entry, KeyValues

if TYPE_CHECKING:
    from flowplane_engine.log.heads import Head
    from flowplane_engine.node.node import Node
    from flowplane_engine.support.sealing import Sealer

logger = logging.getLogger(__name__)

_BUCKET: Final = "settings"


class Changes(NamedTuple):
    """Sealed entries up to a revision. `origin` names their bucket and key, and is "" without a bucket."""

    origin: str
    revision: int
    entries: list[Entry]


class DocumentStore:
    """Any node reads the documents, and the active view's node writes them. The bucket is created for the first one."""

    def __init__(self, node: Node, sealer: Sealer) -> None:
        self._node = node
        self._sealer = sealer
        self._failure = ""

    async def read_head(self) -> Head:
        """Return how far the documents go. Raises `RequestFailed`."""
        return await (await self._connect()).read_head()

    async def read_changes(self, origin: str = "", revision: int = 0) -> Changes:
        """Return what has changed since earlier `Changes`, or all if their origin differs. Raises `RequestFailed`."""
        if not (head := await self.read_head()).id:
            return Changes("", 0, [])
        # After a change of the key, a backup must not depend on what the old one has sealed.
        current = f"{head.id}-{self._sealer.key_id.hex()}"
        after = revision if origin == current and revision <= head.last else 0
        entries = [self._seal_again(entry) for entry in await (await self._connect()).read(after) if entry.key != LEASE]
        return Changes(current, max([head.last, *(entry.revision for entry in entries)]), entries)

    async def serve(self, request: ReadDocuments | WriteDocuments) -> bytes:
        """Answer the view."""
        try:
            replica = await (self._read(request) if isinstance(request, ReadDocuments) else self._write(request))
        except RequestFailed as error:
            if self._node.is_ready and self._failure != str(error):
                logger.warning("settings_not_replicated reason=%s", error)
            self._failure = str(error)
            return b""
        self._failure = ""
        return protocol.encode(replica)

    async def _read(self, request: ReadDocuments) -> Replica:
        bucket = await self._connect(writes=request.creates)
        if not (head := await bucket.read_head()).id:
            return Replica((await bucket.create(self._node.layout.replicas)).id if request.creates else "")
        after = request.after.revision if request.after and request.after.id == head.id else 0
        entries = await bucket.read(after) if after < head.last else []
        return Replica(head.id, head.last, [open_entry(self._sealer, entry) for entry in entries])

    async def _write(self, request: WriteDocuments) -> Replica:
        bucket = await self._connect(writes=True)
        for after, (name, content) in enumerate(request.contents.items(), request.after):
            await bucket.put(name, self._sealer.seal(name, content) if content and name != LEASE else content, after)
        return Replica()

    def _seal_again(self, entry: Entry) -> Entry:
        if self._sealer.is_current(entry.value) or not (content := self._sealer.open(entry.key, entry.value)):
            return entry
        return entry._replace(value=self._sealer.seal(entry.key, content))

    async def _connect(self, *, writes: bool = False) -> KeyValues:
        return KeyValues(await self._node.connect_for_view(writes=writes), _BUCKET)


def open_entry(sealer: Sealer, entry: Entry) -> Document:
    """Return the document in a sealed entry."""
    if not entry.value or entry.key == LEASE:
        return Document(entry.key, entry.value, entry.revision)
    return Document(entry.key, sealer.open(entry.key, entry.value), entry.revision, not sealer.is_current(entry.value))
