"""The view's settings as entries, which its node replicates and backs up without reading them."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.support.file_errors import read_unless_lost

if TYPE_CHECKING:
    from pathlib import Path

# The entries that say how far a source has read.
OFFSETS: Final = "offsets"
# The same for an export.
EXPORTED: Final = "exported"
# The comments and drafts of tasks. They go back with their tasks, so a restore leaves them beside the history.
NOTES: Final = "task_notes"
# The entry with a cluster's `Lease`. It is not encrypted, so that nodes with different keys agree on it.
LEASE: Final = "lease"


class Entry(msgspec.Struct):
    """Its name is KIND/ID. Its content is empty if it was deleted, and None if no key of this node decrypts it."""

    name: str
    content: bytes | None
    revision: int = 0
    has_old_key: bool = False


class Lease(msgspec.Struct):
    """Names the one view that may write. It also says that the bucket has all entries of this generation."""

    generation: int
    holder: str


class Replica(msgspec.Struct):
    """What the log servers have: the bucket's id, which is "" without one, its last revision, and entries.

    With `has_loss`, damage has cost all servers an entry, so one that is missing may not have been deleted.
    """

    id: str = ""
    revision: int = 0
    entries: list[Entry] = msgspec.field(default_factory=list, name="documents")
    has_loss: bool = False

    @property
    def lease(self) -> Lease | None:
        """The lease, if it is among the entries."""
        contents = [it.content for it in self.entries if it.name == LEASE and it.content]
        return msgspec.msgpack.decode(contents[-1], type=Lease) if contents else None


class ReadEntries(msgspec.Struct, tag="ReadDocuments"):
    """Asks for the `Replica`, which `creates` makes if there is none. An empty reply says that this has failed.

    The reply leaves out the entries up to `after`, unless that names another bucket.
    """

    creates: bool = False
    after: Mark | None = None


class WriteEntries(msgspec.Struct, tag="WriteDocuments"):
    """Stores entries as the revisions after this one. An empty reply says that the outcome is not known."""

    contents: dict[str, bytes]
    after: int


class Restored(msgspec.Struct):
    """A backup's entries. `is_copy`: they are another cluster's. `is_move`: nothing has happened since."""

    entries: list[Entry] = msgspec.field(name="documents")
    is_copy: bool
    is_move: bool = False


class RestoredOffsets(msgspec.Struct):
    """The packed entries of a backup's sources, by their ids, and the time that was restored as a timeline."""

    timeline: int
    time: int
    positions: dict[str, bytes]


class Mark(msgspec.Struct):
    """Says that a data folder has all that a bucket had up to a revision. It is newer than any other bucket."""

    id: str = ""
    revision: int = 0

    @classmethod
    def read(cls, data: Path) -> Mark | None:
        """Return a folder's mark, if it has an intact one. Raises `OSError` if its file cannot be read now."""
        with suppress(msgspec.MsgspecError, UnicodeError):
            return msgspec.json.decode(read_unless_lost(data / "replicated"), type=cls)
        return None

    def write(self, data: Path) -> None:
        """Raises `OSError`. It needs no sync: with an older mark, the view takes the acknowledged entries again."""
        (unfinished := data / "replicated.new").write_bytes(msgspec.json.encode(self))
        unfinished.replace(data / "replicated")
