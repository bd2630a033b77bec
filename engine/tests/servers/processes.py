"""Runs a server's process on loopback."""

import socket
import subprocess
from contextlib import contextmanager

from tests.waiting import wait_until


@contextmanager
def reserve_port(host="127.0.0.1", port=0):
    """Bind without listening: a server can listen there, and the system will not reassign the port meanwhile."""
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind((host, port))
        yield reserved.getsockname()[1]


@contextmanager
def serving(command, port):
    """Run a command, from the moment when it listens on a port until the block ends."""

    def listens():
        assert process.poll() is None, f"{command[0]} did not start. Its errors are above."
        socket.create_connection(("127.0.0.1", port)).close()
        return True

    with subprocess.Popen(command) as process:
        try:
            wait_until(listens)
            yield
        finally:
            process.kill()
