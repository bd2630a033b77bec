"""A process that writes an ordinary snapshot from a checkpoint. Its arguments are a folder, a position and a format.

Truncation, backups, other nodes and other releases use only snapshots. A fork could not write this one, because
SQLite's connections must not cross a fork.
"""

from __future__ import annotations

import sys
from pathlib import Path

from flowplane_engine.core.state.snapshot import add_store
from flowplane_engine.core.tables.snapshot_rows import read_tables
from flowplane_engine.storage.page_file import PageFile
from flowplane_engine.storage.paging import read_checkpoint
from flowplane_engine.storage.snapshots import PAGES, SnapshotDamaged, SnapshotFolder
from flowplane_engine.support.redaction import describe_failure


def export(folder: Path, position: int, data_format: int) -> None:
    """Write the snapshot, without publishing it. Once its file exists, the node may write further checkpoints."""
    snapshots, file = SnapshotFolder(folder, lambda: data_format), PageFile(folder / PAGES, is_read_only=True)
    try:
        checkpoint, head = read_checkpoint(file, snapshots)
        if checkpoint.position != position:
            raise SnapshotDamaged("the checkpoint has another position")
        snapshots.write(position, lambda: add_store(read_tables(head.state), file, checkpoint.totals))
        file.check_entries(checkpoint.entry_sum)
        # The previous snapshot is about to be the only fallback, and a start from a checkpoint has not read it.
        snapshots.load_newest()
        snapshots.set_damaged_aside()
    finally:
        file.close()


if __name__ == "__main__":
    try:
        export(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))
    except Exception as error:  # noqa: BLE001 - its own message may hold workflow data
        sys.exit(f"page_export_failed reason={describe_failure(error)}")
