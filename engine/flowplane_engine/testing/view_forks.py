"""Starts each view as a fork of a process that has imported its code, which would take most of a purge's time."""

from __future__ import annotations

import logging
import os
import signal
import socket
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.children import exit_with_parent
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from collections.abc import Callable

logger = logging.getLogger(__name__)

_MESSAGE_BYTES: Final = 64 * 1024


class ForkedView:
    """A view's process. Its parent reaps it only at `kill`, so that its id is never another process's."""

    def __init__(self, pid: int, parent: socket.socket) -> None:
        self.pid = pid
        self._parent = parent

    def kill(self) -> None:
        """Return when the process has ended. Call this once."""
        # Without its parent, it has ended already.
        with suppress(ConnectionError):
            self._parent.send(b"%d" % self.pid)
            self._parent.recv(_MESSAGE_BYTES)

    def wait(self) -> None:
        """Do nothing, because `kill` has waited."""


class ViewForks:
    """Create this before the process has threads, sockets or an event loop."""

    def __init__(self) -> None:
        self._socket, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            _fork(_serve, theirs)

    def start(self, settings: str, connection: socket.socket) -> ForkedView:
        """Start a view. The first call waits for the imports."""
        socket.send_fds(self._socket, [settings.encode()], [connection.fileno()])
        return ForkedView(int(self._socket.recv(_MESSAGE_BYTES)), self._socket)


def _fork(work: Callable[..., None], *arguments: object) -> int:
    prepare = exit_with_parent(signal.SIGKILL)
    if pid := os.fork():
        return pid
    try:
        prepare()
        # Ctrl-C is for the node.
        os.setpgrp()
        work(*arguments)
    except Exception as error:  # noqa: BLE001 - a fork must never return to its parent's code
        logger.error("view_fork_failed reason=%s", describe_failure(error))
    finally:
        os._exit(1)


def _serve(node: socket.socket) -> None:
    from flowplane_engine.view.__main__ import load_code, main  # noqa: PLC0415

    def run_view(settings: bytes, connection: int) -> None:
        node.close()
        os.dup2(connection, sys.stdin.fileno())
        sys.argv[1:] = [settings.decode()]
        main()

    load_code()
    while True:
        message, connections, _, _ = socket.recv_fds(node, _MESSAGE_BYTES, 1)
        if connections:
            pid = _fork(run_view, message, connections[0])
            os.close(connections[0])
        else:
            os.kill(pid := int(message), signal.SIGKILL)
            os.waitpid(pid, 0)
        node.send(b"%d" % pid)
