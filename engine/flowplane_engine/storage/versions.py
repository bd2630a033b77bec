"""The versions of a node's data: the current one, and previous ones that are kept for rollback.

The current version is at the top of the data folder. A restore or upgrade leaves the old version in `previous/`, and
only `delete_previous` deletes it. A switch journals its moves first, so a crash cannot leave it half done.
"""

from __future__ import annotations

import json
import re
import shutil
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from flowplane_engine import __version__
from flowplane_engine.storage.continuation import COMPLETE_FILE, DECIDED_FILE, PREPARED_FILE
from flowplane_engine.storage.conversion import CONVERSION_FOLDER, Conversion
from flowplane_engine.storage.folder import UNPROVEN
from flowplane_engine.storage.layout import LAYOUT_FILE
from flowplane_engine.storage.snapshots import PAGES
from flowplane_engine.storage.usage import INHERITED_FILE, HourlyCounts, read_inherited
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.file_errors import list_folder
from flowplane_engine.support.files import rename_durably, sync, sync_tree, write_durably

_ORIGIN: Final = "origin.json"
# A backup's entries, until the view has taken them.
RESTORED_SETTINGS: Final = "restored-settings.json"
# Its offsets of Kafka sources, from which the view tells what a restore in place has taken back.
RESTORED_OFFSETS: Final = "restored-offsets.json"
# Until the view has taken them, the erasures in the store, which may be newer than the backup.
RESTORED_ERASURES: Final = "restored-erasures.json"
# The other cells' erasures, from a decision to continue until the next start.
PEER_ERASURES: Final = "peer-erasures.json"
# The history that belongs to this version, until the view has taken it.
RESTORED_HISTORY: Final = "history"
# A copy of the freeze in the logs, which a node needs before it has read them.
FREEZE_FILE: Final = "seal.json"
# Marks restored data until all other cells have been seen with theirs.
AWAITS_CELLS: Final = "awaits-cells"
# Tells the next start that the running node has found damage.
DAMAGE_FOUND: Final = "damage-found"
# What one version consists of.
_ENTRIES: Final = (
    _ORIGIN,
    LAYOUT_FILE,
    "format",
    "position",
    "log",
    "snapshots",
    UNPROVEN,
    CONVERSION_FOLDER,
    COMPLETE_FILE,
    DECIDED_FILE,
    PREPARED_FILE,
    INHERITED_FILE,
    FREEZE_FILE,
    AWAITS_CELLS,
    DAMAGE_FOUND,
    RESTORED_SETTINGS,
    RESTORED_OFFSETS,
    RESTORED_ERASURES,
    PEER_ERASURES,
    RESTORED_HISTORY,
)
# Data of this release needs no `origin.json` until it is restored or upgraded.
_FIRST_RELEASE: Final = "1.0.0"


@dataclass(frozen=True, slots=True)
class Origin:
    """The identity of a data version.

    Attributes:
        timeline: 0 for the node's original data. Each restore has a higher one, which the operator chooses.
        backup: the name of the backup that the timeline started from; "" for timeline 0.
        release: the release that last opened the data.
    """

    timeline: int = 0
    backup: str = ""
    release: str = __version__

    @classmethod
    def read(cls, folder: Path) -> Origin:
        """Return the origin of the version in a folder.

        Raises:
            CannotRun: its origin file is damaged.
        """
        try:
            stored = json.loads((folder / _ORIGIN).read_bytes())
            return cls(int(stored["epoch"]), str(stored["backup"]), str(stored["release"]))
        except FileNotFoundError:
            return cls(release=_FIRST_RELEASE)
        except ValueError, LookupError, TypeError:
            raise CannotRun(
                Problem.DATA_DAMAGED,
                f"{folder / _ORIGIN} is damaged. Recreate it with the --data-epoch and --restore-from that this "
                f"data last ran with: {cls().to_json()}.",
            ) from None

    def to_json(self) -> str:
        """Return the content of `origin.json`, where the timeline is stored as `epoch`."""
        return json.dumps({"epoch": self.timeline, "backup": self.backup, "release": self.release})

    def write(self, folder: Path) -> None:
        """Write the origin file into a version's folder."""
        write_durably(folder / _ORIGIN, self.to_json().encode())

    @property
    def name(self) -> str:
        """Names the data, whichever release has opened it. The view's file stores this."""
        return f"{self.timeline} {self.backup}"

    def is_same_data(self, other: Origin) -> bool:
        """Compare without the release."""
        return (self.timeline, self.backup) == (other.timeline, other.backup)

    @property
    def is_of_later_release(self) -> bool:
        """Return whether a release after this one opened it last."""
        return _rank(self.release) > _rank(__version__)

    def is_before(self, release: str) -> bool:
        """Return whether an earlier release than that opened it last."""
        return _rank(self.release) < _rank(release)


def _rank(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", release)[:3]]


class DataVersions:
    """Manages the data versions in a folder. The caller must hold the folder's lock.

    Attributes:
        fetched: where a backup waits for the start that restores it.
        damaged: where a replica's damaged data waits until the node has copied that of the others.
    """

    def __init__(self, path: Path) -> None:
        self.fetched = path / "fetched"
        self._path = path
        self._previous = path / "previous"
        self.damaged = self._previous / "damaged"
        self._scratch = path / "unfinished"
        self._moves = path / "moves.json"

    @property
    def current(self) -> Origin:
        """The origin of the current data."""
        return Origin.read(self._path)

    @property
    def inherited_usage(self) -> HourlyCounts | None:
        """The started instances that the current data got from its backup, or None if they are unknown."""
        return read_inherited(self._path, self.current.timeline)

    @property
    def conversion_step(self) -> str:
        """See `Conversion.step`."""
        return Conversion(self._path).step

    @property
    def is_empty(self) -> bool:
        """Return whether the folder has no current data."""
        return not any((self._path / name).exists() for name in _ENTRIES)

    @property
    def was_opened(self) -> bool:
        """Whether a node has started here. Checks files, because a running node recreates deleted folders."""
        return any((self._path / name).is_file() for name in _ENTRIES)

    @property
    def keeps_previous(self) -> bool:
        """Return whether `delete_previous` has anything to delete."""
        return self._previous.exists() or self.fetched.exists()

    def has(self, requested: Origin) -> bool:
        """Return whether the requested data is the current version or a previous one."""
        return self.current.is_same_data(requested) or bool(self.find_previous(requested))

    def is_past(self, requested: Origin) -> bool:
        """Return whether this timeline is not ahead of the current one, so restoring it again would lose work."""
        return requested.timeline <= self.current.timeline

    def find_previous(self, requested: Origin) -> list[Path]:
        """Return the folders in which this data is kept, the newest first."""
        folders = (self._previous / str(number) for number in sorted(self._numbers(), reverse=True))
        return [folder for folder in folders if Origin.read(folder).is_same_data(requested)]

    def recover(self) -> None:
        """Finish an interrupted switch and delete incomplete files."""
        if self._moves.exists():
            self._move(json.loads(self._moves.read_bytes()))
        shutil.rmtree(self._scratch, ignore_errors=True)

    def make_scratch_folder(self) -> Path:
        """Return an empty folder, which the next start deletes."""
        self._scratch.mkdir(mode=0o700, exist_ok=True)
        return Path(tempfile.mkdtemp(dir=self._scratch))

    def keep_copy(self, spare_bytes: int) -> None:
        """Copy the current data into a previous version.

        Raises:
            CannotRun: the node would be short of space afterwards, and never healthy enough to delete the copy.
        """
        entries = [path for name in _ENTRIES if (path := self._path / name).exists()]
        originals = sorted(path for entry in entries for path in (entry, *entry.rglob("*")))
        # Page files are made again from the snapshots.
        originals = [it for it in originals if PAGES not in it.relative_to(self._path).parts]
        # Once for the copy, and once for the next snapshot.
        needed_bytes = 2 * sum(path.stat().st_size for path in originals) + spare_bytes
        if shutil.disk_usage(self._path).free < needed_bytes:
            message = f"An upgrade keeps a copy of the data, and needs {needed_bytes >> 20} MB free in {self._path}."
            raise CannotRun(Problem.DISK_FULL, message)
        copy = self.make_scratch_folder()
        for original in originals:
            target = copy / original.relative_to(self._path)
            if original.is_dir():
                target.mkdir(mode=0o700)
            else:
                shutil.copy(original, target)
        sync_tree(copy)
        rename_durably(copy, self._next_previous())

    def switch_to(self, folder: Path) -> None:
        """Make the version in this folder the current one, and the current one a previous one."""
        sync_tree(folder)
        sync(folder.parent)
        if not self.is_empty and not self.current.is_same_data(Origin.read(folder)):
            self._keep_history()
        move_current = [] if self.is_empty else [(".", str(self._next_previous().relative_to(self._path)))]
        self._move([*move_current, (f"{folder.parent.name}/{folder.name}", ".")])

    def measure(self) -> int:
        """Return the bytes of the current data's log and snapshots."""
        size = 0
        for file in (*self._path.glob("log/**/*"), *self._path.glob("snapshots/**/*")):
            with suppress(FileNotFoundError):
                size += file.stat().st_size
        return size

    def replace_damaged(self, origin: Origin) -> None:
        """Move the current data to `damaged`, and begin with empty data on its timeline."""
        empty = self.make_scratch_folder()
        origin.write(empty)
        sync(empty.parent)
        self._previous.mkdir(mode=0o700, exist_ok=True)
        self._move([(".", str(self.damaged.relative_to(self._path))), (str(empty.relative_to(self._path)), ".")])

    def delete_damaged(self) -> None:
        """Delete the damaged data, but no rollback data."""
        is_alone = list_folder(self._previous) == [self.damaged]
        self.delete(self._previous if is_alone else self.damaged)

    def set_aside(self, path: Path, name: str) -> None:
        """Keep a part of the current data, if it exists, until `delete_previous`. It is no version to go back to."""
        if path.exists():
            self._previous.mkdir(mode=0o700, exist_ok=True)
            rename_durably(path, self._previous / name)

    def delete_previous(self) -> None:
        """Delete all rollback data."""
        self.delete(self._previous)
        self.delete(self.fetched)

    def delete(self, folder: Path) -> None:
        """Delete one of these folders atomically."""
        if folder.exists():
            trash = self.make_scratch_folder()
            folder.replace(trash)
            sync(folder.parent)
            shutil.rmtree(trash, ignore_errors=True)

    def _keep_history(self) -> None:
        """Link the view's file into the current version. The view still needs its alerts, and then replaces it."""
        files, history = list(self._path.glob("view/view.db*")), self._path / RESTORED_HISTORY
        if files and not history.exists():
            links = self.make_scratch_folder()
            for file in files:
                if not file.name.endswith("-shm"):
                    (links / file.name).hardlink_to(file)
            sync_tree(links)
            rename_durably(links, history)

    def _numbers(self) -> list[int]:
        return [int(folder.name) for folder in self._previous.glob("*") if folder.name.isdecimal()]

    def _next_previous(self) -> Path:
        self._previous.mkdir(mode=0o700, exist_ok=True)
        return self._previous / str(max(self._numbers(), default=0) + 1)

    def _move(self, moves: list[tuple[str, str]]) -> None:
        """Move versions between folders. Each move is safe to repeat until the next one is journaled."""
        for index, names in enumerate(moves):
            write_durably(self._moves, json.dumps(moves[index:]).encode())
            source, target = (self._path / name for name in names)
            target.mkdir(mode=0o700, exist_ok=True)
            for name in _ENTRIES:
                if (source / name).exists():
                    (source / name).rename(target / name)
            sync(target)
            if source == self._path:
                sync(target.parent)
            else:
                shutil.rmtree(source, ignore_errors=True)
                sync(source.parent)
        self._moves.unlink()
        sync(self._path)
