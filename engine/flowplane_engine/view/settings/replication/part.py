"""What the view stores locally, seen as documents."""

from __future__ import annotations

import zlib
from abc import ABC, abstractmethod
from enum import Enum, auto
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.protocol.entries import Entry


class Origin(Enum):
    """Where a document comes from, which decides whether it replaces the local one."""

    # The local one is as new, so this only fills in what is missing or damaged.
    REPLICA = auto()
    NEWER_REPLICA = auto()
    BACKUP = auto()
    OTHER_CLUSTER = auto()


class Part(ABC):
    """Documents of one kind, by their ids. One that does not exist has empty content.

    Attributes:
        kind: begins the documents' names. It is stored in backups.
    """

    kind: str

    @abstractmethod
    def list_ids(self) -> set[str]:
        """Return the ids of all local documents."""

    @abstractmethod
    def take_changed(self) -> set[str]:
        """Return the ids of those that the view may have changed or deleted since the last call."""

    @abstractmethod
    def read(self, document_id: str) -> bytes:
        """Return a document."""

    @abstractmethod
    def write(self, document_id: str, content: bytes, origin: Origin) -> bool:
        """Take a document as far as its origin calls for that, and return whether anything has changed."""

    def reload(self) -> None:  # noqa: B027 - most parts keep nothing in memory
        """Make a running view use what `write` has stored."""

    def sync(self) -> None:  # noqa: B027 - most parts sync each change, or may go back
        """Put the local documents on the disk. After a power failure, older ones would replace the replicated ones."""


def write_entries(part: Part, documents: Iterable[Entry], origin: Origin) -> bool:
    """Give a part the documents of its kind that could be opened, and return whether it has changed."""
    has_changed = False
    for document in documents:
        kind, _, document_id = document.name.partition("/")
        if kind == part.kind and document.content is not None:
            has_changed |= part.write(document_id, document.content and zlib.decompress(document.content), origin)
    return has_changed
