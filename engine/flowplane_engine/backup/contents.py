"""What a backup is made of, and why one may not get into its store or out of it."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Final

import msgspec

if TYPE_CHECKING:
    from pathlib import Path

SNAPSHOT: Final = "snapshot"
LOG: Final = "log"
# It is written last, so a backup without it does not exist.
MANIFEST: Final = "manifest.json"


class StoredFile(msgspec.Struct, frozen=True):
    """A file of a backup, as it was written."""

    size: int
    sha256: str


class Manifest(msgspec.Struct):
    """Describes a backup, without anything of its content.

    Attributes:
        taken_at: when it was begun, in milliseconds since 1970.
        position: the last record in it. The log holds those behind `snapshot_position`.
    """

    format: int
    release: str
    taken_at: int
    snapshot_position: int
    position: int
    files: dict[str, StoredFile] = {}

    @classmethod
    def read(cls, folder: Path) -> Manifest:
        """Read it from the folder of a backup's files."""
        return msgspec.json.decode((folder / MANIFEST).read_bytes(), type=cls)

    def write(self, folder: Path) -> None:
        """Write it beside the backup's files."""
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
    DATA_NOT_KEPT = "data_not_kept"
    DISK_FULL = "disk_full"
    TIMED_OUT = "timed_out"
    NODE_FAILED = "node_failed"


class TransferFailed(Exception):
    """A backup was not written or fetched. The node's own data is as it was."""

    def __init__(self, reason: Reason) -> None:
        super().__init__(reason.value)
        self.reason = reason
