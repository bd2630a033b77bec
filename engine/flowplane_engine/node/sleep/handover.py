"""Turns the node's process into the waiter and back. It keeps its process id, its locks and its listening socket."""

from __future__ import annotations

import json
import os
import socket
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple, NoReturn

from flowplane_engine import __version__
from flowplane_engine.support.children import python_command
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.files import write_durably
from flowplane_shared.sleep import ASLEEP_FILE, NO_ROOM_FILE, WAKING_FILE

if TYPE_CHECKING:
    from flowplane_engine.storage.folder import DataFolder

_MARKS: Final = (ASLEEP_FILE, WAKING_FILE, NO_ROOM_FILE)
_LISTENER: Final = "FLOWPLANE_SLEEP_LISTENER"
_RELEASE: Final = "FLOWPLANE_SLEEP_RELEASE"
# Its position in /proc/PID/stat, after the name.
_START_TIME: Final = 19


class Bedtime(NamedTuple):
    """The descriptor of the listening socket, and the time to wake in seconds since 1970."""

    listener: int
    wake_at: int


def mark_asleep(data: Path, wake_at: int) -> None:
    """Tell observers that this very process sleeps. Raises `OSError`."""
    start_time = int(Path("/proc/self/stat").read_text().rpartition(")")[2].split()[_START_TIME])
    mark = {"pid": os.getpid(), "start_time": start_time, "wake_at": wake_at}
    write_durably(data / ASLEEP_FILE, json.dumps(mark).encode())


def delete_marks(data: Path) -> None:
    """Tell observers to ask the node itself."""
    for name in _MARKS:
        with suppress(OSError):
            (data / name).unlink()


def become_waiter(bedtime: Bedtime, folder: DataFolder, memory_ledger: str) -> NoReturn:
    """Replace this process, whose node has stopped."""
    for descriptor in (bedtime.listener, *folder.locks):
        os.set_inheritable(descriptor, True)
    waiter = [sys.executable, "-I", "-S", str(Path(__file__).with_name("waiter.py"))]
    numbers = ",".join(map(str, (bedtime.wake_at, bedtime.listener, *folder.locks)))
    files = [*(str(folder.path / name) for name in _MARKS), memory_ledger]
    engine = [*python_command("flowplane_engine"), *sys.argv[1:]]
    environment = os.environ | {_LISTENER: str(bedtime.listener), _RELEASE: __version__}
    os.execve(sys.executable, [*waiter, numbers, *files, *engine], environment)  # noqa: S606 - our own program


def notice_wake() -> bool:
    """Return whether this process has been the waiter. Call it before any child starts. Raises `CannotRun`."""
    if _LISTENER not in os.environ:
        return False
    os.set_inheritable(int(os.environ[_LISTENER]), False)
    if (release := os.environ.pop(_RELEASE, "")) != __version__:
        message = f"Release {release} was replaced by {__version__} while the node slept. Start the one that you want."
        raise CannotRun(Problem.INVALID_SETTING, message)
    return True


def take_listener() -> socket.socket | None:
    """Return the socket on which clients have waited, if this process has been the waiter."""
    if _LISTENER not in os.environ:
        return None
    return socket.socket(fileno=int(os.environ.pop(_LISTENER)))
