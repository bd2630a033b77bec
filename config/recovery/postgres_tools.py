"""Run pg_dump and pg_restore. They receive the password only through their environment."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from psycopg.conninfo import make_conninfo

from config.archive import CHUNK_BYTES, InstallationBackupError
from config.connections.database import to_libpq

_MAJOR = re.compile(r"\(PostgreSQL\) (\d+)")
# Enough error output to show the cause.
SHOWN_LINES = 5
_REFUSED_TIMEOUT = re.compile(r"^Command was: SET \w+_timeout = 0;$", re.MULTILINE)


@dataclass(frozen=True)
class PostgresTools:
    """pg_dump and pg_restore, both at least as new as the server. `database` is an entry of Django's DATABASES."""

    dump: Path
    restore: Path
    is_restore_newer: bool

    @contextlib.contextmanager
    def stream_dump(self, database: Mapping[str, Any], snapshot: str) -> Iterator[Iterator[bytes]]:
        """Yield the dump of an exported snapshot as an iterator of chunks.

        Never add --enable-row-security: pg_dump would then skip hidden rows instead of failing.
        """
        argv = [str(self.dump), "--format=custom", "--no-password", f"--snapshot={snapshot}", _address(database)]
        with _running(argv, _environment(database), stdout=subprocess.PIPE) as child:
            yield child.chunks()

    def restore_dump(self, database: Mapping[str, Any], dump: Iterator[bytes]) -> None:
        """Restore a dump into an empty database. After a failure the caller drops that database.

        Raises:
            InstallationBackupError: pg_restore failed. The message quotes its output.
        """
        argv = [str(self.restore), "--no-password", _address(database)]
        # A newer pg_restore switches off timeouts that the server does not know, which would abort the transaction.
        argv += [] if self.is_restore_newer else ["--single-transaction"]
        with _running(argv, _environment(database), stdin=subprocess.PIPE) as child:
            child.feed(dump)

    def check(self, dump: Iterator[bytes]) -> None:
        """Parse a whole dump as a restore would, without a database.

        Raises:
            InstallationBackupError: pg_restore cannot read it.
        """
        with _running([str(self.restore), f"--file={os.devnull}"], _environment({}), stdin=subprocess.PIPE) as child:
            child.feed(dump)


def find_tools(folder: Path | None, *, server_major: int) -> PostgresTools:
    """Find the programs in `folder`, or on the PATH if it is None.

    Raises:
        InstallationBackupError: a program is missing, does not run, or is older than the server.
    """
    dump, _ = _find("pg_dump", folder, server_major)
    restore, restore_major = _find("pg_restore", folder, server_major)
    return PostgresTools(dump, restore, is_restore_newer=restore_major > server_major)


def _find(name: str, folder: Path | None, server_major: int) -> tuple[Path, int]:
    where = f"in {folder} (FLOWPLANE_POSTGRES_BIN)" if folder else "on the PATH"
    remedy = (
        f"Install PostgreSQL's client programs, {server_major} or newer, or set FLOWPLANE_POSTGRES_BIN to their folder."
        f" With Flowplane's chart, set backup.postgresImage to postgres:{server_major} and use the backup's pod."
    )
    found = shutil.which(name, path=str(folder) if folder else None)
    if found is None:
        raise InstallationBackupError(f"There is no {name} {where}. {remedy}")
    argv = [found, "--version"]
    output = subprocess.run(argv, env=_environment({}), capture_output=True, text=True, check=False).stdout
    major = _MAJOR.search(output)
    if major is None:
        raise InstallationBackupError(f"{found} does not report its PostgreSQL version. {remedy}")
    if int(major[1]) < server_major:
        raise InstallationBackupError(
            f"{found} is from PostgreSQL {major[1]}, but the server runs {server_major}. {remedy}"
        )
    return Path(found), int(major[1])


def _address(database: Mapping[str, Any]) -> str:
    """Return the connection argument without the password, which a process list would show."""
    # This timeout also ends a connection whose server is too busy to read, as it can be while it loads a table.
    patient = {"tcp_user_timeout": "300000"}
    return "--dbname=" + make_conninfo(**{**to_libpq(database), **patient, "password": None})


def _environment(database: Mapping[str, Any]) -> dict[str, str]:
    """Return the child's environment: the password and libpq's variables, but no Flowplane settings."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("FLOWPLANE_")}
    password = {"PGPASSWORD": database["PASSWORD"]} if database.get("PASSWORD") else {}
    # We read its messages, so they must not be translated.
    return {**inherited, "PGAPPNAME": "flowplane backup", "LC_ALL": "C", **password}


@contextlib.contextmanager
def _running(
    argv: list[str], env: Mapping[str, str], *, stdin: int = subprocess.DEVNULL, stdout: int | None = None
) -> Iterator[_Child]:
    """Start a program, and kill it if it is still running when the block exits."""
    with (
        tempfile.TemporaryFile() as stderr,
        subprocess.Popen(argv, env=env, stdin=stdin, stdout=stdout, stderr=stderr) as process,
    ):
        try:
            yield _Child(Path(argv[0]).name, process, stderr)
        finally:
            process.kill()
            with contextlib.suppress(BrokenPipeError):
                if process.stdin:
                    process.stdin.close()


@dataclass(frozen=True)
class _Child:
    """A running program and its captured error output."""

    name: str
    process: subprocess.Popen[bytes]
    stderr: IO[bytes]

    def chunks(self) -> Iterator[bytes]:
        """Yield the program's output, then check its exit status."""
        assert self.process.stdout is not None
        while chunk := self.process.stdout.read(CHUNK_BYTES):
            yield chunk
        self._require_success()

    def feed(self, dump: Iterator[bytes]) -> None:
        """Write the whole dump to the program, then check its exit status."""
        assert self.process.stdin is not None
        # If the program exits early, its error output has the cause. The broken pipe is only a symptom.
        with contextlib.suppress(BrokenPipeError):
            for chunk in dump:
                self.process.stdin.write(chunk)
            self.process.stdin.close()
        self._require_success()
        for _ in dump:
            pass  # the program may not need the last bytes, but the archive must still verify them

    def _require_success(self) -> None:
        if self.process.wait() == 0:
            return
        self.stderr.seek(0)
        output = self.stderr.read().decode(errors="replace").strip()
        if output.endswith(f"errors ignored on restore: {len(_REFUSED_TIMEOUT.findall(output))}"):
            return  # it completed, and the server only rejected timeout settings
        # Only the program's own lines: details from the server may quote a row.
        lines = [line for line in output.splitlines() if self.name in line][:SHOWN_LINES]
        if "unsupported version" in output:
            lines.append(
                "(a newer pg_dump wrote this backup: set FLOWPLANE_POSTGRES_BIN to programs at least as new, or the "
                "chart's backup.postgresImage)"
            )
        raise InstallationBackupError(f"{self.name} failed. " + " ".join(lines))
