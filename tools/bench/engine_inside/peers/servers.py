"""Runs the peers' servers on loopback."""

from __future__ import annotations

import os
import pwd
import secrets
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile
from typing import Any

from tools.bench.engine_inside.processes import free_port
from tools.bench.engine_inside.running_node import STOP_SECONDS

# Java needs minutes to start on a busy machine.
START_SECONDS = 600


@dataclass(frozen=True, slots=True)
class Server:
    """A running server."""

    pid: int
    address: str
    password: str = ""


@contextmanager
def serving(
    command: Sequence[str | Path], is_ready: Callable[[], bool], stop: int = signal.SIGKILL, **options: Any
) -> Iterator[int]:
    """Yield the id of a server's process, once it is ready."""
    with TemporaryFile("w+") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log, **options)
        try:
            deadline = time.monotonic() + START_SECONDS
            while not is_ready():
                if process.poll() is not None or time.monotonic() > deadline:
                    log.seek(0)
                    raise RuntimeError(f"{command[0]} did not start:\n{log.read()[-2000:]}")
                time.sleep(0.5)
            yield process.pid
        finally:
            process.send_signal(stop)
            process.wait(STOP_SECONDS)


@contextmanager
def running_postgres(program: Path) -> Iterator[Server]:
    """Run PostgreSQL with its default settings, which sync each commit. User and database are called postgres."""
    port, password = str(free_port()), secrets.token_hex(16)
    with TemporaryDirectory(prefix="flowplane-benchmark-") as folder:
        options: dict[str, Any] = {"cwd": folder}
        (password_file := Path(folder, "password")).write_text(password)
        if os.geteuid() == 0:
            # PostgreSQL refuses to run as root.
            user = pwd.getpwnam("nobody")
            options.update(user=user.pw_uid, group=user.pw_gid, extra_groups=[])
            for path in (folder, password_file):
                os.chown(path, user.pw_uid, user.pw_gid)
        create = "--no-sync", "--no-locale", "-EUTF8", "-Upostgres", "--auth=scram-sha-256", "--pwfile=password"
        subprocess.run([program.with_name("initdb"), *create, "data"], check=True, stdout=subprocess.DEVNULL, **options)
        address = "-h", "127.0.0.1", "-p", port
        is_ready = _succeeds(program.with_name("pg_isready"), *address)
        with serving([program, "-D", "data", "-k", "", *address], is_ready, signal.SIGQUIT, **options) as pid:
            yield Server(pid, f"127.0.0.1:{port}", password)


@contextmanager
def running_temporal(program: Path, folder: Path) -> Iterator[Server]:
    """Run Temporal's development server on an SQLite file that syncs each commit."""
    address = f"127.0.0.1:{(port := free_port())}"
    command = [str(program), "server", "start-dev", "--headless", "--ip=127.0.0.1", f"--port={port}"]
    command += f"--db-filename={folder}/temporal.db", "--log-level=error"
    command += "--sqlite-pragma=journal_mode=WAL", "--sqlite-pragma=synchronous=FULL"
    is_ready = _succeeds(program, "workflow", "count", f"--address={address}")
    with serving(command, is_ready, env={"HOME": str(folder), "TEMPORAL_VERSION_CHECK_DISABLED": "1"}) as pid:
        yield Server(pid, address)


def _succeeds(*command: str | Path) -> Callable[[], bool]:
    return lambda: subprocess.run(command, capture_output=True, check=False).returncode == 0
