"""What the node that writes a backup asks of each cell. Most steps are those of `node.backup.attempt.BackupAttempt`."""

from __future__ import annotations

from typing import Final, TypeAlias

import msgspec

from flowplane_engine.node.backup.attempt import LogEnds
from flowplane_engine.node.backup.contents import Manifest, Reason

STEP_TOPIC: Final = "backup"
PIECE_BYTES: Final = 1024 * 1024
# Clients wait during a pause, so it ends by itself if the asking node does not end it.
MAX_PAUSE_SECONDS: Final = 2.0


class _BackupStep(msgspec.Struct, frozen=True, tag=True):
    """Nodes of neighbouring releases exchange steps, so the names must stay, and new fields need a default."""


class OpenPart(_BackupStep, frozen=True):
    """Take part in an attempt of this node, for a cluster with so many partitions."""

    node_id: int
    partitions: int
    is_backup: bool


class AwaitTurn(_BackupStep, frozen=True):
    """Wait until no other attempt uses the node."""


class VerifyNewest(_BackupStep, frozen=True):
    """Return the newest manifest, unless the cell's segments are damaged."""


class CheckChain(_BackupStep, frozen=True):
    """Return a `ChainCheck` of the cell's part of a manifest, or None."""

    previous: Manifest


class ReadEntryChanges(_BackupStep, frozen=True):
    """Read the view's entries since the cell's part of a manifest."""

    previous: Manifest


class TakeSnapshots(_BackupStep, frozen=True):
    """Prepare a new chain."""

    is_urgent: bool


class CountRunning(_BackupStep, frozen=True):
    """Count the running work for this time."""

    time: int


class PauseAppends(_BackupStep, frozen=True):
    """Begin or end a pause."""

    is_paused: bool


class FindEachEnd(_BackupStep, frozen=True):
    """Return the last position of each of the cell's logs."""


class ContinueChain(_BackupStep, frozen=True):
    """Upload the cell's next segment, and return its part of the next manifest."""

    previous: Manifest
    ends: LogEnds


class ExportFirstSegment(_BackupStep, frozen=True):
    """Complete the files of the new chain, which belong into this folder of the archive."""

    folder: str
    ends: LogEnds


class UploadFirstSegment(_BackupStep, frozen=True):
    """Upload those files, and return the cell's part of the manifest."""


class ReadIndex(_BackupStep, frozen=True):
    """Return up to `PIECE_BYTES` of the request index of the segment that the cell has added to a chain."""

    chain: str
    partition: int
    offset: int


class RecordArchived(_BackupStep, frozen=True):
    """Note that a manifest with this part is in the store."""

    part: Manifest


class UploadErasures(_BackupStep, frozen=True):
    """Store the cell's erasures."""


class ClosePart(_BackupStep, frozen=True):
    """Stop any running step, and delete the attempt's files."""


PartStep: TypeAlias = (
    AwaitTurn
    | VerifyNewest
    | CheckChain
    | ReadEntryChanges
    | TakeSnapshots
    | CountRunning
    | PauseAppends
    | FindEachEnd
    | ContinueChain
    | ExportFirstSegment
    | UploadFirstSegment
    | ReadIndex
    | RecordArchived
    | UploadErasures
)
AnyStep: TypeAlias = OpenPart | PartStep | ClosePart


class StepRequest(msgspec.Struct, frozen=True):
    """A step, with the random name of its attempt."""

    attempt: str
    step: AnyStep


class StepOutcome(msgspec.Struct, frozen=True):
    """A step's encoded result, or why it has failed.

    Attributes:
        is_temporary: another attempt may succeed.
        lacks_records: a log no longer has the records that the chain needs.
    """

    result: bytes = b""
    failure: Reason | None = None
    is_temporary: bool = False
    lacks_records: bool = False
