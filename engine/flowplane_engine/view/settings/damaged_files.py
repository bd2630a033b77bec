"""Sets damaged files aside, and reports them. The new name has the time, so the report outlasts a restart."""

from __future__ import annotations

import re
import shutil
import time
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.history import DAMAGED_CHECKPOINT
from flowplane_engine.protocol.messages import FOLDER, SETTINGS_FOLDERS
from flowplane_engine.storage.versions import RESTORED_SETTINGS
from flowplane_engine.support.files import rename_durably
from flowplane_engine.support.times import DAY
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from pathlib import Path

# Tenants cannot delete the file, so its stall has to end by itself.
_REPORTED_MS: Final = 7 * DAY
_NAME: Final = re.compile(r"(.+\.json|view|events|checkpoint)\.damaged-([0-9]{1,14})")
_SETTINGS_LOST: Final = (
    "The settings in it are not in use.",
    "Create them again, or ask an operator to repair the file and put it back.",
)
_NOT_OPENED: Final = (
    "The backup's settings cannot be opened",
    "Another key has sealed its monitors, webhooks, exports, sources or secrets. The instances were restored.",
    "Create them again, or ask an operator to add the earlier sealing key, and restore into a new cluster.",
)
_NOT_COPIED: Final = (
    "A damaged file cannot be backed up",
    "A check has found damage in {files}. Until the file is replaced, other nodes cannot copy it, and new backups "
    "have a gap in its place. Running instances are still backed up.",
    "Restore an earlier backup. Or ask an operator to check the disk, and to move the file's folder away while the "
    "node is stopped: the older history or outside events in it are then lost.",
)
_EFFECTS: Final = {
    FOLDER: (
        "Unless another node had a copy, the history was rebuilt from the log, and lacks older entries.",
        "Ask an operator to check the disk. Running instances are not affected.",
    ),
    "events": (
        "Unless another node had a copy, earlier outside events and the monitors' cases are missing.",
        "A restore brings back the backup's events. Ask an operator to check the disk.",
    ),
}


def set_aside(path: Path) -> Path:
    """Rename a damaged file or its folder, so that a new one can begin. Return the new name. Raises `OSError`."""
    damaged = path.with_name(f"{path.name}.damaged-{_read_clock()}")
    rename_durably(path, damaged)
    return damaged


def set_view_aside(data: Path) -> Path:
    """Set the view's folder aside. It may be large, so it replaces an earlier one."""
    for earlier in data.glob(f"{FOLDER}.damaged-*"):
        shutil.rmtree(earlier, ignore_errors=True)
    return set_aside(data / FOLDER)


def measure_damaged_view(data: Path) -> int:
    """Return the bytes that `release_damaged_view` can free."""
    return sum(file.stat().st_size for file in data.glob(f"{FOLDER}.damaged-*/view.db*"))


def release_damaged_view(data: Path, *, needs_space: bool) -> None:
    """Delete a damaged view once it is no longer reported. If the disk runs short before, only its name stays."""
    for folder in data.glob(f"{FOLDER}.damaged-*"):
        if not (found := _NAME.fullmatch(folder.name)):
            continue
        if not _is_recent(found):
            shutil.rmtree(folder, ignore_errors=True)
        elif needs_space:
            for file in folder.glob("view.db*"):
                file.unlink()


def was_set_aside(path: Path) -> bool:
    """Return whether a damaged file of this name is still reported."""
    return any(found[1] == path.name for found in _list_recent(path.parent))


def find_damaged_files(data: Path) -> list[Stall]:
    """Return a stall for each file that was set aside lately."""
    stalls = {}
    for folder in ("", *(f"{it}/" for it in SETTINGS_FOLDERS)):
        for found in _list_recent(data / folder):
            name = folder + found[1]
            (effect, advice) = _EFFECTS.get(found[1], _SETTINGS_LOST)
            summary = f"The file {name}{'.db' if name in _EFFECTS else ''} was damaged"
            explanation = f"It was set aside as {folder}{found[0]} in the node's data folder. {effect}"
            variant = found[2]
            if name == RESTORED_SETTINGS:
                summary, explanation, advice = _NOT_OPENED
            elif found[0].startswith(DAMAGED_CHECKPOINT):
                summary, explanation, advice = _NOT_COPIED
                # Each check renews the time, and must not alert again.
                explanation = explanation.format(files=(variant := _read_damaged_names(data / found[0])))
            stalls[name] = Stall(
                Reason.UNREADABLE_DATA, summary, explanation, advice, 0, int(found[2]), name, variant=variant
            )
    return list(stalls.values())


def _read_damaged_names(report: Path) -> str:
    try:
        return report.read_text(encoding="ascii")
    except OSError, UnicodeError:
        return "view/view.db or events/events.db"


def _list_recent(folder: Path) -> list[re.Match[str]]:
    names = (_NAME.fullmatch(path.name) for path in sorted(folder.glob("*.damaged-*")))
    return [found for found in names if found and _is_recent(found)]


def _is_recent(name: re.Match[str]) -> bool:
    return _read_clock() - int(name[2]) < _REPORTED_MS


def _read_clock() -> int:
    return time.time_ns() // 1_000_000
