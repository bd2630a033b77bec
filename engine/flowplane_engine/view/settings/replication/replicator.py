"""Keeps the local entries and those on the log servers equal.

The active view changes its own files first, and acknowledges a change only when the log servers have it too. In a
cluster it holds a lease. Each write is conditional on the last revision, so none succeeds after another view has taken
the lease. On a single node and in a new generation, the folder's `Mark` tells which side is newer at the start.
"""

from __future__ import annotations

import asyncio
import hashlib
import secrets
import zlib
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.protocol.entries import LEASE, Lease, Mark, ReadEntries, Replica, WriteEntries
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.view.settings.replication.mirror import Mirror
from flowplane_engine.view.settings.replication.part import Origin, Part, write_entries
from flowplane_engine.view.stalls.stall import Reason, Stall, count_of

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable
    from pathlib import Path

# For what nobody waits for, such as positions.
_INTERVAL_SECONDS: Final = 1.0
RETRY_SECONDS: Final = 0.2
_BATCH_BYTES: Final = 1024 * 1024


class Outdated(Exception):
    """The log servers have newer settings than this view has used, or another view has the lease. It must restart."""


class _Failed(Exception):
    """The log servers do not answer, or have another revision."""


class WriteAhead(NamedTuple):
    """Keeps a log true to the part that it describes, although the log servers take one entry at a time.

    Attributes:
        recover: deletes the log's unfinished records whose changes the part lacks.
        finish: marks all records as finished.
    """

    log_kind: str
    described_kind: str
    recover: Callable[[], None]
    finish: Callable[[], None]


class Replicator:
    """Writes what has changed in its parts, in their order.

    Attributes:
        is_replicated: the log servers have got all that the view began with.
        is_in_use: the view acts on its settings, so they must not be replaced any more.
        write_ahead: names a log, which is written before all other parts, and again when it is finished.
    """

    def __init__(
        self, data: Path, ask: Callable[[ReadEntries | WriteEntries], Awaitable[Replica | None]], generation: int
    ) -> None:
        """`generation` is 0 on a single node, which needs no lease."""
        self.mirror = Mirror(data, generation)
        self.is_in_use = False
        self.write_ahead: WriteAhead | None = None
        self._lease = Lease(generation, secrets.token_hex(8)) if generation else None
        self._has_taken_over = False
        self._is_leased = False
        self.is_replicated = False
        self._data = data
        self._ask = ask
        self._mark = Mark.read(data)
        self._parts: dict[str, Part] = {}
        self._has_merged = self._has_loss = False
        # None while it is not known what the log servers have.
        self._head: Mark | None = None
        self._digests: dict[str, bytes | None] = {}
        self._locked: set[str] = set()
        self._unwritten: set[str] = set()
        self._waiting: list[asyncio.Future[None]] = []
        self._is_awaited = asyncio.Event()
        self._started_at = read_wall_ms()

    def add(self, parts: Iterable[Part], replica: Replica | None) -> None:
        """Replicate these parts. First give them what they lack, if the log servers have answered."""
        for part in parts:
            self._parts[part.kind] = part
            if replica is not None:
                self._merge(part, replica)
        self._has_merged = replica is not None

    async def follow(self) -> None:
        """As a standby, take what the active view has written since the last call."""
        replica = await self._ask(ReadEntries(after=self.mirror.seen))
        with suppress(OSError):
            if replica is not None and self.mirror.can_take(replica):
                self.mirror.take(self._parts.values(), replica)

    async def read_if_newer(self, name: str) -> bytes:
        """Return an entry if the log servers may have a change that this view lacks, and otherwise nothing.

        An active view asks too, because it learns only at its next write that another one has taken the lease.

        Raises:
            RequestFailed: the log servers do not answer a standby. An active view goes on with what it has.
        """
        if self._lease is None:
            return b""
        replica = await self._ask(ReadEntries(after=self._head or self.mirror.seen))
        if replica is None and self.is_in_use:
            return b""
        if replica is None:
            raise RequestFailed("the settings cannot be read")
        content = {it.name: it.content for it in replica.entries}.get(name)
        return zlib.decompress(content) if content else b""

    async def confirm(self) -> None:
        """Return when a majority of the log servers has all changes so far."""
        self._waiting.append(written := asyncio.get_running_loop().create_future())
        self._is_awaited.set()
        await written

    def find_stalls(self) -> list[Stall]:
        """Return a stall if the log servers have entries that this node neither has nor can open."""
        if not self.is_replicated or not (count := len(self._locked)):
            return []
        summary = "Replicated settings cannot be opened"
        explanation = f"Another key has sealed {count_of(count, 'document')}. These settings are kept, but not in use."
        advice = (
            "Ask an operator to add the earlier sealing key. Until then, "
            "do not create a setting, because it would replace all stored settings of its kind."
        )
        return [Stall(Reason.UNREADABLE_DATA, summary, explanation, advice, count, self._started_at, "replica")]

    async def run(self) -> None:
        """Run until this is cancelled. Raises `Outdated`."""
        while True:
            self._is_awaited.clear()
            self._waiting = [it for it in self._waiting if not it.done()]
            waiting = list(self._waiting)
            try:
                await self._write_changes()
            except _Failed, OSError:
                self._head = None
                await asyncio.sleep(RETRY_SECONDS if waiting else _INTERVAL_SECONDS)
                continue
            for written in waiting:
                if not written.done():
                    written.set_result(None)
            with suppress(TimeoutError):
                async with asyncio.timeout(_INTERVAL_SECONDS):
                    await self._is_awaited.wait()

    def _merge(self, part: Part, replica: Replica) -> bool:
        """Return whether the part has changed."""
        mark = self._mark
        if self.mirror.can_take(replica):
            # Only damaged files need this before the view reads them. The mirror does the rest.
            return write_entries(part, replica.entries, Origin.REPLICA)
        if mark is not None and mark.id != replica.id:
            # The bucket is from before a restore or a downgrade, so what only it has was deleted since.
            self._unwritten |= {it.name for it in replica.entries if it.content and it.name.startswith(f"{part.kind}/")}
            return False
        newer = [it for it in replica.entries if mark is not None and it.revision > mark.revision]
        has_changed = write_entries(part, newer, Origin.NEWER_REPLICA)
        return write_entries(part, replica.entries, Origin.REPLICA) or has_changed

    async def _write_changes(self) -> None:
        head = self._head or await self._compare(ReadEntries(creates=self._lease is not None))
        if self.write_ahead and not self.is_replicated:
            self.write_ahead.recover()
        self._note_changes(*self._parts)
        while contents := self._prepare_batch():
            head = head if head.id else await self._compare(ReadEntries(creates=True))
            await self._write(head, contents)
        # Any write ends a loss, even if this view had none of the lost entries.
        if self._has_loss or (self._lease and not self._is_leased):
            await self._write_lease(head)
            self._has_loss = False
        if not self.is_replicated and head.id:
            head.write(self._data)
        self.is_replicated = True

    def _note_changes(self, *kinds: str) -> None:
        for kind in kinds:
            self._unwritten |= {f"{kind}/{it}" for it in self._parts[kind].take_changed()}

    def _prepare_batch(self) -> dict[str, bytes]:
        ahead = self.write_ahead
        if ahead is None:
            return self._read_unwritten(*self._parts)
        # A change during the last write must neither overtake its record, nor count as finished.
        self._note_changes(ahead.log_kind, ahead.described_kind)
        if contents := self._read_unwritten(ahead.log_kind, *(it for it in self._parts if it != ahead.log_kind)):
            return contents
        ahead.finish()
        self._note_changes(ahead.log_kind)
        return self._read_unwritten(ahead.log_kind)

    def _read_unwritten(self, *kinds: str) -> dict[str, bytes]:
        """Return the next entries that differ from the log servers'."""
        contents = {}
        size = 0
        for kind in kinds:
            for name in sorted(it for it in self._unwritten if it.startswith(f"{kind}/")):
                content = _pack(self._parts[kind].read(name.partition("/")[2]))
                if _digest(content) == self._digests.get(name, b""):
                    self._unwritten.remove(name)
                    continue
                contents[name] = content
                size = size + len(content)
                if size >= _BATCH_BYTES:
                    return contents
        return contents

    async def _write(self, head: Mark, contents: dict[str, bytes]) -> None:
        for kind in {name.partition("/")[0] for name in contents}:
            self._parts[kind].sync()
        if self.is_replicated:
            # Before the write, so that a restart does not take this view's own entries for newer ones.
            Mark(head.id, head.revision + len(contents)).write(self._data)
        if await self._ask(WriteEntries(contents, head.revision)) is None:
            raise _Failed
        head.revision += len(contents)
        self._locked -= contents.keys()
        self._unwritten -= contents.keys()
        for name, content in contents.items():
            if content:
                self._digests[name] = _digest(content)
            else:
                self._digests.pop(name, None)

    async def _compare(self, request: ReadEntries) -> Mark:
        """Find out what the log servers have, and have every local entry checked against that."""
        if (replica := await self._ask(request)) is None:
            raise _Failed
        head = Mark(replica.id, replica.revision)
        if not self._has_merged and sum(self._merge(part, replica) for part in self._parts.values()):
            raise Outdated
        await self._check_lease(replica, head)
        self._has_merged = True
        self._has_loss = replica.has_loss
        self._digests = {it.name: None if it.has_old_key else _digest(it.content) for it in replica.entries}
        self._locked = {it.name for it in replica.entries if it.content is None}
        for kind, part in self._parts.items():
            self._unwritten |= {f"{kind}/{it}" for it in part.list_ids() if part.read(it)}
        self._head = head
        return head

    async def _check_lease(self, replica: Replica, head: Mark) -> None:
        """Take over from another view, once. A new generation writes its lease only after its entries."""
        self._is_leased = replica.lease == self._lease
        self._has_taken_over |= self._is_leased
        if self._is_leased or not self.mirror.can_take(replica):
            return
        if self._has_taken_over or (self.mirror.take(self._parts.values(), replica) and self.is_in_use):
            raise Outdated
        await self._write_lease(head)

    async def _write_lease(self, head: Mark) -> None:
        if self._lease:
            content = msgspec.msgpack.encode(self._lease)
        else:
            content = b""
        if await self._ask(WriteEntries({LEASE: content}, head.revision)) is None:
            raise _Failed
        head.revision += 1
        self._is_leased = self._has_taken_over = True


def _pack(content: bytes) -> bytes:
    return content and zlib.compress(content, 1)


def _digest(content: bytes | None) -> bytes | None:
    return content and hashlib.sha256(content).digest()
