"""Copies the files of this node's view or of another one's, for a backup or a standby."""

from __future__ import annotations

import asyncio
import logging
import secrets
import shutil
import subprocess
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.backup.contents import Reason, TransferFailed
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.history import (
    CHECKPOINT_MODULE,
    DAMAGED_CHECKPOINT,
    ORIGINALS,
    Checkpoint,
    ReadCheckpoint,
)
from flowplane_engine.storage.disk import FULL_BYTES
from flowplane_engine.support.children import exit_with_parent, python_command
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.files import write_durably
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.view_host.view_child import ViewChild
    from flowplane_engine.storage.versions import DataVersions

logger = logging.getLogger(__name__)

# Small enough not to delay the heartbeats and appends on the same connection.
_PIECE_BYTES: Final = 512 * 1024
_PIECE_SECONDS: Final = 10.0
_COPY_SECONDS: Final = 600.0
_POLL_SECONDS: Final = 0.02
# A checkpoint needs disk space for the copy, and for the packed copy that a backup uploads.
_SPACE_FACTOR: Final = 1.5


class Checkpoints:
    """A node keeps one checkpoint at a time for its peers, because each takes as much disk as the view."""

    def __init__(self, node: Node, data: Path, versions: DataVersions, child: ViewChild) -> None:
        # Whether the last checkpoint or scrub of this node's own files has found damage.
        self.has_damage = False
        self._node = node
        self._data = data
        self._versions = versions
        self._origin = versions.current.name
        self._child = child
        self._serving = asyncio.Lock()
        self._offers: dict[str, _Offer] = {}

    async def take(self, node_id: int, folder: Path, stack: ExitStack) -> Checkpoint:
        """Copy a node's files into a folder, which the caller empties when the stack closes.

        Raises:
            Unavailable, TransferFailed, OSError: there is no copy.
        """
        if node_id == self._node.layout.node_id:
            return await self._copy_own(folder, stack)
        reader = secrets.token_hex(8)
        reply = await self._ask(
            node_id, ReadCheckpoint(reader, free_bytes=self._node.capacity.disk.free_bytes), _COPY_SECONDS
        )
        checkpoint = msgspec.msgpack.decode(reply, type=Checkpoint)
        stack.enter_context(self._borrowing(sum(checkpoint.sizes.values())))
        for name in ORIGINALS.keys() & checkpoint.sizes.keys():
            with (folder / name).open("wb") as file:
                while file.tell() < checkpoint.sizes[name]:
                    file.write(await self._ask(node_id, ReadCheckpoint(reader, name, file.tell()), _PIECE_SECONDS))
        return checkpoint

    async def serve(self, request: ReadCheckpoint) -> bytes:
        """Answer another node's `take`."""
        try:
            if request.name:
                return self._offers[request.reader].read(request.name, request.offset)
            if not self.fits_into(request.free_bytes):
                logger.warning("checkpoint_not_served reason=peer_lacks_room")
                return b""
            with ExitStack() as stack:
                await self._serving.acquire()
                stack.callback(self._serving.release)
                folder = self.make_folder(stack)
                checkpoint = await self._copy_own(folder, stack)
                if checkpoint.sizes:
                    stack.callback(self._offers.pop, request.reader)
                    self._offers[request.reader] = _Offer(folder, checkpoint, stack.pop_all())
                return messages.encode(checkpoint)
        except (Unavailable, TransferFailed, OSError, KeyError) as error:
            if isinstance(error, TransferFailed):
                reason: str = error.reason
            else:
                reason = describe_failure(error)
            logger.warning("checkpoint_not_served reason=%s", reason)
            return b""

    async def scrub(self) -> None:
        """Look for damage without making a copy. Raises `Unavailable` and `OSError`."""
        async with self._serving:
            self._note_damage((await self._run()).damaged_files)

    async def forget_damage(self) -> None:
        """Call this when the files have been replaced. It waits for a scrub of the old ones. Raises `OSError`."""
        async with self._serving:
            self._note_damage([])

    def list_reports(self) -> list[Path]:
        """Return the files that report damage."""
        return list(self._data.glob(f"{DAMAGED_CHECKPOINT}*"))

    def fits_into(self, free_bytes: int) -> bool:
        """Return whether a disk has space for a checkpoint of this node's files."""
        return _fits(self._measure(), free_bytes)

    def make_folder(self, stack: ExitStack) -> Path:
        """Return an empty folder that is deleted when the stack closes."""
        folder = self._versions.make_scratch_folder()
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        return folder

    async def _ask(self, node_id: int, request: ReadCheckpoint, seconds: float) -> bytes:
        with suppress(NotLeader):
            if reply := await self._node.call_view(node_id, messages.encode(request), seconds):
                return reply
        raise Unavailable("The other node has no checkpoint.")

    async def _copy_own(self, folder: Path, stack: ExitStack) -> Checkpoint:
        if not (size := self._measure()):
            return Checkpoint()
        stack.enter_context(self._borrowing(size))
        checkpoint = await self._run(self._origin, folder)
        self._note_damage(checkpoint.damaged_files)
        return checkpoint

    def _note_damage(self, files: list[str]) -> None:
        """Record which files are damaged.

        The view may never read a damaged page itself. So a report file makes it show a stall, until a check finds no
        damage.
        """
        self.has_damage = bool(files)
        for earlier in self.list_reports():
            earlier.unlink()
        if files:
            write_durably(self._data / f"{DAMAGED_CHECKPOINT}{read_wall_ms()}", " and ".join(files).encode())

    def _measure(self) -> int:
        size = 0
        for original in ORIGINALS.values():
            for file in self._data.glob(f"{original}*"):
                with suppress(FileNotFoundError):
                    size += file.stat().st_size
        return size

    async def _run(self, *arguments: str | Path) -> Checkpoint:
        with self._start(*arguments) as process:
            try:
                while process.poll() is None:
                    await asyncio.sleep(_POLL_SECONDS)
            finally:
                process.kill()
            if process.returncode or process.stdout is None:
                raise Unavailable("The view's files were not copied.")
            return msgspec.json.decode(process.stdout.read(), type=Checkpoint)

    def _start(self, *arguments: str | Path) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [*python_command(CHECKPOINT_MODULE), self._data, *arguments],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            process_group=0,
            preexec_fn=exit_with_parent(),  # noqa: PLW1509 - it only makes two system calls
        )

    @contextmanager
    def _borrowing(self, size: int) -> Iterator[None]:
        needed = int(_SPACE_FACTOR * size)
        if not _fits(size, self._node.capacity.disk.free_bytes):
            raise TransferFailed(Reason.DISK_FULL)
        self._child.borrowed_bytes += needed
        try:
            yield
        finally:
            self._child.borrowed_bytes -= needed


def _fits(size: int, free_bytes: int) -> bool:
    return not size or _SPACE_FACTOR * size + 2 * FULL_BYTES <= free_bytes


class _Offer:
    """A checkpoint that is deleted when it has been read, or when its reader has gone silent."""

    def __init__(self, folder: Path, checkpoint: Checkpoint, stack: ExitStack) -> None:
        self._files = {name: folder / name for name in checkpoint.sizes}
        self._unread_bytes = sum(checkpoint.sizes.values())
        self._stack = stack
        self._end = asyncio.get_running_loop().call_later(_PIECE_SECONDS, stack.close)

    def read(self, name: str, offset: int) -> bytes:
        with self._files[name].open("rb") as file:
            file.seek(offset)
            piece = file.read(_PIECE_BYTES)
        self._unread_bytes -= len(piece)
        self._end.cancel()
        seconds = _PIECE_SECONDS if self._unread_bytes else 0
        self._end = asyncio.get_running_loop().call_later(seconds, self._stack.close)
        return piece
