"""PostgreSQL for one machine: a folder, a unix socket, three roles, no network."""

from __future__ import annotations

import shutil
import signal
import time
from typing import TYPE_CHECKING

import psycopg

from embedded import hints
from embedded.accounts import invoking_user
from embedded.environment import ROLES, base_environment
from embedded.errors import SetupError
from embedded.files import write_atomically
from embedded.installing.programs import POSTGRES, read_version
from embedded.processes import OsProcess, processes_inside, run, runs_inside, stop
from embedded.setup import CHECKOUT

if TYPE_CHECKING:
    from pathlib import Path

    from embedded.home import Home
    from embedded.installing.binaries import Binaries

SUPERUSER = "postgres"
START_SECONDS = 60.0

CONFIGURATION = """\
# Written by `python -m embedded` at every start: change embedded/database.py, not this file.
listen_addresses = ''
unix_socket_directories = '{socket_folder}'
unix_socket_permissions = 0700
# Each thread may hold one: up to 38 in the web process, and up to 30 in the clock process.
max_connections = 100
shared_buffers = 32MB
max_wal_size = 256MB
jit = off
timezone = 'UTC'
log_timezone = 'UTC'
log_checkpoints = off
# A failed statement contains its values, such as a password hash. The web process logs the failure.
log_min_error_statement = panic
log_error_verbosity = terse
"""

# A temporary database need not survive a crash, so it does not wait for the disk. Concurrency tests need one connection
# per client.
NON_DURABLE = """\
max_connections = 150
fsync = off
synchronous_commit = off
full_page_writes = off
"""


def initialise(home: Home, binaries: Binaries) -> None:
    """Create the data folder once. It appears atomically, so a killed run can be repeated.

    Raises:
        SetupError: the data is from another major version, or initdb failed.
    """
    if home.database_folder.exists():
        _require_same_major_version(home, binaries)
        return
    unfinished = home.postgres / "data.unfinished"
    shutil.rmtree(unfinished, ignore_errors=True)
    argv: list[str | Path] = [
        binaries.postgres / "initdb",
        "--pgdata",
        unfinished,
        "--username",
        SUPERUSER,
        "--auth",
        "peer",
    ]
    argv += ["--encoding", "UTF8", "--locale", "C.UTF-8", "--no-instructions"]
    run(argv, purpose="Creating the database", cwd=home.postgres, env=base_environment(), account=home.account)
    unfinished.rename(home.database_folder)


def _require_same_major_version(home: Home, binaries: Binaries) -> None:
    if read_version(binaries.postgres / "postgres", POSTGRES)[:1] != (home.postgres_major,):
        raise SetupError(
            f"The data in {home.database_folder} is from PostgreSQL {home.postgres_major or 'of an unknown version'}, "
            f"which this machine lacks. Install that version, or start over with `{hints.PURGE}`."
        )


def configure(home: Home, *, durable: bool = True) -> None:
    """Write the server's configuration, with peer authentication on its socket.

    The service user cannot sign in, because it also runs the engines, which must not connect to the database.
    """
    text = CONFIGURATION.format(socket_folder=home.postgres) + ("" if durable else NON_DURABLE)
    peers = "".join(f'us "{invoking_user()}" {role}\n' for role in (SUPERUSER, *ROLES.values()))
    for name, content in (
        ("postgresql.conf", text),
        ("pg_hba.conf", "local all all peer map=us\n"),
        ("pg_ident.conf", peers),
    ):
        _write_for_server(home, home.database_folder / name, content)


def _write_for_server(home: Home, path: Path, content: str) -> None:
    write_atomically(path, content, mode=0o600)
    if home.account is not None:
        shutil.chown(path, home.account.uid, home.account.gid)


def server_command(home: Home, binaries: Binaries) -> list[str]:
    """Return the command that runs the server in the foreground. SIGINT stops it quickly and cleanly."""
    return [str(binaries.postgres / "postgres"), "-D", str(home.database_folder)]


def stop_strays(home: Home) -> None:
    """Stop any server that is still running in this state directory, and delete the lock files of a killed one.

    PostgreSQL treats a lock file as valid if any process of the same user has reused its pid.
    """
    lock = home.database_folder / "postmaster.pid"
    if lock.exists():
        server = OsProcess(int(lock.read_text(encoding="ascii").split()[0]))
        stop([server], lambda process: runs_inside(process, home.database_folder), first=signal.SIGINT)
    stop(processes_inside(home.database_folder), lambda process: runs_inside(process, home.database_folder))
    for stale_file in (lock, home.postgres / ".s.PGSQL.5432", home.postgres / ".s.PGSQL.5432.lock"):
        stale_file.unlink(missing_ok=True)


def wait_until_ready(home: Home, *, seconds: float = START_SECONDS) -> None:
    """Wait until the server accepts connections.

    Raises:
        SetupError: the timeout expired. The message quotes the last error.
    """
    deadline = time.monotonic() + seconds
    while True:
        try:
            with psycopg.connect(superuser_address(home), connect_timeout=5):
                return
        except psycopg.OperationalError as error:
            if time.monotonic() > deadline:
                log = home.logs / "postgres.log"
                raise SetupError(f"PostgreSQL did not start within {seconds:.0f} s ({error}); see {log}.") from error
        time.sleep(0.1)


def superuser_address(home: Home) -> str:
    # Every parameter is explicit, so that no PG* variable can redirect the connection.
    return f"host='{home.postgres}' port=5432 user={SUPERUSER} dbname=postgres"


def provide_roles(home: Home, binaries: Binaries) -> None:
    """Run the same file that a database administrator runs in production. Harmless when repeated."""
    argv: list[str | Path] = [binaries.postgres / "psql", "--no-psqlrc", "--quiet", "--tuples-only", "--dbname"]
    argv += [superuser_address(home), "--file", CHECKOUT / "config" / "sql" / "roles.sql"]
    run(argv, purpose="Creating the database roles", env=base_environment())
