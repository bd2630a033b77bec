"""Ports and folders for tests and benchmarks that run side by side on one machine."""

from __future__ import annotations

import contextlib
import itertools
import shutil
import socket
import tempfile
import threading
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.accounts import service_account
from embedded.environment import ServerPorts
from embedded.errors import SetupError
from embedded.files import create_readable_folder, file_lock
from embedded.home import Home, locate
from embedded.processes import OsProcess, processes, runs_inside, stop

if TYPE_CHECKING:
    from collections.abc import Iterator

# Above the testbed's ports, and below the demo's engine ports and Linux's ephemeral ports. Binding to port 0 is not
# enough: any process can take that ephemeral port while the server starts or restarts.
BLOCKS = range(18000, 26400, 100)
PREFIX = "flowplane-test-"


def reserve_ports() -> range:
    """Return a block of ports that no other caller on this machine gets while this process lives.

    Raises:
        SetupError: all blocks are taken.
    """
    for first in BLOCKS:
        block = range(first, first + BLOCKS.step)
        with socket.socket(socket.AF_UNIX) as lock, contextlib.suppress(OSError):
            # An abstract socket belongs to the network namespace, as ports do, and closes with its process.
            lock.bind(f"\0flowplane-ports-{first}")
            for port in block:
                socket.create_server(("127.0.0.1", port)).close()
            lock.detach()
            return block
    raise SetupError(f"No {BLOCKS.step} ports in a row are free from {BLOCKS.start} to {BLOCKS.stop - 1}.")


_unused = itertools.chain.from_iterable(iter(reserve_ports, None))
_port_lock = threading.Lock()


def free_port() -> int:
    """Return a different reserved port on each call."""
    with _port_lock:
        return next(_unused)


def free_ports() -> ServerPorts:
    """Return reserved ports for a web process and a backup store."""
    return ServerPorts(free_port(), free_port(), free_port())


def engine_ports() -> str:
    """Reserve a block, and return it as a value of FLOWPLANE_ENGINE_PORTS."""
    block = reserve_ports()
    return f"{block[0]}-{block[-1]}"


@contextlib.contextmanager
def temporary_folder() -> Iterator[Path]:
    """Yield a folder with a short path that the service user can reach. TMPDIR guarantees neither.

    Afterwards, stop its processes and delete it. If this process is killed, `delete_abandoned_folders` does that.
    """
    unnamed = Path(tempfile.mkdtemp(prefix=f"new-{PREFIX}", dir="/tmp")).resolve()
    with file_lock(unnamed):
        unnamed.chmod(0o755)
        # Lock it before it gets the prefix that cleanup looks for. The lock survives the rename.
        locked = unnamed.rename(unnamed.with_name(unnamed.name.removeprefix("new-")))
        try:
            # The caller may want to lock its folder too.
            create_readable_folder(locked / "files")
            yield locked / "files"
        finally:
            _remove(locked)


@contextlib.contextmanager
def temporary_home() -> Iterator[Home]:
    """Yield an unprepared state directory that uses the default cache."""
    with temporary_folder() as folder:
        yield Home(folder / "home", locate().cache, service_account())


def delete_abandoned_folders() -> None:
    """Delete temporary folders whose owner was killed, which released their locks."""
    for folder in Path("/tmp").glob(f"{PREFIX}*"):
        # Skip a folder that is in use, already deleted, or owned by another user.
        with contextlib.suppress(OSError, SetupError), file_lock(folder, "in use"):
            _remove(folder)


def _remove(folder: Path) -> None:
    """Stop the folder's processes and delete it.

    Processes with their FLOWPLANE_HOME in the folder are stopped first, because they would restart the others.
    """

    def has_home_inside(process: OsProcess) -> bool:
        return Path(process.environment.get("FLOWPLANE_HOME", "")).is_relative_to(folder)

    def is_inside(process: OsProcess) -> bool:
        return runs_inside(process, folder)

    for matches in (has_home_inside, is_inside):
        stop(filter(matches, processes()), matches, grace_seconds=5)
    shutil.rmtree(folder, ignore_errors=True)
