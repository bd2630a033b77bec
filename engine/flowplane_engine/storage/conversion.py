"""The files that say how far a single node's data has become a cluster's. A kill may come between any two.

Design: docs/design/log.md#from-one-node-to-several
"""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING, Final, Literal

from flowplane_engine.storage.layout import LAYOUT_FILE, Layout
from flowplane_engine.support.files import rename_durably, sync, write_durably

if TYPE_CHECKING:
    from pathlib import Path

# Has the single node's layout and log. Its snapshots stay where they are.
CONVERSION_FOLDER: Final = "single-node"


class Conversion:
    """The caller must hold the data folder's lock."""

    def __init__(self, data: Path) -> None:
        self._data = data
        self._folder = data / CONVERSION_FOLDER
        self._layout, self._committed = self._folder / LAYOUT_FILE, self._folder / "committed"

    @property
    def step(self) -> Literal["waiting", "committed", ""]:
        """While it is waiting, the cluster has no log, and `undo` loses nothing."""
        return "waiting" if self._layout.exists() else "committed" if self._committed.exists() else ""

    def begin(self, single: Layout, cluster: Layout) -> None:
        """Set the log aside. Snapshots and the view must have all of it."""
        self._folder.mkdir(mode=0o700, exist_ok=True)
        sync(self._data)
        write_durably(self._layout, single.to_json().encode())
        rename_durably(self._data / "log", self._folder / "log")
        cluster.write(self._data)

    def undo(self) -> None:
        """Make the data the single node's again. The layout goes first, so that any next start repeats this."""
        write_durably(self._data / LAYOUT_FILE, self._layout.read_bytes())
        if (self._folder / "log").exists():
            shutil.rmtree(self._data / "log", ignore_errors=True)
            rename_durably(self._folder / "log", self._data / "log")
        self.finish()

    def commit(self) -> None:
        """Record that the cluster may accept commands from now on."""
        rename_durably(self._layout, self._committed)

    def finish(self) -> None:
        """Delete the old log, which no erasure would reach, and only then the note that there is one."""
        shutil.rmtree(self._folder / "log", ignore_errors=True)
        shutil.rmtree(self._folder)
        sync(self._data)
