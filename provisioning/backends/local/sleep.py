"""Tell from a node's folder whether it sleeps, and wake it. A sleeping node answers no management request."""

from __future__ import annotations

import socket
import time
from contextlib import suppress
from pathlib import Path

from flowplane_shared.sleep import ASLEEP_FILE, NO_ROOM_FILE, RECORD_FILE, WAKING_FILE, SleepPhase
from provisioning.backends.local.files import read_json
from provisioning.backends.local.ports import LOOPBACK
from provisioning.backends.local.process import ProcessId
from provisioning.domain.sleep import MAX_WAKE_SECONDS
from provisioning.errors import RegionUnreachable

_CONNECT_SECONDS = 1.0


def find_phase(data: Path, process: ProcessId) -> SleepPhase | None:
    """Return ASLEEP or WAKING, or None if the node must answer for itself. That includes a wake that is overdue."""
    # In this order, so that a rename between the two reads hides neither.
    for name in (ASLEEP_FILE, WAKING_FILE):
        with suppress(RegionUnreachable, OSError, LookupError, TypeError):
            mark = read_json(data / name)
            if (mark["pid"], mark["start_time"]) != (process.pid, process.start_time):
                continue
            if name == ASLEEP_FILE and time.time() < mark["wake_at"] + MAX_WAKE_SECONDS:
                return SleepPhase.ASLEEP
            if name == WAKING_FILE and abs(time.time() - (data / name).stat().st_ctime) < MAX_WAKE_SECONDS:
                return SleepPhase.WAKING
    return None


def lacks_room(data: Path, process: ProcessId) -> bool:
    """Return whether the process has waited too long for the memory to wake. It keeps trying."""
    with suppress(RegionUnreachable, LookupError, TypeError):
        mark = read_json(data / NO_ROOM_FILE)
        return (mark["pid"], mark["start_time"]) == (process.pid, process.start_time)
    return False


def is_waiter(process: ProcessId) -> bool:
    """Return whether the process has yet to become an engine again, as the waiters tell that of each other."""
    with suppress(OSError):
        return b"/waiter.py\0" in Path(f"/proc/{process.pid}/cmdline").read_bytes()
    return False


def may_sleep(data: Path) -> bool:
    """Return whether the node has been told that it may sleep."""
    with suppress(RegionUnreachable):
        return bool(read_json(data / RECORD_FILE).get("doze_seconds"))
    return False


def wake_node(data: Path, port: int) -> None:
    """Connect as any client would. The rename starts the wake's time limit, even if the process hangs."""
    with suppress(FileNotFoundError):
        (data / ASLEEP_FILE).rename(data / WAKING_FILE)
    wake_listener(port)


def wake_listener(port: int) -> None:
    """Wake the node that sleeps on a cluster's client port, if there is one."""
    with suppress(OSError):
        socket.create_connection((LOOPBACK, port), _CONNECT_SECONDS).close()
