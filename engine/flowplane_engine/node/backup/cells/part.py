"""One cell's part of a backup of several cells."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, assert_never

from flowplane_engine.core.tables.snapshot_rows import read_tables
from flowplane_engine.node.backup.attempt import OwnAttempt
from flowplane_engine.node.backup.cell_archive import CellInterrupted
from flowplane_engine.node.backup.cells import steps
from flowplane_engine.node.backup.cells.request_index import IndexWriter, PartitionsChanged
from flowplane_engine.node.backup.contents import file_names, name_index
from flowplane_engine.node.backup.transfer import Append
from flowplane_engine.storage.log import frames
from flowplane_engine.storage.records import RecordReader
from flowplane_engine.storage.snapshots import read_snapshot

if TYPE_CHECKING:
    from collections.abc import AsyncIterator
    from contextlib import ExitStack
    from pathlib import Path

    from flowplane_engine.node.backup.cell_archive import CellArchive
    from flowplane_engine.node.backup.contents import Chain, Manifest
    from flowplane_engine.storage.log.stream import Log


class CellPart(OwnAttempt):
    """Uploads this cell's segments without a manifest, and writes their request index."""

    def __init__(self, archive: CellArchive, stack: ExitStack, opening: steps.OpenPart) -> None:
        """Raises `CellInterrupted` while a partition is being added."""
        super().__init__(archive, stack, is_backup=opening.is_backup)
        known = {self._node.growth.recorded, *(replica.known_partitions for replica in self._replicas)}
        if known != {opening.partitions}:
            raise CellInterrupted
        self._index_folders: dict[str, Path] = {}
        self._pause: asyncio.TimerHandle | None = None
        stack.callback(self._end_pause)

    async def run(self, step: steps.PartStep) -> object:
        """Do a step, and return its result."""
        match step:
            case steps.AwaitTurn():
                await self._archive.writing.acquire()
                self._stack.callback(self._archive.writing.release)
            case steps.VerifyNewest():
                return await self.find_newest(is_urgent=False)
            case steps.CheckChain():
                return await self.check_chain(step.previous)
            case steps.ReadEntryChanges():
                await self.read_changes(step.previous)
            case steps.TakeSnapshots():
                await self.take_snapshots(is_urgent=step.is_urgent)
            case steps.CountRunning():
                # A count that was taken at that very time is more exact.
                if all(counts.at != step.time for counts in self._archive.counts):
                    self._archive.count(step.time)
                # Every release sends this step just before it asks for the ends.
                await self._node.confirm_ends()
            case steps.PauseAppends():
                self._end_pause()
                if step.is_paused:
                    self._node.pause_appends(is_paused=True)
                    self._pause = asyncio.get_running_loop().call_later(steps.MAX_PAUSE_SECONDS, self._end_pause)
            case steps.FindEachEnd():
                return await self._node.find_each_end()
            case steps.ContinueChain():
                return await self.continue_chain(step.previous, step.ends, None)
            case steps.ExportFirstSegment():
                await self.export_first_segment(step.folder, step.ends)
            case steps.UploadFirstSegment():
                return await self.upload_first_segment(None)
            case steps.ReadIndex():
                with (self._index_folders[step.chain] / name_index(step.partition)).open("rb") as file:
                    file.seek(step.offset)
                    return file.read(steps.PIECE_BYTES)
            case steps.RecordArchived():
                self._archive.record_archived(step.part)
            case steps.UploadErasures():
                await self.upload_erasures()
            case _:
                assert_never(step)
        return None

    def _end_pause(self) -> None:
        if self._pause is not None:
            self._pause.cancel()
            self._pause = None
            self._node.pause_appends(is_paused=False)

    async def _export_log(self, chain: Chain, log: Log, after: int, through: int, folder: Path) -> int:
        if chain.name not in self._index_folders:
            self._index_folders[chain.name] = self._stack.enter_context(self._archive.scratch_folder())
        snapshot_name, log_name = file_names(log.partition)
        with (self._index_folders[chain.name] / name_index(log.partition)).open("wb") as file:
            index = IndexWriter(file)
            if not chain.segments:
                # The checksum of a large file would hold up the clients.
                snapshot = await asyncio.to_thread(read_snapshot, folder / snapshot_name, after)
                index.add_snapshot(after, read_tables(snapshot.state).other_partitions)
            try:
                return await export_batches(log.read(after, through), after, folder / log_name, index)
            except PartitionsChanged:
                raise CellInterrupted from None

    async def _upload(self, manifest: Manifest, folder: Path, number: int | None) -> Manifest:
        # An idle cell needs no subprocess.
        if not any(file.stat().st_size for file in folder.iterdir()):
            return manifest
        return await self._archive.upload(manifest, folder, Append(None, writes_point=False))


async def export_batches(records: AsyncIterator[bytes], after: int, target: Path, index: IndexWriter) -> int:
    """Write the records that follow a position into a file and an index, and return the last one's position.

    An unfinished batch was not acknowledged. It is left to the next segment, whose index needs all its records.
    """
    reader = RecordReader()
    position = after
    end = after
    end_offset = 0
    with target.open("wb") as file:
        async for record in records:
            position += 1
            file.write(frames.wrap(position, record))
            if (batch := reader.read(record)) is not None:
                index.add_batch(position, batch)
                end = position
                end_offset = file.tell()
        file.truncate(end_offset)
    index.flush()
    return end
