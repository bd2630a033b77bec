"""Finds damage that a log server cannot repair. The server reports that only in its log file."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from pathlib import Path

# The server gives up with the same words when it lacks a resource, so the cause must name the content.
_GIVEN_UP: Final = re.compile(
    rb"(Can't start JetStream|Stream create failed|Critical write error).*(corrupt|malformed|checksum)"
)


class DamageReports:
    """Reads what the server logs from now on."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._offset = 0
        with suppress(FileNotFoundError):
            self._offset = file.stat().st_size

    def has_new(self) -> bool:
        """Return whether the server has given up on a damaged file since the last call."""
        with suppress(OSError), self._file.open("rb") as file:
            if self._file.stat().st_size < self._offset:
                # The server has begun a new file.
                self._offset = 0
            file.seek(self._offset)
            lines = file.read()
            self._offset += lines.rfind(b"\n") + 1
            return _GIVEN_UP.search(lines) is not None
        return False
