"""The files of a backup, and the reasons why an upload or download can fail."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine import __version__
from flowplane_engine.protocol.history import EVENT_RECORDS, ORIGINALS

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.storage.layout import Layout

# It is written last, so a backup without it does not exist.
MANIFEST: Final = "manifest.json"
# docs/reference/releases.md lists the formats. Backups of formats 1 and 2 have their own files, and share nothing.
BACKUP_FORMAT: Final = 5
# Only a backup of several cells needs more than this.
ONE_CELL_FORMAT: Final = 4
# Earlier releases can restore a chain without the view's data.
_WITHOUT_VIEW: Final = 3
ENTRIES_FILE: Final = "documents"
ERASURES_FILE: Final = "erasures"
# Where a transfer leaves the numbers of the backups that it has found damaged.
DAMAGED_BACKUPS: Final = "damaged-backups"
# What a chain's first segment has in place of its predecessor's digest.
NO_DIGEST: Final = "0" * 64
MAX_COUNTS: Final = 1440


class StoredFile(msgspec.Struct, frozen=True):
    """A file of a backup of format 1 or 2, as it was written."""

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


def name_earlier_log(partition: int) -> str:
    """Return the name of the records between the view's checkpoint and a partition's snapshot."""
    return f"earlier-log-{partition}"


def name_index(partition: int) -> str:
    """Return the name of a partition's request index (`node.backup.cells.request_index`)."""
    return f"requests-{partition}"


class Chain(msgspec.Struct):
    """The segments that a manifest refers to (`node.backup.segments`).

    Attributes:
        chain: the folder of the segments. With several cells, it lies below the one with the chain's name.
        since: the time of the first segment, in milliseconds since 1970.
        first_ends: each log's position in the first segment.
        checksums: the checksum of each log's last record, by which a node knows that its log continues the chain.
        size, snapshot_size: the bytes of all files and of the snapshots among them, unpacked.
        entries: the origin and revision of the view's entries in the chain (`node.backup.entries`).
        events: the id of the event log, and the position of its last record in the chain.
        generation, checkpoint_size: describe the view's files in the first segment (`node.backup.view_data`).
        clean_at: when the last erasure before the chain's beginning was finished (`node.backup.erasures`).
        has_gap: the first segment lacks a part of the history or the events, which a new chain may have.
    """

    chain: str
    since: int
    snapshot_size: int
    first_ends: list[int]
    checksums: list[int | None] = []
    segments: int = 0
    digest: str = NO_DIGEST
    size: int = 0
    entries: tuple[str, int] | None = msgspec.field(default=None, name="documents")
    events: tuple[str, int] | None = None
    generation: int = 0
    checkpoint_size: int = 0
    clean_at: int = 0
    has_gap: bool = False

    @property
    def name(self) -> str:
        """The name that all cells share."""
        return self.chain.partition("/")[0]

    @property
    def lacks_checkpoint(self) -> bool:
        """Whether the chain began without disk space for the view's files. It then records a gap in their place."""
        return self.checkpoint_size > 0 and not self.generation

    @property
    def has_view_data(self) -> bool:
        """Whether it has settings, events or history."""
        return bool(self.entries or self.events or self.checkpoint_size)


class Counts(msgspec.Struct, frozen=True):
    """What was running from a time on. Called instances do not count, and `processes` counts versions."""

    at: int
    instances: int
    jobs: int
    timers: int
    subscriptions: int
    incidents: int
    processes: int


class _AnyManifest(msgspec.Struct):
    """The manifest fields common to all releases."""

    format: int


class Manifest(msgspec.Struct, omit_defaults=True):
    """The metadata of a backup or a restore point. It contains no workflow data.

    Attributes:
        taken_at: it has every command that was acknowledged before this time, in milliseconds since 1970.
        snapshot_position, position: those of the first partition, as in `PartitionContent`.
        counts: the running work, as counted since the previous manifest.
        until: a restore leaves out the records after this time.
        message_partitions: 0 unless partitions were added. A partition that is younger than the chain has no snapshot.
        keeps_connector_jobs: the cluster's connectors are off by default.
        keeps_agent_jobs: the same for its agents alone.
        cells: with several cells, the part of each one. `archive` then has only the request index.
        first_partition: in such a part, the cell's lowest partition.
    """

    format: int
    release: str
    taken_at: int
    snapshot_position: int
    position: int
    files: dict[str, StoredFile] = {}
    further_partitions: list[PartitionContent] = []
    archive: Chain | None = None
    counts: list[Counts] = []
    until: int | None = None
    message_partitions: int = 0
    keeps_connector_jobs: bool = False
    keeps_agent_jobs: bool = False
    cells: list[Manifest] = []
    first_partition: int = 1

    @classmethod
    def begin(cls, chain: Chain, contents: dict[int, PartitionContent]) -> Manifest:
        """Return a manifest for these partitions, as of the chain's beginning."""
        first, *further = contents.values()
        positions = first.snapshot_position, first.position
        if chain.has_view_data:
            needed = ONE_CELL_FORMAT
        else:
            needed = _WITHOUT_VIEW
        return cls(
            needed,
            __version__,
            chain.since,
            *positions,
            further_partitions=further,
            archive=chain,
            first_partition=min(contents),
        )

    @classmethod
    def decode(cls, content: bytes) -> Manifest:
        """Read a manifest from the store. Raises `TransferFailed`."""
        try:
            if msgspec.json.decode(content, type=_AnyManifest).format > BACKUP_FORMAT:
                raise TransferFailed(Reason.NEWER_FORMAT)
            return msgspec.json.decode(content, type=cls)
        except msgspec.MsgspecError, UnicodeError:
            raise TransferFailed(Reason.BACKUP_DAMAGED) from None

    def encode(self) -> bytes:
        """Return the manifest as JSON."""
        return msgspec.json.encode(self)

    def fits(self, layout: Layout) -> bool:
        """Return whether the backup assigns messages to the same partitions as this layout does."""
        return (self.message_partitions or len(self.partitions)) == layout.message_partitions

    def fits_cells(self, layout: Layout) -> bool:
        """Return whether this layout leaves each of the backup's partitions in its cell."""
        if self.cells:
            return len(self.cells[0].partitions) == layout.cell_size and len(self.cells) <= layout.cells
        return not layout.cell_size or len(self.partitions) <= layout.cell_size

    def find_part(self, cell: int) -> Manifest | None:
        """Return the manifest of one cell's data, or None if that cell was added later."""
        parts = dict(enumerate(self.cells or [self], 1))
        if cell not in parts:
            return None
        return msgspec.structs.replace(parts[cell], until=self.until)

    def list_needed(self, cell: int) -> list[Manifest]:
        """Return the manifests whose files a node of this cell needs for a restore."""
        part = self.find_part(cell)
        if part is None:
            return []
        if self.cells:
            return [part, self]
        return [part]

    @property
    def ends(self) -> dict[int, int]:
        """Each partition's last position."""
        return {partition: content.position for partition, content in self.partitions.items()}

    @property
    def partitions(self) -> dict[int, PartitionContent]:
        """All partitions, by their numbers."""
        first = PartitionContent(self.snapshot_position, self.position)
        return dict(enumerate([first, *self.further_partitions], self.first_partition))

    @property
    def file_names(self) -> list[str]:
        """The files that belong to the backup, besides the manifest."""
        if self.cells:
            return list(map(name_index, self.partitions))
        names: list[str] = []
        for partition in self.partitions:
            names.extend(file_names(partition))
        of_view = [ENTRIES_FILE, EVENT_RECORDS, *ORIGINALS, *map(name_earlier_log, self.partitions)]
        if self.archive and self.archive.has_view_data:
            return names + of_view
        return names

    @classmethod
    def read(cls, folder: Path) -> Manifest:
        """Read the manifest from a backup folder."""
        return msgspec.json.decode((folder / MANIFEST).read_bytes(), type=cls)

    def write(self, folder: Path) -> None:
        """Write the manifest to a backup folder."""
        (folder / MANIFEST).write_bytes(self.encode())


class Reason(StrEnum):
    """Why a backup was not written or fetched."""

    NO_STORE = "no_store"
    STORE_UNREACHABLE = "store_unreachable"
    STORE_BUSY = "store_busy"
    STORE_REFUSED = "store_refused"
    NUMBER_TAKEN = "number_taken"
    BACKUP_MISSING = "backup_missing"
    TIME_NOT_ARCHIVED = "time_not_archived"
    BACKUP_DAMAGED = "backup_damaged"
    NEWER_FORMAT = "newer_format"
    OTHER_PARTITIONS = "other_partitions"
    OTHER_CELLS = "other_cells"
    CELL_UNAVAILABLE = "cell_unavailable"
    ERASURES_LOCKED = "erasures_locked"
    REPLACED = "replaced"
    NOT_FROZEN = "not_sealed"
    FOLDER_NOT_EMPTY = "folder_not_empty"
    DATA_NOT_KEPT = "data_not_kept"
    DISK_FULL = "disk_full"
    TIMED_OUT = "timed_out"
    NODE_FAILED = "node_failed"


class TransferFailed(Exception):
    """A backup was not written or fetched. The node's own data is unchanged."""

    def __init__(self, reason: Reason) -> None:
        super().__init__(reason.value)
        self.reason = reason
