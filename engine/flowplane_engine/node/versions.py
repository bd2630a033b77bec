"""The versions of a node's data: the present one, and those that are kept for going back.

The present one lies at the top of the data folder. A restore or an upgrade leaves the one from before in `previous/`,
and only `delete_previous` ever deletes one. A switch writes its moves down first, so a kill cannot leave half of it.
"""

from __future__ import annotations

import json
import re
import shutil
import tempfile
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from flowplane_engine import __version__
from flowplane_engine.files import rename_durably, sync, sync_tree, write_durably
from flowplane_engine.node.folder import UNPROVEN
from flowplane_engine.node.problems import CannotRun, Problem

_ORIGIN: Final = "origin.json"
# What one version consists of.
_ENTRIES: Final = (_ORIGIN, "format", "position", "log", "snapshots", UNPROVEN)
# Data of this release needs no `origin.json` until it is restored or upgraded.
_FIRST_RELEASE: Final = "1.0.0"


@dataclass(frozen=True, slots=True)
class Origin:
    """Which data this is.

    Attributes:
        epoch: 0 for what the node has made itself. Each restore has a higher one, which its operator chooses.
        backup: the name of the backup that it began with, "" at epoch 0.
        release: the one that opened it last.
    """

    epoch: int = 0
    backup: str = ""
    release: str = __version__

    @classmethod
    def read(cls, folder: Path) -> Origin:
        """Return the origin of the version in a folder.

        Raises:
            CannotRun: its note is damaged.
        """
        try:
            note = json.loads((folder / _ORIGIN).read_bytes())
            return cls(int(note["epoch"]), str(note["backup"]), str(note["release"]))
        except FileNotFoundError:
            return cls(release=_FIRST_RELEASE)
        except (ValueError, LookupError, TypeError):
            raise CannotRun(
                Problem.DATA_DAMAGED,
                f"{folder / _ORIGIN} is damaged. Write it anew, with the --data-epoch and --restore-from that this "
                f"data last ran with: {json.dumps(asdict(cls()))}.",
            ) from None

    def write(self, folder: Path) -> None:
        """Note it in a version's folder."""
        write_durably(folder / _ORIGIN, json.dumps(asdict(self)).encode())

    def is_same_data(self, other: Origin) -> bool:
        """Compare without the release."""
        return (self.epoch, self.backup) == (other.epoch, other.backup)

    @property
    def is_of_later_release(self) -> bool:
        """Tell whether a release after this one opened it last."""
        return _rank(self.release) > _rank(__version__)


def _rank(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", release)[:3]]


class DataVersions:
    """For whoever holds the folder's lock.

    Attributes:
        fetched: where a backup waits for the start that restores it.
    """

    def __init__(self, path: Path) -> None:
        """Look after this data folder."""
        self.fetched = path / "fetched"
        self._path = path
        self._previous = path / "previous"
        self._scratch = path / "unfinished"
        self._moves = path / "moves.json"

    @property
    def present(self) -> Origin:
        """The origin of what the node works on."""
        return Origin.read(self._path)

    @property
    def is_empty(self) -> bool:
        """Tell whether no node has worked here yet."""
        return not any((self._path / name).exists() for name in _ENTRIES)

    @property
    def was_opened(self) -> bool:
        """Tell whether a start has left its notes. A node whose files are deleted under it remakes only folders."""
        return any((self._path / name).is_file() for name in _ENTRIES)

    @property
    def keeps_previous(self) -> bool:
        """Tell whether `delete_previous` has anything to delete."""
        return self._previous.exists() or self.fetched.exists()

    def has(self, wanted: Origin) -> bool:
        """Tell whether this is the present data, or a previous one."""
        return self.present.is_same_data(wanted) or bool(self.find_previous(wanted))

    def is_past(self, wanted: Origin) -> bool:
        """Tell whether this data, if it is not here, is gone: to fetch it again would undo work that nobody gave up."""
        return wanted.epoch <= self.present.epoch

    def find_previous(self, wanted: Origin) -> list[Path]:
        """Return the folders in which this data is kept, the newest first."""
        folders = (self._previous / str(number) for number in sorted(self._numbers(), reverse=True))
        return [folder for folder in folders if Origin.read(folder).is_same_data(wanted)]

    def recover(self) -> None:
        """Finish a switch that was cut off, and delete what was half made."""
        if self._moves.exists():
            self._move(json.loads(self._moves.read_bytes()))
        shutil.rmtree(self._scratch, ignore_errors=True)

    def make_scratch_folder(self) -> Path:
        """Return an empty folder, which the next start deletes."""
        self._scratch.mkdir(mode=0o700, exist_ok=True)
        return Path(tempfile.mkdtemp(dir=self._scratch))

    def keep_copy(self, spare_bytes: int) -> None:
        """Copy the present data into a previous version.

        Raises:
            CannotRun: the node would be short of space afterwards, and never well enough to delete the copy.
        """
        entries = [path for name in _ENTRIES if (path := self._path / name).exists()]
        originals = sorted(path for entry in entries for path in (entry, *entry.rglob("*")))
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
        """Make the version in this folder the present one, and the present one a previous one."""
        sync_tree(folder)
        sync(folder.parent)
        away = [] if self.is_empty else [(".", str(self._next_previous().relative_to(self._path)))]
        self._move([*away, (f"{folder.parent.name}/{folder.name}", ".")])

    def delete_previous(self) -> None:
        """Give up every way back."""
        self.delete(self._previous)
        self.delete(self.fetched)

    def delete(self, folder: Path) -> None:
        """Delete one of these folders, whole or not at all."""
        if folder.exists():
            doomed = self.make_scratch_folder()
            folder.replace(doomed)
            sync(folder.parent)
            shutil.rmtree(doomed, ignore_errors=True)

    def _numbers(self) -> list[int]:
        return [int(folder.name) for folder in self._previous.glob("*") if folder.name.isdecimal()]

    def _next_previous(self) -> Path:
        self._previous.mkdir(mode=0o700, exist_ok=True)
        return self._previous / str(max(self._numbers(), default=0) + 1)

    def _move(self, moves: list[tuple[str, str]]) -> None:
        """Move versions from folder to folder. Each move may run twice, until the next one is written down."""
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
