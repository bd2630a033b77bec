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
# A prepared copy takes disk space for as long as the node dozes.
_MAX_PREPARED_BYTES = 16 * 1024 * 1024


class SafetyCopy:
    """A copy of the log folder, kept from before startup until the log is verified as intact."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._copy = folder.with_name("before-start")
        self._unfinished = folder.with_name("before-start.new")
        self._is_prepared = False

    def prepare(self) -> None:
        """Do the slow part of the next `take` now, if the log is small. No server may run until then."""
        try:
            if sum(path.stat().st_size for path in self._folder.rglob("*")) <= _MAX_PREPARED_BYTES:
                self._is_prepared = self._write()
        except OSError:
            self._delete_unfinished()

    def take(self) -> None:
        """Copy the log files. An existing copy is restored first, because its log was never verified.

        Raises:
            OSError: the copy failed, usually for lack of space. The server must not start then.
        """
        is_prepared = self._is_prepared and self._unfinished.exists()
        self._is_prepared = False
        if is_prepared or self._write():
            rename_durably(self._unfinished, self._copy)

    def _write(self) -> bool:
        """Return whether there was anything to copy."""
        self.restore()
        originals = list(self._folder.rglob("*"))
        if shutil.disk_usage(self._folder.parent).free < sum(path.stat().st_size for path in originals) + _SPARE_BYTES:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        if not list_folder(self._folder):
            return False
        shutil.copytree(self._folder, self._unfinished)
        # The originals too: a server may have died between a write and its sync, and that record counts from now on.
        for path in (*originals, self._unfinished, *self._unfinished.rglob("*")):
            sync(path)
        return True

    def _delete_unfinished(self) -> None:
        self._is_prepared = False
        shutil.rmtree(self._unfinished, ignore_errors=True)

    def restore(self) -> None:
        """Put the files back, if there is a copy."""
        self._delete_unfinished()
        if self._copy.exists():
            shutil.rmtree(self._folder, ignore_errors=True)
            rename_durably(self._copy, self._folder)

    def discard(self) -> None:
        """Give up the copy once the log is verified. The log may grow from then on."""
        if self._copy.exists():
            # Atomically and durably: a partial or outdated copy must never be restored.
            rename_durably(self._copy, self._unfinished)

    def delete_discarded(self) -> None:
        """Free the space of a discarded copy."""
        if not self._is_prepared:
            self._delete_unfinished()
