"""What the view stores locally, seen as entries."""

from __future__ import annotations

import zlib
from abc import ABC, abstractmethod
from enum import Enum, auto
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.protocol.entries import Entry


class Origin(Enum):
    """Where an entry comes from, which decides whether it replaces the local one."""

    # The local one is as new, so this only fills in what is missing or damaged.
    REPLICA = auto()
    NEWER_REPLICA = auto()
    BACKUP = auto()
    OTHER_CLUSTER = auto()


class Part(ABC):
    """Entries of one kind, by their ids. One that does not exist has empty content.

    Attributes:
        kind: begins the entries' names. It is stored in backups.
    """

    kind: str

    @abstractmethod
    def list_ids(self) -> set[str]:
        """Return the ids of all local entries."""

    @abstractmethod
    def take_changed(self) -> set[str]:
        """Return the ids of those that the view may have changed or deleted since the last call."""

    @abstractmethod
    def read(self, entry_id: str) -> bytes:
        """Return an entry."""

    @abstractmethod
    def write(self, entry_id: str, content: bytes, origin: Origin) -> bool:
        """Take an entry as far as its origin calls for that, and return whether anything has changed."""

    def reload(self) -> None:  # noqa: B027 - most parts keep nothing in memory
        """Make a running view use what `write` has stored."""

    def sync(self) -> None:  # noqa: B027 - most parts sync each change, or may go back
        """Put the local entries on the disk. After a power failure, older ones would replace the replicated ones."""


def write_entries(part: Part, entries: Iterable[Entry], origin: Origin) -> bool:
    """Give a part the entries of its kind that could be opened, and return whether it has changed."""
    has_changed = False
    for entry in entries:
        kind, _, entry_id = entry.name.partition("/")
        if kind == part.kind and entry.content is not None:
            has_changed |= part.write(entry_id, entry.content and zlib.decompress(entry.content), origin)
    return has_changed
