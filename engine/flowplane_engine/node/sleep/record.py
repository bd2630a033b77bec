"""What a node remembers about its use, across sleeps and restarts."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.protocol.duties import Visit
from flowplane_engine.support.files import write_durably
from flowplane_shared.sleep import RECORD_FILE

if TYPE_CHECKING:
    from pathlib import Path


class SleepRecord(msgspec.Struct):
    """Times are seconds since 1970.

    Attributes:
        doze_seconds: how long after its last work the node dozes; 0 if it never does.
        is_used: it has had an authenticated call or has written its log since its last sleep.
        used_since: when that use began.
        is_asleep: it has agreed to sleep, so its next start is a wake.
        checked_at, check_at: when the view has last run for a duty, and when it must do so next.
        closed_pod, closed_until, wake_at: the pod that waits for its removal, and what it has promised.
    """

    doze_seconds: int = 0
    is_used: bool = True
    used_since: int = 0
    is_asleep: bool = False
    worked_at: float = 0
    checked_at: float = 0
    check_at: float | None = None
    closed_pod: str = ""
    closed_until: float = 0
    wake_at: int = 0
    visits: list[Visit] = []

    @classmethod
    def read(cls, data: Path) -> SleepRecord:
        """Return a data folder's record. Without one, the node stays awake until it is told otherwise."""
        with suppress(OSError, ValueError, msgspec.MsgspecError):
            return msgspec.json.decode((data / RECORD_FILE).read_bytes(), type=cls)
        return cls()

    def write(self, data: Path) -> None:
        """Store the record. Raises `OSError`."""
        write_durably(data / RECORD_FILE, msgspec.json.encode(self))
