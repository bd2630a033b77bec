"""Which parts of a cluster need which master key. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


class KeyHolder(StrEnum):
    """A part of a cluster with encrypted data."""

    NODE = "node"
    BACKUP = "backup"
    # Its manifest is missing or damaged, so it may need any key.
    UNREAD_BACKUP = "unread backup"
    ERASURES = "erasures"
    POINTS = "points"


@dataclass(frozen=True, slots=True)
class KeyUse:
    """A part's need for one key.

    Attributes:
        number: the node's id, the backup's number, or the time of the last restore point in ms since 1970.
        key_id: the engine's name for the cluster's own key.
        fingerprint: that of the master key from which it is derived; "" if Flowplane has not seen that key.
    """

    holder: KeyHolder
    number: int
    key_id: str
    fingerprint: str = ""
