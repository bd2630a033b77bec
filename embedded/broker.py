"""Redis for one machine: a unix socket, no port, nothing kept on disk."""

from __future__ import annotations

import socket
import time
from typing import TYPE_CHECKING

from embedded.errors import SetupError
from embedded.files import write_atomically
from embedded.processes import processes_inside, runs_inside, stop

if TYPE_CHECKING:
    from embedded.home import Home
    from embedded.installing.binaries import Binaries

START_SECONDS = 30.0

# Notifications are only hints, so losing them in a restart is harmless. Unbounded memory use is not.
CONFIGURATION = """\
# Written by `python -m embedded` at every start: change embedded/broker.py, not this file.
port 0
unixsocket "{socket}"
unixsocketperm 700
dir "{folder}"
save ""
appendonly no
maxmemory 64mb
maxmemory-policy noeviction
databases 1
"""


def configure(home: Home) -> None:
    """Write the server's configuration. Redis itself replaces a socket left by a killed server."""
    text = CONFIGURATION.format(socket=home.broker_socket, folder=home.redis)
    write_atomically(home.redis / "redis.conf", text)


def server_command(home: Home, binaries: Binaries) -> list[str]:
    """Return the command that runs the server in the foreground. SIGTERM stops it."""
    return [str(binaries.redis), str(home.redis / "redis.conf")]


def stop_strays(home: Home) -> None:
    """Stop any server that is still running in this state directory."""
    stop(processes_inside(home.redis), lambda process: runs_inside(process, home.redis))


def wait_until_ready(home: Home, *, seconds: float = START_SECONDS) -> None:
    """Wait until the server responds.

    Raises:
        SetupError: the timeout expired.
    """
    deadline = time.monotonic() + seconds
    while not _responds(home):
        if time.monotonic() > deadline:
            raise SetupError(f"Redis did not start within {seconds:.0f} s; see {home.logs / 'redis.log'}.")
        time.sleep(0.1)


def _responds(home: Home) -> bool:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(5)
        try:
            connection.connect(str(home.broker_socket))
            connection.sendall(b"PING\r\n")
            return connection.recv(16).startswith(b"+PONG")
        except OSError:
            return False
