"""Keeps the view's entries, which are its replicated settings, encrypted on the log servers."""

from __future__ import annotations

import asyncio
import logging
from copy import copy
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.protocol import messages
from flowplane_engine.protocol.entries import LEASE, Entry, Mark, ReadEntries, Replica, WriteEntries
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.key_values import Found, KeyValue, KeyValues
from flowplane_engine.support.encryption import key_id_of

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.storage.log.heads import Head
    from flowplane_engine.support.encryption import Cipher

logger = logging.getLogger(__name__)

_BUCKET: Final = "settings"


class Changes(NamedTuple):
    """Encrypted entries up to a revision.

    `origin` is BUCKET-KEY, followed by +KEY for each key that some entries need because the node could not open them.
    It is "" without a bucket. The control plane reads it in manifests.
    """

    origin: str
    revision: int
    entries: list[KeyValue]


class EntryStore:
    """Any node reads the entries, and the active view's node writes them. The bucket is created for the first one.

    Attributes:
        on_loss: restarts the view, which then writes the entries that the log servers have lost.
    """

    def __init__(self, node: Node, cipher: Cipher, data: Path) -> None:
        self.on_loss: Callable[[], None] = lambda: None
        self._bucket = KeyValues(_BUCKET, node.layout.replicas, data)
        self._writing = asyncio.Lock()
        self._had_loss = False
        self._node = node
        self._cipher = cipher
        self._failure = ""
        self._surveying = asyncio.Lock()
        self._surveyed = Mark()
        self._key_ids: dict[str, bytes] = {}

    async def read_head(self) -> Head:
        """Return the id and the last revision of the bucket. Raises `RequestFailed`."""
        return await self._bucket.read_head(await self._node.connect_for_view())

    async def read_changes(self, origin: str = "", revision: int = 0) -> Changes:
        """Return what has changed since earlier `Changes`, or all if their origin differs. Raises `RequestFailed`."""
        if not (head := await self.read_head()).id:
            return Changes("", 0, [])
        # The keys may be replaced while this waits, and the origin must name those that were used.
        cipher = copy(self._cipher)
        locked = sorted(await self.list_key_ids() - cipher.key_ids)
        # After a change of the key, a backup must not depend on what the old key has encrypted.
        current = f"{head.id}-{'+'.join(key_id.hex() for key_id in [cipher.key_id, *locked])}"
        if origin == current and revision <= head.last:
            after = revision
        else:
            after = 0
        found = await self._read_without_loss(head.id, after)
        entries = [_encrypt_again(cipher, entry) for entry in found.entries if entry.key != LEASE]
        return Changes(current, max([head.last, *(entry.revision for entry in entries)]), entries)

    async def list_key_ids(self) -> set[bytes]:
        """Return the ids of the keys that have encrypted the entries. Raises `RequestFailed`."""
        async with self._surveying:
            found = await self._read_without_loss(self._surveyed.id, self._surveyed.revision)
            if found.head.id != self._surveyed.id:
                self._key_ids.clear()
            self._key_ids |= {entry.key: key_id_of(entry.value) for entry in found.entries if entry.key != LEASE}
            self._key_ids = {name: key_id for name, key_id in self._key_ids.items() if key_id}
            self._surveyed = Mark(found.head.id, found.head.last)
            return set(self._key_ids.values())

    async def reencrypt(self) -> None:
        """Store the entries that an earlier key has encrypted with the first one. Raises `RequestFailed`."""
        async with self._writing:
            found = await self._read_without_loss()
            client = await self._node.connect_for_view(writes=True)
            after = found.head.last
            for entry in found.entries:
                renewed = _encrypt_again(self._cipher, entry)
                if renewed != entry:
                    await self._bucket.put(client, entry.key, renewed.value, after, entry.time)
                    after += 1

    async def purge(self) -> None:
        """Take the replaced entries off the log servers' disks. Raises `RequestFailed`."""
        async with self._writing:
            if (found := await self._read_without_loss()).head.id:
                await self._bucket.rewrite(await self._node.connect_for_view(writes=True), found)

    async def serve(self, request: ReadEntries | WriteEntries) -> bytes:
        """Answer the view."""
        try:
            if isinstance(request, ReadEntries):
                replica = await self._read(request)
            else:
                replica = await self._write(request)
        except RequestFailed as error:
            if self._node.is_ready and self._failure != str(error):
                logger.warning("settings_not_replicated reason=%s", error)
            self._failure = str(error)
            return b""
        self._failure = ""
        return messages.encode(replica)

    async def _read(self, request: ReadEntries) -> Replica:
        client = await self._node.connect_for_view(writes=request.creates)
        seen = request.after or Mark()
        head, entries, has_loss = await self._bucket.read(client, seen.id, seen.revision)
        if not head.id:
            if not request.creates:
                return Replica("")
            created = await self._bucket.create(client)
            return Replica(created.id)
        return Replica(head.id, head.last, [decrypt_entry(self._cipher, entry) for entry in entries], has_loss)

    async def _read_without_loss(self, bucket_id: str = "", after: int = 0) -> Found:
        found = await self._bucket.read(await self._node.connect_for_view(), bucket_id, after)
        if found.has_loss and not self._had_loss:
            self.on_loss()
        self._had_loss = found.has_loss
        if found.has_loss:
            raise RequestFailed("the log servers have lost settings")
        return found

    async def _write(self, request: WriteEntries) -> Replica:
        # The other views do not look for changes while the nodes idle.
        self._node.idling.note_work()
        async with self._writing:
            client = await self._node.connect_for_view(writes=True)
            for after, (name, content) in enumerate(request.contents.items(), request.after):
                if content and name != LEASE:
                    value = self._cipher.encrypt(name, content)
                else:
                    value = content
                await self._bucket.put(client, name, value, after)
        return Replica()


def _encrypt_again(cipher: Cipher, entry: KeyValue) -> KeyValue:
    if cipher.is_current(entry.value):
        return entry
    content = cipher.decrypt(entry.key, entry.value)
    if not content:
        return entry
    return entry._replace(value=cipher.encrypt(entry.key, content))


def decrypt_entry(cipher: Cipher, entry: KeyValue) -> Entry:
    """Decrypt a stored entry."""
    if not entry.value or entry.key == LEASE:
        return Entry(entry.key, entry.value, entry.revision)
    return Entry(entry.key, cipher.decrypt(entry.key, entry.value), entry.revision, not cipher.is_current(entry.value))
