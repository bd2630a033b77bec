"""The command `flowplane-engine`: runs one node until it is told to stop."""

from __future__ import annotations

import errno
import gc
import logging
import os
import signal
import sys

from flowplane_engine.log.server import LogServer
from flowplane_engine.node.folder import DataFolder
from flowplane_engine.node.opening import open_data
from flowplane_engine.node.problems import CannotRun, Problem
from flowplane_engine.node.settings import Settings, read_settings


def main() -> None:
    """Read the settings, take the folder, and run the node."""
    settings = read_settings()
    logging.basicConfig(format="%(asctime)s %(levelname)s %(name)s %(message)s", level=logging.INFO)
    # The engine's state is a large tree that lives long: frequent looks for garbage would only walk it.
    gc.set_threshold(50_000, 20, 100)
    try:
        folder = DataFolder(settings.data)
        if settings.salvage:
            _salvage(folder)
        else:
            _serve(settings, folder)
    except CannotRun as error:
        # The code is for a control plane, which is not this process's parent and so never learns its exit status.
        sys.stderr.write(f"flowplane-engine: {error} [{error.problem.code}]\n")
        sys.exit(error.problem.exit_code)


def _serve(settings: Settings, folder: DataFolder) -> None:
    # A container's first process ignores a signal that it has no handler for, and a restore may take a while.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    open_data(folder, settings)
    server = LogServer(folder.log)
    try:
        server.start()
    except OSError as error:
        # On a full disk the node waits for space, and starts the server then.
        if error.errno != errno.ENOSPC:
            raise CannotRun(Problem.LOG_SERVER_FAILED, f"The log server cannot be started: {error}") from error
    # These take as long as the log server's start, so both happen side by side.
    import uvloop  # noqa: PLC0415

    from flowplane_engine.node.process import serve  # noqa: PLC0415

    uvloop.run(serve(settings, folder, server))


def _salvage(folder: DataFolder) -> None:
    import uvloop  # noqa: PLC0415

    from flowplane_engine.node.salvage import salvage  # noqa: PLC0415

    sys.stdout.write(uvloop.run(salvage(folder)) + "\n")


if __name__ == "__main__":
    main()
