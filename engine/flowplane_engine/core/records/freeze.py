"""The seal that stops a cluster for a move (ADR 30)."""

from __future__ import annotations

from typing import Final

import msgspec

FROZEN_REASON: Final = "The cluster is moving, and nothing was done. Try again soon."


class Freeze(msgspec.Struct, frozen=True):
    """The newest seal. It is kept after it was lifted, so that a late request cannot bring it back.

    Attributes:
        number: 0 if there never was one.
        timeline, folder: by these, exports and traces have named the data before its first move, and go on doing so.
    """

    number: int = 0
    is_lifted: bool = False
    timeline: int = 0
    folder: str = ""

    @property
    def sealed_for(self) -> int:
        """The number while the seal is in force, and else 0."""
        return 0 if self.is_lifted else self.number

    def merge(self, other: Freeze) -> Freeze:
        """Return what follows from both. Nodes reach the same result in any order."""
        number, is_lifted = max((it.number, it.is_lifted) for it in (self, other))
        first = min(self, other, key=lambda it: (not it.number, it.timeline, not it.folder, it.folder))
        return Freeze(number, is_lifted, first.timeline, first.folder)


NO_FREEZE: Final = Freeze()
