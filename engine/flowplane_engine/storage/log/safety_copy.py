"""A copy of the log as it was before its server started.

A server that finds a damaged record after a crash cuts off that record and all later ones. So the files are copied
first, and put back when something is missing afterwards: they may still hold more than the server would leave of them.
"""

from __future__ import annotations

import errno
import os
import shutil
from typing import TYPE_CHECKING

from flowplane_engine.support.file_errors import list_folder
from flowplane_engine.support.files import rename_durably, sync

if TYPE_CHECKING:
    from pathlib import Path

# For the files that the server writes as it starts.
_SPARE_BYTES = 1024 * 1024


class SafetyCopy:
    """A copy of the log folder, kept from before startup until the log is verified as intact."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._copy = folder.with_name("before-start")
        self._unfinished = folder.with_name("before-start.new")

    def take(self) -> None:
        """Copy the log files. An existing copy is restored first, because its log was never verified.

        Raises:
            OSError: the copy failed, usually for lack of space. The server must not start then.
        """
        self.restore()
        shutil.rmtree(self._unfinished, ignore_errors=True)
        originals = list(self._folder.rglob("*"))
        if shutil.disk_usage(self._folder.parent).free < sum(path.stat().st_size for path in originals) + _SPARE_BYTES:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        if not list_folder(self._folder):
            return
        shutil.copytree(self._folder, self._unfinished)
        # The originals too: a server may have died between a write and its sync, and that record counts from now on.
        for path in (*originals, self._unfinished, *self._unfinished.rglob("*")):
            sync(path)
        rename_durably(self._unfinished, self._copy)

    def restore(self) -> None:
        """Put the files back, if there is a copy."""
        if self._copy.exists():
            shutil.rmtree(self._folder, ignore_errors=True)
            rename_durably(self._copy, self._folder)

    def discard(self) -> None:
        """Delete the copy once the log is verified. The log may grow from then on."""
        if self._copy.exists():
            # Atomically and durably: a partial or outdated copy must never be restored.
            rename_durably(self._copy, self._unfinished)
            shutil.rmtree(self._unfinished, ignore_errors=True)
