"""Ports and folders for tests and benchmarks that run side by side on one machine."""

from __future__ import annotations

import contextlib
import itertools
import socket
import tempfile
import threading
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.accounts import service_account
from embedded.environment import Ports
from embedded.errors import SetupError
from embedded.home import Home, locate

if TYPE_CHECKING:
    from collections.abc import Iterator

# Above the testbed's ports, and below the demo's and those that Linux gives to outgoing connections. A port that was
# found by binding to 0 is one of the latter, and anybody may get it while its server starts or restarts.
BLOCKS = range(18000, 26400, 100)


def reserve_ports() -> range:
    """Return a block of ports that no other caller on this machine gets while this process lives.

    Raises:
        SetupError: all blocks are taken.
    """
    for first in BLOCKS:
        block = range(first, first + BLOCKS.step)
        with socket.socket(socket.AF_UNIX) as lock, contextlib.suppress(OSError):
            # An abstract socket belongs to the network namespace, as ports do, and goes with its process.
            lock.bind(f"\0flowplane-ports-{first}")
            for port in block:
                socket.create_server(("127.0.0.1", port)).close()
            lock.detach()
            return block
    raise SetupError(f"No {BLOCKS.step} ports in a row are free from {BLOCKS.start} to {BLOCKS.stop - 1}.")


_unused = itertools.chain.from_iterable(iter(reserve_ports, None))
_choosing = threading.Lock()


def free_port() -> int:
    """Return a reserved port, another one at each call."""
    with _choosing:
        return next(_unused)


def free_ports() -> Ports:
    """Return reserved ports for a web process and a backup store."""
    return Ports(free_port(), free_port(), free_port())


def engine_ports() -> str:
    """Reserve a block, and return it as a value of FLOWPLANE_ENGINE_PORTS."""
    block = reserve_ports()
    return f"{block[0]}-{block[-1]}"


@contextlib.contextmanager
def temporary_folder() -> Iterator[Path]:
    """Yield a folder with a short path that the service user can reach, which TMPDIR need not be."""
    with tempfile.TemporaryDirectory(prefix="flowplane-scratch-", dir="/tmp") as name:
        folder = Path(name).resolve()
        folder.chmod(0o755)
        yield folder


@contextlib.contextmanager
def temporary_home() -> Iterator[Home]:
    """Yield a home that is not prepared yet and uses the usual cache. The caller stops what it starts there."""
    with temporary_folder() as folder:
        yield Home(folder / "home", locate().cache, service_account())
