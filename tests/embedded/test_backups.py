"""`make backup` and `make restore` with a running product, a stopped one, and a new state directory."""

from __future__ import annotations

import contextlib
import os
import stat
import subprocess
import sys
from typing import TYPE_CHECKING, Any

import psycopg
import pytest
from pyrage import x25519

from config.archive import parse_public_keys, write
from embedded import keyring
from embedded.environment import base_environment, chosen_settings
from embedded.home import Home, locate, prepare
from embedded.machine import database_up, lock_home, prepare_machine, running, take_down
from embedded.setup import CHECKOUT
from embedded.supervision import PRODUCT
from engine.tests.seeds import sample
from tests.config.archives import exhaust, make_manifest
from tools.scratch import free_ports
from tools.testbench import copy_migrated_database

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from embedded.supervision import Supervisor

pytestmark = [pytest.mark.product, pytest.mark.timeout(600)]

ORGANIZATION = "INSERT INTO tenants_organization (id, name) VALUES (gen_random_uuid(), %s)"


class Laptop:
    """A state directory with helpers to run commands on it."""

    def __init__(self, home: Home) -> None:
        self.home = home
        self.ports = free_ports()

    def command(self, *arguments: str | Path) -> tuple[int, str]:
        """Run `python -m embedded ...` as make does."""
        result = subprocess.run(
            [sys.executable, "-m", "embedded", *map(str, arguments)],
            cwd=CHECKOUT,
            env={**base_environment(), **chosen_settings(self.home, self.ports, {})},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert "Traceback" not in result.stdout, result.stdout
        return result.returncode, result.stdout

    @contextlib.contextmanager
    def running_demo(self) -> Iterator[Supervisor]:
        """Run the product as `make demo` does."""
        prepare(self.home)
        with lock_home(self.home):
            machine = prepare_machine(self.home, self.ports)
            with running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
                yield supervisor

    def organizations(self) -> list[str]:
        """Return the organization names from the running database."""
        with self.connect() as connection:
            return [name for (name,) in connection.execute("SELECT name FROM tenants_organization ORDER BY 1")]

    def add(self, name: str) -> None:
        """Insert an organization into the running database."""
        with self.connect() as connection:
            connection.execute(ORGANIZATION, [name])

    def connect(self) -> psycopg.Connection[Any]:
        return psycopg.connect(f"host={self.home.postgres} user=flowplane_owner dbname=flowplane", autocommit=True)

    def is_stopped(self) -> bool:
        """Return whether the database and supervisor are both stopped."""
        sockets = (self.home.postgres / ".s.PGSQL.5432", self.home.supervisor_socket)
        return not any(socket.exists() for socket in sockets)


@pytest.fixture
def laptop(folder: Path, home: Home) -> Iterator[Laptop]:
    laptop = Laptop(Home(home.root, locate().cache, home.account))
    yield laptop
    take_down(laptop.home, laptop.ports, with_state=True)


@contextlib.contextmanager
def engine(home: Home) -> Iterator[subprocess.Popen[bytes]]:
    """Run a process in the region's folder, like an engine."""
    with subprocess.Popen(["sleep", "600"], cwd=home.region, start_new_session=True) as process:
        yield process
        process.kill()


# tests/released also starts the product on a state directory that a restore has created.
@pytest.mark.parametrize("starts_product", sample([False, True], in_ci=[False]))
def test_backup_and_restore_when_running_when_stopped_and_into_a_new_state_directory(
    laptop: Laptop, folder: Path, starts_product: bool
) -> None:
    archive, identity = folder / "one.age", folder / "identity"
    copy_migrated_database(laptop.home)
    with laptop.running_demo() as supervisor, engine(laptop.home) as engine_process:
        laptop.add("Kept")
        before = {name: supervisor.pid_of(name) for name in (*PRODUCT, "postgres", "redis")}
        status, output = laptop.command("backup", "--to", archive)
        assert status == 0, output
        assert "read back and verified" in output
        assert "In production, keep this key on another machine" in output
        assert {name: supervisor.pid_of(name) for name in before} == before, "a backup interrupts nothing"
        assert stat.S_IMODE(archive.stat().st_mode) == 0o600

        status, output = laptop.command("backup", "--to", archive)
        assert status == 1
        assert output.startswith(f"The backup failed: {archive} "), output
        status, output = laptop.command("restore", "--from", folder / "missing.age")
        assert status == 1
        assert output.startswith("The restore failed: "), output
        assert "missing.age" in output
        assert "CommandError" not in output
        before = {name: supervisor.pid_of(name) for name in before}

        laptop.add("Lost")
        status, output = laptop.command("restore", "--from", archive)
        assert status == 0, output
        assert "The previous database is kept as flowplane_replaced_" in output
        assert laptop.organizations() == ["Kept"]
        assert set(supervisor.states().values()) == {"RUNNING"}
        after = {name: supervisor.pid_of(name) for name in before}
        assert [name for name in before if after[name] == before[name]] == ["postgres", "redis"]
        assert engine_process.poll() is None, "engines keep running"

    # With the product stopped, the servers run only during the command.
    second = folder / "two.age"
    with engine(laptop.home) as engine_process:
        status, output = laptop.command("backup", "--to", second)
        assert f"Only the key {keyring.backup_identity_file(laptop.home)} opens it" in output
        assert status == 0, output
        assert "another machine" not in output, "the key already existed"
        status, output = laptop.command("restore", "--from", second)
        assert status == 0, output
        assert engine_process.poll() is None
    assert laptop.is_stopped()

    # The machine is lost, the key was kept elsewhere.
    identity.write_bytes(keyring.backup_identity_file(laptop.home).read_bytes())
    secrets = {name: keyring.secret_file(laptop.home, name).read_text() for name in keyring.SECRETS}
    store_key = secrets.pop("backup_s3_secret_key")
    authority = laptop.home.certificate.read_text()
    take_down(laptop.home, laptop.ports, with_state=True)

    status, output = laptop.command("restore", "--from", second)
    assert status == 1
    assert "Specify the backup's private key with IDENTITY=FILE" in output
    status, output = laptop.command("restore", "--from", second, "--identity", identity)
    assert status == 0, output
    assert laptop.is_stopped()
    assert {name: keyring.secret_file(laptop.home, name).read_text() for name in secrets} == secrets
    # The data behind the old store key was lost with the state directory.
    assert keyring.secret_file(laptop.home, "backup_s3_secret_key").read_text() != store_key
    assert laptop.home.certificate.read_text() == authority
    with laptop.running_demo() if starts_product else database_up(prepare_machine(laptop.home, laptop.ports)):
        assert laptop.organizations() == ["Kept"]


def test_state_directory_with_other_secrets_is_unchanged(laptop: Laptop, folder: Path) -> None:
    prepare(laptop.home)
    prepare_machine(laptop.home, laptop.ports)
    recipient = keyring.ensure_backup_identity(laptop.home)
    secrets = dict.fromkeys((*keyring.SECRETS, "ca.key", "ca.pem"), b"another")
    manifest = make_manifest(secrets=tuple(secrets))
    write(folder / "one.age", manifest, secrets, [], recipients=parse_public_keys([recipient]), check=exhaust)
    original = keyring.secret_file(laptop.home, "master_keys").read_text()
    status, output = laptop.command("restore", "--from", folder / "one.age")
    assert status == 1
    assert "The state directory has secrets that differ from the backup" in output
    assert keyring.secret_file(laptop.home, "master_keys").read_text() == original
    assert not laptop.home.database_folder.exists()


def test_unreadable_backup_writes_no_secrets(laptop: Laptop, folder: Path) -> None:
    broken, identity = folder / "broken.age", folder / "identity"
    broken.write_bytes(b"age-encryption.org/v1\n" + os.urandom(200))
    identity.write_text(str(x25519.Identity.generate()))
    status, output = laptop.command("restore", "--from", broken, "--identity", identity)
    assert status == 1
    assert "has a damaged header" in output
    assert list(laptop.home.secrets.iterdir()) == []


def test_nothing_to_back_up(laptop: Laptop, folder: Path) -> None:
    status, output = laptop.command("backup", "--to", folder / "one.age")
    assert status == 1
    assert "is not a Flowplane state directory yet" in output


def test_backup_is_refused_while_a_demo_is_starting(laptop: Laptop, folder: Path) -> None:
    prepare(laptop.home)
    with lock_home(laptop.home):
        status, output = laptop.command("backup", "--to", folder / "one.age")
    assert status == 1
    assert "is starting or stopping. Try again in a moment" in output


def test_key_pair_is_generated_once_and_is_private(home: Home) -> None:
    prepare(home)
    recipient = keyring.ensure_backup_identity(home)
    path = keyring.backup_identity_file(home)
    assert recipient.startswith("age1")
    assert keyring.ensure_backup_identity(home) == recipient
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert f"# public key: {recipient}\n" in path.read_text()
