"""The view's files as nodes handle them: copied for a backup or a standby, and left for the view by a restore."""

from __future__ import annotations

from typing import Final

import msgspec

CHECKPOINT_MODULE: Final = "flowplane_engine.view.checkpoint"
# The names in a checkpoint, in a backup, and in the folder of a restored history.
HISTORY_COPY: Final = "view.db"
EVENTS_COPY: Final = "events.db"
EVENT_RECORDS: Final = "event-log"
# A record at this position of that file holds the time, in digits, up to which the backup lacks events.
GAP_POSITION: Final = 0
REPLAY_PLAN: Final = "plan.json"
# A list of the entries with the notes on tasks. For a point in time, it has those from before and from after that time.
RESTORED_NOTES: Final = "notes.json"
# A file of this name in the data folder, followed by the time, names what a checkpoint or scrub has found damaged.
DAMAGED_CHECKPOINT: Final = "checkpoint.damaged-"
# Where each copy comes from in the data folder. Events go first, so that no monitor is ahead of the history.
ORIGINALS: Final = {EVENTS_COPY: "events/events.db", HISTORY_COPY: "view/view.db"}


class Checkpoint(msgspec.Struct):
    """The sizes of the copied files, and the last record that they have of each partition and event log.

    Attributes:
        damaged_files: the paths, in the data folder, of the files that were left out for their damage.
        lacks_events: the file of events was left out.
    """

    sizes: dict[str, int] = {}
    positions: dict[int, int] = {}
    event_positions: dict[str, int] = {}
    damaged_files: list[str] = []
    lacks_events: bool = False


class ReadCheckpoint(msgspec.Struct, tag="ReadCheckpoint"):
    """Asks a node for a piece of a file, or without a name for a new `Checkpoint`. An empty reply is a refusal.

    Attributes:
        free_bytes: of the reader's disk, so that nothing is copied in vain.
    """

    reader: str
    name: str = ""
    offset: int = 0
    free_bytes: int = 0


class PartitionPlan(msgspec.Struct):
    """A partition's files in a restored backup, its last restored record, and the position that the new log follows."""

    snapshot: str
    snapshot_position: int
    logs: list[str]
    end: int
    continues_at: int


class ReplayPlan(msgspec.Struct):
    """What brings a backup's checkpoint up to the restored time.

    Attributes:
        is_move: all else continues too.
        expects_history: the backup is of a release that backs up its history, so a gap in the replay is a loss.
        taken_at: the backup's time, on the clock of the node that took it.
    """

    partitions: dict[int, PartitionPlan]
    until: int | None
    is_move: bool = False
    lacks_checkpoint: bool = False
    expects_history: bool = False
    taken_at: int = 0
