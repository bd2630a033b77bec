"""Takes a backup while the node keeps serving."""

from __future__ import annotations

import asyncio
import shutil
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine import __version__
from flowplane_engine.backup.contents import Manifest, PartitionContent, Reason, TransferFailed, file_names
from flowplane_engine.backup.location import BackupName
from flowplane_engine.backup.transfer import Transfer
from flowplane_engine.log import frames
from flowplane_engine.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.snapshotting import SnapshotFailed

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.backup.location import StoreSettings
    from flowplane_engine.node.node import Node
    from flowplane_engine.node.versions import DataVersions

_EXPORT_ERRORS: Final = (Unavailable, SnapshotFailed, LogDamaged, LogUnavailable)
# Together these outlast an election of the log servers.
_CLUSTER_RETRIES: Final = 8
_RETRY_SECONDS: Final = 2.0


async def take_backup(node: Node, versions: DataVersions, store: StoreSettings | None, number: int) -> None:
    """Back up everything that has been acknowledged so far.

    Raises:
        TransferFailed, OSError: the backup was not written.
    """
    if store is None:
        raise TransferFailed(Reason.NO_STORE)
    taken_at = time.time_ns() // 1_000_000
    folder = versions.make_scratch_folder()
    try:
        first, *further = await _export_patiently(node, folder)
        manifest = Manifest(node.layout.format, __version__, taken_at, first.snapshot_position, first.position)
        manifest.further_partitions = further
        manifest.write(folder)
        await Transfer("upload", store, BackupName(store.prefix, number), str(folder)).run()
    except _EXPORT_ERRORS as error:
        raise TransferFailed(Reason.DISK_FULL if node.capacity.disk.is_low else Reason.NODE_FAILED) from error
    finally:
        shutil.rmtree(folder, ignore_errors=True)


async def _export_patiently(node: Node, folder: Path) -> list[PartitionContent]:
    """In a cluster, a change of leader may interrupt an export, and is no reason to fail."""
    for _ in range(_CLUSTER_RETRIES if node.layout.is_cluster else 0):
        with suppress(*_EXPORT_ERRORS):
            return await _export(node, folder)
        for file in folder.iterdir():
            file.unlink()
        await asyncio.sleep(_RETRY_SECONDS)
    return await _export(node, folder)


async def _export(node: Node, folder: Path) -> list[PartitionContent]:
    """Write new snapshots and the records after them into a folder."""
    # New ones come from memory, so no damage of older files gets into a backup.
    starts = await node.take_snapshots()
    for partition, position in starts.items():
        node.replicas[partition].snapshots.link(position, folder / file_names(partition)[0])
    # Only after all snapshots, so that none of them is later than this moment.
    ends, contents = await node.find_ends(), []
    for partition, start in starts.items():
        log, position = node.replicas[partition].log, start
        with (folder / file_names(partition)[1]).open("wb") as file:
            async for record in log.read(start, ends[partition]):
                position += 1
                file.write(frames.wrap(position, record))
        contents.append(PartitionContent(start, position))
    return contents
