"""`make bench NAME=installation`: time backup and restore of Flowplane's database, for 100 clusters and for N.

Seeds a dedicated, durable PostgreSQL and runs each operator command as a separate process. Plain pg_dump and pg_restore
on the same database are the baseline. Prints a Markdown table. Peak memory is that of the largest process among the
command and its children.
"""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import psycopg

from embedded import keyring
from embedded.errors import SetupError
from embedded.setup import CHECKOUT, VENV
from tools.bench.seeds.installation import fill
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.testbench import Testbench

FEW, MANY = sized((100, 10_000), tiny=(1, 2))
RUNS = sized(3, tiny=1)


@dataclass(frozen=True)
class CommandUsage:
    """A command's resource usage. CPU and memory include its children, but not PostgreSQL."""

    seconds: float
    cpu_seconds: float
    peak_mb: float


def main() -> int:
    """Measure a small installation and one whose cluster count is the first argument."""
    many = int(sys.argv[1]) if len(sys.argv) > 1 else MANY
    print("| clusters | what | seconds, median of 3 (range) | of CPU | file | peak memory |\n|---|---|---|---|---|---|")
    parts = Parts()
    for clusters in (FEW, many):
        bench = Testbench()
        try:
            with parts.measuring(f"{clusters:,} clusters"):
                bench.start(durable=True)
                bench.migrate()
                with _owner(bench) as connection:
                    fill(connection, clusters)
                _Rounds(bench, clusters).run(parts)
        finally:
            bench.stop()
    parts.exit_if_failed()
    return 0


def _owner(bench: Testbench) -> psycopg.Connection[tuple[object, ...]]:
    return psycopg.connect(f"host={bench.home.postgres} user=flowplane_owner dbname=flowplane")


class _Rounds:
    """Runs backup, restore and restore test, alternating with the plain PostgreSQL tools."""

    def __init__(self, bench: Testbench, clusters: int) -> None:
        self._bench, self._clusters = bench, clusters
        self._folder = bench.home.root
        self._public_key = keyring.ensure_backup_identity(bench.home)
        self._private_key = keyring.backup_identity_file(bench.home)
        self._tools = bench.binaries.postgres
        self._variables = {"PGHOST": str(bench.home.postgres), "PGUSER": "flowplane_owner", "PATH": os.environ["PATH"]}

    def run(self, parts: Parts) -> None:
        """Run each command `RUNS` times and print a row for it."""
        steps: dict[str, Callable[[int], CommandUsage]] = {
            "installation_backup": self._back_up,
            "installation_restore": self._restore,
            "installation_restore --rehearse": self._rehearse,
            "bare pg_dump": self._dump,
            "bare pg_restore": self._pg_restore,
        }
        usage: dict[str, list[CommandUsage]] = {name: [] for name in steps}
        for number in range(RUNS):
            for name, step in steps.items():
                with parts.measuring(name):
                    usage[name].append(step(number))
        for name, runs in usage.items():
            if len(runs) == RUNS:
                self._print(name, runs)

    def _print(self, name: str, runs: Sequence[CommandUsage]) -> None:
        seconds = sorted(run.seconds for run in runs)
        file = {"installation_backup": self._backup_file(0), "bare pg_dump": self._dump_file(0)}.get(name)
        size = f"{file.stat().st_size / 1e6:.1f} MB" if file else ""
        duration = f"{statistics.median(seconds):.1f} ({seconds[0]:.1f} to {seconds[-1]:.1f})"
        cpu = statistics.median(run.cpu_seconds for run in runs)
        peak = max(run.peak_mb for run in runs)
        print(f"| {self._clusters:,} | `{name}` | {duration} | {cpu:.1f} | {size} | {peak:.0f} MB |", flush=True)

    def _backup_file(self, number: int) -> Path:
        return self._folder / f"{number}.age"

    def _dump_file(self, number: int) -> Path:
        return self._folder / f"{number}.dump"

    def _back_up(self, number: int) -> CommandUsage:
        return self._manage(
            "installation_backup", "--to", str(self._backup_file(number)), "--recipient", self._public_key
        )

    def _restore(self, number: int) -> CommandUsage:
        arguments = ("--from", str(self._backup_file(number)), "--identity", str(self._private_key))
        usage = self._manage("installation_restore", *arguments)
        self._drop_previous()
        return usage

    def _rehearse(self, number: int) -> CommandUsage:
        arguments = ("--from", str(self._backup_file(number)), "--identity", str(self._private_key))
        return self._manage("installation_restore", "--rehearse", *arguments)

    def _dump(self, number: int) -> CommandUsage:
        argv = [str(self._tools / "pg_dump"), "--format=custom", f"--file={self._dump_file(number)}", "flowplane"]
        return _measure(argv, self._variables)

    def _pg_restore(self, number: int) -> CommandUsage:
        with psycopg.connect(f"host={self._bench.home.postgres} user=flowplane_owner dbname=postgres") as connection:
            connection.autocommit = True
            connection.execute("CREATE DATABASE bare TEMPLATE template0 ENCODING 'UTF8'")
            argv = [
                str(self._tools / "pg_restore"),
                "--single-transaction",
                "--dbname=bare",
                str(self._dump_file(number)),
            ]
            usage = _measure(argv, self._variables)
            connection.execute("DROP DATABASE bare")
        return usage

    def _drop_previous(self) -> None:
        with psycopg.connect(f"host={self._bench.home.postgres} user=flowplane_owner dbname=postgres") as connection:
            connection.autocommit = True
            for (name,) in connection.execute("SELECT datname FROM pg_database WHERE datname LIKE '%replaced%'"):
                connection.execute(f'DROP DATABASE "{name}"')

    def _manage(self, *arguments: str) -> CommandUsage:
        argv = [str(VENV / "bin" / "python"), "manage.py", *arguments]
        return _measure(argv, self._bench.environment("owner"))


# A small wrapper process starts the command. The kernel's peak memory includes the time before exec, so a command
# started directly would appear at least as large as this process.
WAITER = """
import os, sys
quiet = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
pid = os.posix_spawnp(sys.argv[1], sys.argv[1:], os.environ, file_actions=quiet)
_, status, used = os.wait4(pid, 0)
print(used.ru_utime + used.ru_stime, used.ru_maxrss)
sys.exit(os.waitstatus_to_exitcode(status))
"""


def _measure(argv: Sequence[str], variables: Mapping[str, str]) -> CommandUsage:
    """Run a command and return its usage. Peak RSS covers the command and every child that it waited for."""
    started = time.monotonic()
    wrapped = [sys.executable, "-S", "-E", "-c", WAITER, *argv]
    result = subprocess.run(wrapped, cwd=CHECKOUT, env=dict(variables), capture_output=True, text=True, check=False)
    seconds = time.monotonic() - started
    if result.returncode != 0:
        raise SetupError(f"{argv} failed:\n{result.stderr}")
    cpu_seconds, peak_kib = result.stdout.split()
    return CommandUsage(seconds, float(cpu_seconds), int(peak_kib) / 1024)


if __name__ == "__main__":
    sys.exit(main())
