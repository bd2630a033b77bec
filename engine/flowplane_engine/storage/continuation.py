"""How far a node has got with a person's decision to continue after the loss of a majority.

Design: docs/design/log.md#lost-disks
"""

from __future__ import annotations

import uuid
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.files import rename_durably, sync, write_durably

if TYPE_CHECKING:
    from pathlib import Path

DECIDED_FILE: Final = "continuation-decided.json"
PREPARED_FILE: Final = "continuation-prepared.json"
# A cell's only node has found its folder empty, although it was told to require data.
FOUND_EMPTY_FILE: Final = "found-empty"
# The last time at which a node knew that it had every record.
COMPLETE_FILE: Final = "complete-until"
# Nobody knows how far the lost logs went, and exports name their records by position. Every survivor skips the same
# number, so the one that has the most records still has the highest position.
SKIPPED_POSITIONS: Final = 10**10


class Decision(msgspec.Struct, frozen=True):
    """The decision, as one surviving node has got it.

    Attributes:
        positions: the last record of each partition that the node knew then.
        is_last: every other survivor had got the decision already.
    """

    id: str
    at: int
    positions: dict[int, int]
    is_last: bool


class Continuation:
    """A running node stores the decision, its next start prepares the data, and the new logs finish it.

    Every method raises `OSError`.
    """

    def __init__(self, data: Path) -> None:
        self._decided = data / DECIDED_FILE
        self._prepared = data / PREPARED_FILE

    def decide(self, positions: dict[int, int], *, is_last: bool) -> None:
        """Store the decision."""
        decision = Decision(uuid.uuid4().hex, read_wall_ms(), positions, is_last)
        write_durably(self._decided, msgspec.json.encode(decision))

    def read_decision(self) -> Decision | None:
        """Return the decision for which the data must still be prepared. Raises `CannotRun` for a damaged file."""
        try:
            return msgspec.json.decode(self._decided.read_bytes(), type=Decision)
        except FileNotFoundError:
            return None
        except msgspec.MsgspecError, UnicodeError:
            message = f"{self._decided} is damaged. Delete it, start the node, and send POST /continue again."
            raise CannotRun(Problem.DATA_DAMAGED, message) from None

    def mark_prepared(self) -> None:
        """Record that the snapshots have all that is left, and that the old log is out of the way."""
        rename_durably(self._decided, self._prepared)

    @property
    def is_prepared(self) -> bool:
        """Whether only the new logs are missing."""
        return self._prepared.exists()

    def finish(self) -> None:
        """Record that the new logs exist. A later loss needs a new decision."""
        self._prepared.unlink()
        sync(self._prepared.parent)
