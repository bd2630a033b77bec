"""What a data folder records about the rebuilds of its replica."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.storage.disk import FULL_BYTES, DataDisk
from flowplane_engine.storage.versions import DAMAGE_FOUND, DataVersions
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.file_errors import read_unless_lost
from flowplane_engine.support.files import write_durably
from flowplane_engine.support.times import DAY

if TYPE_CHECKING:
    from pathlib import Path

# A disk that damages files more often must be replaced.
MAX_REBUILDS_A_DAY: Final = 3


class RebuildStatus(NamedTuple):
    """The fields of a node's status that are about rebuilds."""

    is_rebuilding: bool = False
    recent_rebuilds: int = 0
    rebuild_obstacle: str = ""


class Rebuilds:
    """Bounds the rebuilds of one folder. Every method but `count_recent` raises `OSError`."""

    def __init__(self, data: Path, reserve_bytes: int) -> None:
        self._versions = DataVersions(data)
        self._disk = DataDisk(data, max(reserve_bytes, FULL_BYTES))
        self._request = data / DAMAGE_FOUND
        self._times_file = data / "rebuilds"
        self._times: list[int] = []
        with suppress(ValueError):
            self._times = [int(time) for time in read_unless_lost(self._times_file).split()]

    @property
    def is_requested(self) -> bool:
        """Whether the node has exited because of damage."""
        return self._request.exists()

    def request(self) -> None:
        """Have the next start try a rebuild."""
        write_durably(self._request, b"")

    def withdraw_request(self) -> None:
        """Forget the damage. The node finds it again if it is still there."""
        self._request.unlink(missing_ok=True)

    @property
    def is_under_way(self) -> bool:
        """Whether damaged files are set aside, and the node has not caught up since."""
        return self._versions.damaged.exists()

    def count_recent(self) -> int:
        """Return how many rebuilds have finished within the last day."""
        return sum(abs(read_wall_ms() - time) < DAY for time in self._times)

    def find_obstacle(self) -> str:
        """Return why this folder cannot take a rebuild now, or ""."""
        if self.is_under_way:
            return "the new files of the last rebuild are damaged too"
        if self.count_recent() >= MAX_REBUILDS_A_DAY:
            return f"it was rebuilt {MAX_REBUILDS_A_DAY} times within a day"
        missing_bytes = self._versions.measure() - self._disk.spare_bytes
        if missing_bytes > 0:
            return f"the disk needs {(missing_bytes >> 20) + 1} MB more to hold both copies"
        return ""

    def finish(self) -> None:
        """Delete the damaged files, and count the rebuild."""
        self._versions.delete_damaged()
        times = [*self._times, read_wall_ms()][-MAX_REBUILDS_A_DAY:]
        write_durably(self._times_file, " ".join(map(str, times)).encode())
        self._times = times
