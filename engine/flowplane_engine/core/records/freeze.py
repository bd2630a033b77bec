"""The freeze that stops a cluster for a move.

Design: docs/design/backups.md#freezing-the-source
"""

from __future__ import annotations

from typing import Final

import msgspec

# The released protocol has no code for this refusal, so views recognize it by this text. It must not change.
FROZEN_REASON: Final = "The cluster is moving, and nothing was done. Try again soon."


class Freeze(msgspec.Struct, frozen=True):
    """The newest freeze. It is kept after it was lifted, so that a late request cannot bring it back.

    Attributes:
        number: the number of the freeze, or 0 if the cluster was never frozen.
        timeline, folder: the names that exports and traces used for the data before its first move, and keep using.
    """

    number: int = 0
    is_lifted: bool = False
    timeline: int = 0
    folder: str = ""

    @property
    def sealed_for(self) -> int:
        """The number while the freeze is in force, and else 0. A node's status has it under the same name."""
        if self.is_lifted:
            return 0
        return self.number

    def merge(self, other: Freeze) -> Freeze:
        """Combine two freezes. Nodes reach the same result in any order."""
        number, is_lifted = max((freeze.number, freeze.is_lifted) for freeze in (self, other))
        first = min(
            self, other, key=lambda freeze: (not freeze.number, freeze.timeline, not freeze.folder, freeze.folder)
        )
        return Freeze(number, is_lifted, first.timeline, first.folder)


NO_FREEZE: Final = Freeze()
