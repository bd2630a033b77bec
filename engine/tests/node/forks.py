"""Starts nodes as forks of a process that has imported the engine, because imports are most of a start's CPU time.

Each node gets a session. Where Linux shares the CPU among sessions, a node's view and snapshots then give way only to
that node, as in a pod. In the tests' session, their low priority would make them wait for every other test.
"""

import atexit
import gc
import os
import runpy
import signal
import subprocess
import sys
import threading
import time
from functools import cache
from importlib import import_module
from itertools import count, cycle
from multiprocessing.connection import Connection, Pipe
from pathlib import Path

from flowplane_engine.support import process_use
from flowplane_engine.support.children import exit_with_parent

ROOT = Path(__file__).parents[2]
_IMPORTED = (
    "uvloop",
    "flowplane_engine.node.startup.data",
    "flowplane_engine.node.process",
    "flowplane_engine.node.cluster.node",
)
# Other programs may change a module before the rest imports from it, or be another release.
_FORKED = ["-m", "flowplane_engine"], ["-m", "tests.node.killing"]


class Parent:
    """The process that starts and reaps nodes. It ends with the tests, and its nodes end with it."""

    def __init__(self):
        self._lock, self._numbers = threading.Lock(), count()
        self._connection = None

    def ask(self, *request):
        with self._lock:
            if self._connection is None:
                self._start()
            self._connection.send((number := next(self._numbers), *request))
            while True:
                # A request that was interrupted has left its answer behind.
                answered, answer = self._connection.recv()
                if answered == number:
                    return answer

    def _start(self):
        self._connection, theirs = Pipe()
        with theirs:
            command = [sys.executable, "-m", __name__, str(theirs.fileno())]
            process = subprocess.Popen(
                command, cwd=ROOT, stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()], start_new_session=True
            )
        atexit.register(process.wait)
        atexit.register(process.kill)


# Forks share their parent's hash seed. Peers and restarts need different ones to reveal a reliance on a set's order.
_PARENTS = cycle([Parent() for _ in range(3)])


class Child:
    """Runs a command like `subprocess.Popen`, and appends its stderr to a file."""

    def __init__(self, command, environment, errors):
        self.args, self.returncode = list(map(os.fspath, command)), None
        self._parent = next(_PARENTS)
        errors.touch()
        self.pid = self._parent.ask("start", self.args, environment, errors)

    def poll(self):
        if self.returncode is None:
            self.returncode = self._parent.ask("poll", self.pid)
        return self.returncode

    def wait(self, timeout=None):
        started = time.monotonic()
        while (code := self.poll()) is None:
            waited = time.monotonic() - started
            if timeout is not None and waited > timeout:
                raise subprocess.TimeoutExpired(self.args, timeout)
            time.sleep(min(0.002 + waited, 0.05))
        return code

    def send_signal(self, number):
        if self.returncode is None:
            self._parent.ask("signal", self.pid, number)

    def terminate(self):
        self.send_signal(signal.SIGTERM)

    def kill(self):
        self.send_signal(signal.SIGKILL)


def _needs_new_interpreter(command, environment):
    changed = {name for name, _ in environment.items() ^ os.environ.items()}
    return (
        command[1:3] not in _FORKED
        # A fork shares memory with its parent, so it would measure too little.
        or any(option.startswith("--memory") for option in command)
        or any(name.startswith(("PYTHON", "LD_", "TZ")) for name in changed)
        or "coverage" in sys.modules
    )


@cache
def _import_engine():
    gc.disable()
    for name in _IMPORTED:
        import_module(name)
    gc.freeze()
    gc.enable()


def _serve(connection):
    """Answer requests. Only a new child returns, with what it is to run."""
    exit_codes, follow_parent = {}, exit_with_parent(signal.SIGKILL)
    while True:
        number, *request = connection.recv()
        match request:
            case "start", command, environment, errors:
                if not _needs_new_interpreter(command, environment):
                    _import_engine()
                if not (pid := os.fork()):
                    follow_parent()
                    return command, environment, errors
                exit_codes[pid] = None
            case "poll", pid if exit_codes[pid] is None:
                has_ended, status = os.waitpid(pid, os.WNOHANG)
                exit_codes[pid] = os.waitstatus_to_exitcode(status) if has_ended else None
            case "signal", pid, signal_number if exit_codes[pid] is None:
                os.kill(pid, signal_number)
        connection.send((number, pid if request[0] == "start" else exit_codes[pid]))


def _run(command, environment, errors):
    os.setsid()
    with errors.open("ab") as file:
        os.dup2(file.fileno(), sys.stderr.fileno())
    if _needs_new_interpreter(command, environment):
        os.execvpe(command[0], command, environment)
    os.environ.clear()
    os.environ.update({name: os.fspath(value) for name, value in environment.items()})
    process_use._STARTED_AT = time.monotonic()
    sys.argv = command[2:]
    runpy.run_module(command[2], run_name="__main__", alter_sys=True)


def main():
    try:
        with Connection(int(sys.argv[1])) as connection:
            work = _serve(connection)
    except EOFError, ConnectionError:
        return
    _run(*work)


if __name__ == "__main__":
    main()
