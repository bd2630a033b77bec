"""What the log keeps of an import from Camunda 7. The rules of `core.records.events` apply.

Design: docs/design/camunda7.md#importing-running-instances
"""

from __future__ import annotations

from enum import StrEnum

import msgspec


class ImportPhase(StrEnum):
    """How far an import has got. While it is FINISHING, the originals are being deleted."""

    OPEN = "open"
    COMMITTED = "committed"
    FINISHING = "finishing"
    ABORTED = "aborted"


class ImportStatus(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """What every partition knows of the import.

    Attributes:
        partitions: over how many its trees are spread, even if the cluster grows meanwhile.
        last_key: that of the first partition at its beginning. A version up to this key is from an earlier import.
    """

    id: str
    phase: ImportPhase
    partitions: int
    last_key: int


class TreeState(StrEnum):
    """Where an instance tree runs. The original of a returning one has yet to be activated, and is then left."""

    STAGED = "staged"
    MOVED = "moved"
    RETURNING = "returning"
    LEFT = "left"


class TreeEntry(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A top-level instance of the source.

    Attributes:
        key: of its copy here, or 0.
        digest: of the document that the copy was built from.
        fingerprint: of the copy as it was built.
    """

    state: TreeState
    key: int = 0
    digest: int = 0
    fingerprint: int = 0
    stays_suspended: bool = False


class ImportLedger(msgspec.Struct, array_like=True):
    """A partition's part of the import. Only the first one has more than `trees`.

    Attributes:
        trees: by their ids in the source.
        source: what the importer has noted before it changed the source, as JSON.
        deployments: the keys of the new versions, by the ids of the source's deployments.
    """

    trees: dict[str, TreeEntry] = {}
    source: bytes = b""
    deployments: dict[str, list[int]] = {}
