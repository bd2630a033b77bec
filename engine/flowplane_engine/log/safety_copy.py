"""A copy of the log as it was before its server started.

A server that finds a damaged record after a crash cuts off that record and all behind it. So the files are copied
first, and put back when something is missing afterwards: they may still hold more than the server would leave of them.
"""

from __future__ import annotations

import logging
import shutil
from typing import TYPE_CHECKING

from flowplane_engine.files import rename_durably, sync

if TYPE_CHECKING:
    from pathlib import Path

logger = logging.getLogger(__name__)


class SafetyCopy:
    """The copy of one folder. It is there from before a start until the log has proved to be whole."""

    def __init__(self, folder: Path) -> None:
        """Copy this folder beside itself."""
        self._folder = folder
        self._copy = folder.with_name("before-start")
        self._unfinished = folder.with_name("before-start.new")

    def take(self) -> None:
        """Copy the files as they are now. A copy that is still there comes first: nobody has looked at its log yet."""
        self.restore()
        shutil.rmtree(self._unfinished, ignore_errors=True)
        if not self._folder.exists():
            return
        try:
            shutil.copytree(self._folder, self._unfinished, copy_function=_copy_durably)
        except shutil.Error as error:
            # Without room for a copy the log is still needed, and most likely whole.
            shutil.rmtree(self._unfinished, ignore_errors=True)
            logger.warning("log_not_copied files=%d", len(error.args[0]))
        else:
            for folder in self._unfinished.glob("**/"):
                sync(folder)
            rename_durably(self._unfinished, self._copy)

    def restore(self) -> None:
        """Put the files back, if there is a copy."""
        if self._copy.exists():
            shutil.rmtree(self._folder, ignore_errors=True)
            rename_durably(self._copy, self._folder)

    def discard(self) -> None:
        """Delete the copy: the log is whole. From now on it may grow."""
        if self._copy.exists():
            # In one step, and for good: a part of the copy, or an old one, must never be put back.
            rename_durably(self._copy, self._unfinished)
            shutil.rmtree(self._unfinished, ignore_errors=True)


def _copy_durably(source: str, target: str) -> None:
    shutil.copy2(source, target)
    sync(target)
