"""The credentials and secrets whose earlier tokens a node refuses. No restore or rollback changes their file.

A revocation's number is its time in milliseconds, and grows within a cluster. A token's claim `rev` is the number of
its credential's or secret's last revocation, so a later token passes however close the two are in time.

The subject `version-N` revokes all tokens below that version. Releases 1.7 and 1.8 keep and share it without effect.
Another kind of subject revokes the earlier lists of a credential's job types (`flowplane_shared.job_types`).
"""

from __future__ import annotations

import hashlib
import logging
import re
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.files import write_durably
from flowplane_shared.job_types import read_revocation

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

logger = logging.getLogger(__name__)

MAX_REVOCATIONS: Final = 1000
_VERSION: Final = re.compile("version-([1-9][0-9]{0,17})")


class _Stored(msgspec.Struct):
    through: int = 0
    # The number of the last revocation that was dropped from a full list. All tokens up to that time are refused.
    dropped: int = 0
    numbers: dict[str, int] = {}


class Revocations:
    """A node's revocations, which no update can take back.

    Attributes:
        revision: counts the updates in this process.
        below_version: all tokens of an earlier version are revoked; 0 if access was never revoked.
        min_list_revisions: the lowest valid revision of a list of job types, by its credential's client id.
        fingerprint: equal on nodes that have the same revocations.
    """

    def __init__(self, folder: Path) -> None:
        self._file = folder / "revocations"
        self._stored = _Stored()
        self.revision = 0
        try:
            self._stored = msgspec.json.decode(self._file.read_bytes(), type=_Stored)
        except FileNotFoundError:
            pass
        except OSError, msgspec.MsgspecError, UnicodeError:
            # The control plane sees `through`, and sends the revocations again.
            logger.error("revocations_unreadable")
        self.below_version = self._find_version()
        self.min_list_revisions = self._find_list_revisions()
        self.fingerprint = self._compute_fingerprint()

    @property
    def through(self) -> int:
        """The number up to which the disk has all revocations."""
        return self._stored.through

    def refuses(self, claims: Mapping[str, Any]) -> bool:
        """Return whether a token is revoked."""
        stored = self._stored
        number = max(stored.numbers.get(str(claims.get(name)), 0) for name in ("sub", "sid"))
        if number and number > claims.get("rev", 0):
            return True
        return bool(stored.dropped and claims.get("iat", 0) * 1000 <= stored.dropped)

    def encode(self) -> bytes:
        """Return the revocations for another node's `merge`, or nothing if there are none."""
        if self._stored.numbers:
            return msgspec.json.encode(self._stored)
        return b""

    def merge(self, content: bytes) -> None:
        """Add another node's revocations.

        Only the control plane sets `through`, which it lowers after a restore of its database.
        """
        own = self._stored
        other = msgspec.json.decode(content, type=_Stored)
        news = {subject: number for subject, number in other.numbers.items() if number > own.numbers.get(subject, 0)}
        if news or other.dropped > own.dropped:
            own.dropped = max(own.dropped, other.dropped)
            self.add(news, after=0, through=own.through)

    def add(self, numbers: Mapping[str, int], *, after: int, through: int) -> None:
        """Take the revocations between two numbers, by their subjects. They hold even if this raises `OSError`."""
        stored = self._stored
        self.revision += 1
        for subject, number in numbers.items():
            stored.numbers[subject] = max(number, stored.numbers.get(subject, 0))
        self.below_version = self._find_version()
        # Sender keys and links have no time of issue, so `dropped` cannot stand for the version.
        droppable = [subject for subject in sorted(stored.numbers) if subject != f"version-{self.below_version}"]
        for subject in sorted(droppable, key=stored.numbers.__getitem__)[:-MAX_REVOCATIONS]:
            # A number from a clock that was ahead must not refuse the tokens of the future.
            stored.dropped = max(stored.dropped, min(stored.numbers.pop(subject), read_wall_ms()))
        self.min_list_revisions = self._find_list_revisions()
        self.fingerprint = self._compute_fingerprint()
        written = stored
        if after <= stored.through:
            written = msgspec.structs.replace(stored, through=through)
        write_durably(self._file, msgspec.json.encode(written))
        self._stored = written

    def _find_version(self) -> int:
        matches = map(_VERSION.fullmatch, self._stored.numbers)
        return max((int(match[1]) for match in matches if match), default=0)

    def _find_list_revisions(self) -> dict[str, int]:
        # The highest revision of a credential comes last, and so stays.
        return dict(sorted(filter(None, map(read_revocation, self._stored.numbers))))

    def _compute_fingerprint(self) -> bytes:
        content = self._stored.dropped, sorted(self._stored.numbers.items())
        return hashlib.sha256(msgspec.json.encode(content)).digest()
