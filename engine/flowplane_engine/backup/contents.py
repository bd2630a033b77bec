"""The files of a backup, and the reasons why an upload or download can fail."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Final

import msgspec

if TYPE_CHECKING:
    from pathlib import Path

# It is written last, so a backup without it does not exist.
MANIFEST: Final = "manifest.json"


class StoredFile(msgspec.Struct, frozen=True):
    """A file of a backup, as it was written."""

    size: int
    sha256: str


class PartitionContent(msgspec.Struct, frozen=True):
    """A partition in a backup. `position` is its last record; its log holds those after `snapshot_position`."""

    snapshot_position: int
    position: int


def file_names(partition: int) -> tuple[str, str]:
    """Return the names of a partition's snapshot and log in a backup."""
    suffix = "" if partition == 1 else f"-{partition}"
    return f"snapshot{suffix}", f"log{suffix}"


class Manifest(msgspec.Struct, omit_defaults=True):
    """The metadata of a backup. It contains no workflow data.

    Attributes:
        taken_at: when the backup started, in milliseconds since 1970.
        snapshot_position, position: those of the first partition, as in `PartitionContent`.
    """

    format: int
    release: str
    taken_at: int
    snapshot_position: int
    position: int
    files: dict[str, StoredFile] = {}
    further_partitions: list[PartitionContent] = []

    @property
    def partitions(self) -> dict[int, PartitionContent]:
        """All partitions, by their numbers."""
        return dict(enumerate([PartitionContent(self.snapshot_position, self.position), *self.further_partitions], 1))

    @property
    def file_names(self) -> list[str]:
        """The files that belong to the backup, besides the manifest."""
        return [name for partition in self.partitions for name in file_names(partition)]

    @classmethod
    def read(cls, folder: Path) -> Manifest:
        """Read the manifest from a backup folder."""
        return msgspec.json.decode((folder / MANIFEST).read_bytes(), type=cls)

    def write(self, folder: Path) -> None:
        """Write the manifest to a backup folder."""
        (folder / MANIFEST).write_bytes(msgspec.json.encode(self))


class Reason(StrEnum):
    """Why a backup was not written or fetched."""

    NO_STORE = "no_store"
    STORE_UNREACHABLE = "store_unreachable"
    STORE_REFUSED = "store_refused"
    NUMBER_TAKEN = "number_taken"
    BACKUP_MISSING = "backup_missing"
    BACKUP_DAMAGED = "backup_damaged"
    NEWER_FORMAT = "newer_format"
    OTHER_PARTITIONS = "other_partitions"
    DATA_NOT_KEPT = "data_not_kept"
    DISK_FULL = "disk_full"
    TIMED_OUT = "timed_out"
    NODE_FAILED = "node_failed"


class TransferFailed(Exception):
    """A backup was not written or fetched. The node's own data is unchanged."""

    def __init__(self, reason: Reason) -> None:
        super().__init__(reason.value)
        self.reason = reason
