"""The history's share of the disk, which can rise while the node runs."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from pathlib import Path

logger = logging.getLogger(__name__)

MAX_BYTES: Final = 2**53
_FILE: Final = "history-limit"


class HistoryLimit:
    """The option `--view-disk`, or a higher limit that the node has been given since.

    The higher one is stored, because a container restarts with its first settings. The view would then delete history.
    """

    def __init__(self, folder: Path, option_bytes: int) -> None:
        self._file = folder / _FILE
        self._option_bytes = option_bytes
        self.max_bytes = max(option_bytes, self._read())

    def store(self, max_bytes: int) -> None:
        """Replace the stored limit. Raises `OSError`."""
        write_durably(self._file, str(max_bytes).encode())
        self.max_bytes = max(self._option_bytes, max_bytes)

    def _read(self) -> int:
        try:
            return min(int(self._file.read_bytes()), MAX_BYTES)
        except FileNotFoundError:
            return 0
        except OSError, ValueError:
            logger.warning("history_limit_unreadable")
            return 0
