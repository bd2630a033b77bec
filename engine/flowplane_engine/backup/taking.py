"""Takes a backup while the node keeps serving."""

from __future__ import annotations

import shutil
import time
from typing import TYPE_CHECKING

from flowplane_engine import __version__
from flowplane_engine.backup.contents import LOG, SNAPSHOT, Manifest, Reason, TransferFailed
from flowplane_engine.backup.location import BackupName
from flowplane_engine.backup.transfer import Transfer
from flowplane_engine.log.errors import LogDamaged, LogUnavailable
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.folder import FORMAT
from flowplane_engine.node.snapshotting import SnapshotFailed

if TYPE_CHECKING:
    from flowplane_engine.backup.location import StoreSettings
    from flowplane_engine.node.node import Node
    from flowplane_engine.node.versions import DataVersions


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
        snapshot_position, position = await node.export(folder / SNAPSHOT, folder / LOG)
        Manifest(FORMAT, __version__, taken_at, snapshot_position, position).write(folder)
        await Transfer("upload", store, BackupName(store.prefix, number), str(folder)).run()
    except (Unavailable, SnapshotFailed, LogDamaged, LogUnavailable) as error:
        raise TransferFailed(Reason.DISK_FULL if node.capacity.disk.is_low else Reason.NODE_FAILED) from error
    finally:
        shutil.rmtree(folder, ignore_errors=True)
