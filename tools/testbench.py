"""Real PostgreSQL and Redis servers for the tests, in a temporary folder that is deleted afterwards.

`python -m tools.testbench -- COMMAND` runs a command on them.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import psycopg

from embedded import broker, certificates, database, keyring, store
from embedded.__main__ import strip_separator
from embedded.accounts import service_account
from embedded.environment import (
    TEST_KUBECONFIG,
    TEST_KUBECONFIG_INSIDE,
    ServerPorts,
    base_environment,
    environment,
    refuse_unsupported_settings,
)
from embedded.errors import SetupError
from embedded.files import UNFINISHED, digest, drop_unfinished, file_lock
from embedded.home import Home, locate, prepare
from embedded.installing import binaries
from embedded.installing.programs import postgres_of
from embedded.processes import (
    forward_interrupts,
    ignore_interrupts,
    processes_inside,
    run,
    run_as_command,
    runs_inside,
    stop,
    stop_session,
    user_arguments,
)
from embedded.setup import CHECKOUT, VENV
from embedded.supervision import SKIP_CHECKS
from tools.scratch import delete_abandoned_folders, engine_ports, free_port, temporary_folder

if TYPE_CHECKING:
    from collections.abc import Sequence

# The name of the database copy and the region folder copy that tests begin with.
PRISTINE = "pristine"
# Tests use the same version on every machine.
POSTGRES = postgres_of(16)
# What migrations can import or read.
MIGRATION_INPUTS = ("billing", "common", "config", "console", "embedded", "provisioning", "requirements", "tenants")
KEPT_DATABASES = 10


class Testbench:
    """A temporary state directory, with both servers running between `start` and `stop`."""

    __test__ = False  # pytest: a tool for tests, not a test

    def __init__(self, *, cache: Path | None = None) -> None:
        """Reserve the folder. Binaries come from the demo's cache unless `cache` is given."""
        delete_abandoned_folders()
        self._cleanup = contextlib.ExitStack()
        folder = self._cleanup.enter_context(temporary_folder())
        self.home = Home(folder / "home", cache or locate().cache, service_account())
        self.store_port = free_port()
        self._children: list[subprocess.Popen[bytes]] = []

    def start(self, *, durable: bool = False) -> None:
        """Start PostgreSQL and Redis and create the roles and the empty database. About 3 s.

        `durable` makes PostgreSQL wait for the disk, as in production, for benchmarks.
        """
        prepare(self.home)
        self.binaries = binaries.provide_binaries(self.home.cache, POSTGRES)
        keyring.ensure_secrets(self.home)
        certificates.ensure_certificates(self.home)
        database.initialise(self.home, self.binaries)
        database.configure(self.home, durable=durable)
        broker.configure(self.home)
        self._spawn("postgres", database.server_command(self.home, self.binaries))
        self.start_broker()
        database.wait_until_ready(self.home)
        database.provide_roles(self.home, self.binaries)

    def migrate(self) -> None:
        """Migrate the database as its owner, and fill the catalogue, as an installation would."""
        self.apply_migrations()
        self._fill_catalogue()

    def apply_migrations(self) -> None:
        """Create the tables, and nothing that depends on this bench's secrets or folders."""
        self._manage("owner", "migrate", "--no-input", "--verbosity", "0")

    def start_migrated(self) -> None:
        """Do what `start` and `migrate` do, in a fraction of their time."""
        copy_migrated_database(self.home)
        self.start()
        self._fill_catalogue()

    def _fill_catalogue(self) -> None:
        # A published price book cannot be removed, so each test brings the prices that it needs.
        self._manage("system", "bootstrap", "--without-prices")

    def start_for_tests(self) -> dict[str, str]:
        """Start and migrate, keep pristine copies, and return the environment of a process that runs tests."""
        self.start_migrated()
        with psycopg.connect(database.superuser_address(self.home), autocommit=True) as connection:
            connection.execute(f"CREATE DATABASE {PRISTINE} TEMPLATE flowplane")
        shutil.copytree(self.home.region, self.home.root / PRISTINE)
        return {
            **self.environment("app"),
            "FLOWPLANE_ENGINE_PORTS": engine_ports(),
            # Starting a program as another user forks. gRPC would restart its threads in that child, and they
            # sometimes crash it before exec.
            "GRPC_ENABLE_FORK_SUPPORT": "0",
        }

    def _manage(self, role: str, *arguments: str) -> None:
        argv = [str(VENV / "bin" / "python"), "manage.py", *arguments, SKIP_CHECKS]
        run(argv, purpose=f"`manage.py {arguments[0]}` on the test database", cwd=CHECKOUT, env=self.environment(role))

    def restart_database(self) -> None:
        """Stop PostgreSQL, if it runs, and start it again. About 1 s; every open connection breaks."""
        database.stop_strays(self.home)
        self._spawn("postgres", database.server_command(self.home, self.binaries))
        database.wait_until_ready(self.home)

    def stop_broker(self) -> None:
        """Stop Redis, for tests of a broker outage."""
        broker.stop_strays(self.home)

    def start_broker(self) -> None:
        """Start Redis and wait until it responds."""
        self._spawn("redis", broker.server_command(self.home, self.binaries))
        broker.wait_until_ready(self.home)

    def start_store(self) -> None:
        """Start the backup store, which few tests need, and wait until it responds. Its port is reserved in advance."""
        store.stop_strays(self.home)
        store.configure(self.home)
        self._spawn("store", store.server_command(self.home, self.binaries, self.store_port))
        store.wait_until_ready(self.home, self.store_port)

    def environment(self, role: str, *, ports: ServerPorts | None = None) -> dict[str, str]:
        """Return the whole environment of a process on this test bench, with the database role owner, app or system."""
        ports = replace(ports or ServerPorts(), store=self.store_port)
        return environment(self.home, self.binaries, role, ports=ports, environ=base_environment())

    def stop(self) -> None:
        """Stop the servers and all other processes in the folder, and delete it. Idempotent."""
        if self.home.database_folder.exists():
            database.stop_strays(self.home)
            broker.stop_strays(self.home)
            store.stop_strays(self.home)
        while self._children:
            stop_session(self._children.pop())
        self._cleanup.close()

    def _spawn(self, name: str, command: Sequence[str]) -> None:
        with (self.home.logs / f"{name}.log").open("wb") as log:
            child = subprocess.Popen(
                command,
                cwd=self.home.root,
                env=base_environment(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                **user_arguments(self.home.account),
            )
        self._children.append(child)


def copy_migrated_database(home: Home) -> None:
    """Give a new state directory a database with all tables. Migrations run once for each state of the sources."""
    prepare(home)
    files = (path for name in MIGRATION_INPUTS for path in sorted((CHECKOUT / name).rglob("*.*")))
    sources = [path for path in files if path.suffix in (".py", ".sql", ".txt", ".lock")]
    parts = (part for path in sources for part in (bytes(path.relative_to(CHECKOUT)), path.read_bytes()))
    folder = home.cache / "test-databases"
    migrated = folder / digest(sys.version.encode(), *parts)
    folder.mkdir(exist_ok=True)
    # Migrations take long, so only the tests of this checkout wait for them.
    with file_lock(Path(__file__).parent):
        while not _copy_if_cached(migrated, home.database_folder):
            _save_migrated_database(home.cache, migrated)


def _copy_if_cached(migrated: Path, target: Path) -> bool:
    with file_lock(migrated.parent):
        if is_cached := migrated.exists():
            _copy_with_owner(migrated, target)
    return is_cached


def _save_migrated_database(cache: Path, target: Path) -> None:
    bench = Testbench(cache=cache)
    try:
        bench.start()
        bench.apply_migrations()
        database.stop_strays(bench.home)
        with file_lock(target.parent):
            drop_unfinished(target.parent)
            if not target.exists():
                _copy_with_owner(bench.home.database_folder, target.with_name(UNFINISHED))
                target.with_name(UNFINISHED).rename(target)
            for old in sorted(target.parent.iterdir(), key=lambda path: path.stat().st_ctime)[:-KEPT_DATABASES]:
                shutil.rmtree(old.rename(old.with_name(UNFINISHED)))
    finally:
        bench.stop()


def _copy_with_owner(source: Path, target: Path) -> None:
    run(["cp", "--archive", "--no-target-directory", source, target], purpose="Copying a test database")


def reset_database(home: Home) -> None:
    """Reset a bench's database to how `start_for_tests` left it. Every open connection breaks.

    Raises:
        SetupError: the state directory is not a test bench. Nothing was changed.
    """
    _require_bench(home)
    with psycopg.connect(database.superuser_address(home), autocommit=True) as connection:
        connection.execute("DROP DATABASE flowplane WITH (FORCE)")
        connection.execute(f"CREATE DATABASE flowplane TEMPLATE {PRISTINE} OWNER flowplane_owner STRATEGY FILE_COPY")
        # A copy has all grants from config/sql/roles.sql except those on the database itself.
        connection.execute("REVOKE ALL ON DATABASE flowplane FROM PUBLIC")
        connection.execute("GRANT CONNECT ON DATABASE flowplane TO flowplane_app, flowplane_system")


def reset_regions(home: Home) -> None:
    """Stop a bench's engines, and reset its regions' folders to how `start_for_tests` left them.

    Raises:
        SetupError: the state directory is not a test bench. Nothing was changed.
    """
    _require_bench(home)
    stop(processes_inside(home.region), lambda process: runs_inside(process, home.region))
    shutil.rmtree(home.region)
    shutil.copytree(home.root / PRISTINE, home.region)


def _require_bench(home: Home) -> None:
    if not (home.root / PRISTINE).is_dir():
        raise SetupError(f"{home.root} is not a test bench: run tests with `make test`.")


def run_on_bench(command: Sequence[str]) -> int:
    """Run a command on a migrated test bench, as the web process's database role, and return its exit status."""
    bench = Testbench()
    try:
        variables = bench.start_for_tests()
        if kubeconfig := os.environ.get(TEST_KUBECONFIG):
            variables[TEST_KUBECONFIG_INSIDE] = kubeconfig
        with subprocess.Popen(command, cwd=CHECKOUT, env=variables) as child, forward_interrupts(child):
            return child.wait()
    finally:
        with ignore_interrupts():
            bench.stop()
            # An interrupted pytest kills workers that take long to stop their stacks.
            delete_abandoned_folders()


def _main() -> int:
    refuse_unsupported_settings(also=(TEST_KUBECONFIG,))
    return run_on_bench(strip_separator(sys.argv[1:]))


if __name__ == "__main__":
    sys.exit(run_as_command(_main))
