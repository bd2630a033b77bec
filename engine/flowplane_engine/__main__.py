"""The `flowplane-engine` command, which runs one node until it is stopped."""

from __future__ import annotations

import errno
import gc
import os
import signal
import sys
from dataclasses import replace

from flowplane_engine.node.settings import Settings, read_settings
from flowplane_engine.node.sleep import handover
from flowplane_engine.node.startup.data import open_data
from flowplane_engine.storage.folder import DataFolder, explaining_lacks
from flowplane_engine.storage.log.program import choose_program
from flowplane_engine.storage.log.server import PrivateLogServer
from flowplane_engine.support.descriptors import raise_descriptor_limit
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.redaction import start_logging
from flowplane_engine.testing.command import serve_tests


def main() -> None:
    """Read the settings, lock the folder, and run the node."""
    settings = read_settings()
    # For the view. Its other settings are in its command line, which would show the password.
    os.environ.update(settings.proxy.as_variables())
    start_logging()
    # The engine state is a large, long-lived tree, so frequent garbage collection would only waste time on it.
    gc.set_threshold(50_000, 20, 100)
    if not settings.salvage:
        # A container's first process ignores a signal that it has no handler for, and a restore may take a while.
        signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    try:
        raise_descriptor_limit()
        _choose_log_server(settings.log_server_program)
        folder = DataFolder(settings.data, settings.layout)
        if settings.is_test:
            serve_tests(settings)
        elif settings.salvage:
            _salvage(folder)
        else:
            with explaining_lacks(folder.path):
                _serve(settings, folder)
    except CannotRun as error:
        # Print the code for the control plane, which is not this process's parent and cannot see its exit status.
        sys.stderr.write(f"flowplane-engine: {error} [{error.problem.code}]\n")
        sys.exit(error.problem.exit_code)


def _choose_log_server(program: str) -> None:
    try:
        choose_program(program)
    except OSError as error:
        raise CannotRun(Problem.LOG_SERVER_FAILED, f"The log server cannot be started: {error}") from error


def _serve(settings: Settings, folder: DataFolder) -> None:
    if handover.notice_wake():
        # The settings are those of the first start, which may have begun with an empty folder.
        settings = replace(settings, requires_data=True)
    open_data(folder, settings)
    server = _start_log_server(folder) if settings.cluster is None else None
    # These imports take as long as the log server's startup, so run both in parallel.
    import uvloop  # noqa: PLC0415

    from flowplane_engine.node.process import serve  # noqa: PLC0415

    if bedtime := uvloop.run(serve(settings, folder, server)):
        handover.become_waiter(bedtime, folder, settings.memory_ledger)


def _start_log_server(folder: DataFolder) -> PrivateLogServer:
    server = PrivateLogServer(folder.log)
    try:
        server.start()
    except OSError as error:
        # On a full disk the node waits for space, and starts the server then.
        if error.errno != errno.ENOSPC:
            raise CannotRun(Problem.LOG_SERVER_FAILED, f"The log server cannot be started: {error}") from error
    return server


def _salvage(folder: DataFolder) -> None:
    import uvloop  # noqa: PLC0415

    from flowplane_engine.storage.salvage import salvage  # noqa: PLC0415

    sys.stdout.write(uvloop.run(salvage(folder)) + "\n")


if __name__ == "__main__":
    main()
