"""The installation's backup and restore commands, run against a dedicated server."""

from __future__ import annotations

import signal
import stat
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest
from cryptography.fernet import Fernet
from psycopg import sql
from pyrage import x25519
from pytest_django.plugin import DjangoDbBlocker

from config import archive
from config.recovery.database_server import PROCESSES, DatabaseServer
from embedded import certificates, keyring
from embedded.setup import CHECKOUT
from embedded.supervision import SKIP_CHECKS
from engine.tests.seeds import sample
from tests.config.installations import CHANGED_TABLES, CommandResult, Installation
from tests.config.postgres import provide_newer_programs
from tests.e2e.canaries import encodings_of
from tools.bench.seeds.installation import fill
from tools.testbench import Testbench

pytestmark = [pytest.mark.product, pytest.mark.timeout(600)]

# Enough for a restore to take a second or so, in which it can be killed.
CLUSTERS = 300
EVENT = "INSERT INTO tenants_auditevent (id, actor_kind, actor_id, actor_label, source_address, request_id, action, \
target_kind, target_id, changes) VALUES (gen_random_uuid(), 'system', '', %s, '', '', 'test.noted', 'test', '', '{}')"


@pytest.fixture(scope="module")
def installation(django_db_blocker: DjangoDbBlocker) -> Iterator[Installation]:
    """Yield the installation that this module's tests share. Each test must leave it unchanged."""
    bench = Testbench()
    try:
        bench.start_migrated()
        installation = Installation(bench)
        with installation.connect("flowplane_owner") as connection:
            fill(connection, CLUSTERS)
        script = "from tests.config.access_rows import add_rows; add_rows()"
        assert installation.run_process("shell", "--no-imports", "--command", script, role="system").status == 0
        with django_db_blocker.unblock():
            yield installation
    finally:
        bench.stop()


@pytest.fixture(scope="module")
def saved(installation: Installation) -> Path:
    """Return a backup of the installation's initial state."""
    return installation.back_up()


@pytest.fixture
def unchanged_database(installation: Installation) -> Iterator[dict[str, tuple[int, str]]]:
    """Assert after the test that the database is unchanged and that no other database exists."""
    state = installation.checksums()
    yield state
    assert installation.checksums() == state
    assert installation.databases() == {"flowplane"}


@pytest.fixture
def reset_database(installation: Installation, saved: Path) -> Iterator[None]:
    """Reset the database from a copy after the test, and drop all other databases."""
    with installation.connect(database="postgres") as connection:
        connection.execute("CREATE DATABASE kept TEMPLATE flowplane OWNER flowplane_owner STRATEGY FILE_COPY")
    acl = installation.query("SELECT datacl FROM pg_database WHERE datname = 'flowplane'")
    yield
    installation.drop("flowplane")
    with installation.connect(database="postgres") as connection:
        connection.execute("ALTER DATABASE kept RENAME TO flowplane")
        connection.execute("REVOKE ALL ON DATABASE flowplane FROM PUBLIC")
        connection.execute("GRANT CONNECT ON DATABASE flowplane TO flowplane_app, flowplane_system")
    assert installation.query("SELECT datacl FROM pg_database WHERE datname = 'flowplane'") == acl
    installation.drop(*installation.databases() - {"flowplane"})


def insert_event(installation: Installation, label: str, role: str = "flowplane_owner") -> None:
    """Insert a row that no backup contains yet."""
    with installation.connect(role) as connection:
        connection.execute(EVENT, [label])


def read_archive(installation: Installation, path: Path) -> archive.Archive:
    """Read and verify a whole backup file."""
    with archive.open_archive(path, archive.read_private_keys(installation.identity)) as source:
        for _ in source.dump():
            pass
        return source


# --- Backup content ---


def test_no_policy_hides_a_row_from_the_backup(installation: Installation, saved: Path) -> None:
    rows = read_archive(installation, saved).manifest.rows
    for role in ("postgres", "flowplane_system"):
        with installation.connect(role) as connection:
            counted = {}
            for table in rows:
                row = connection.execute(sql.SQL("SELECT count(*) FROM {}").format(sql.Identifier(table))).fetchone()
                assert row is not None
                counted[table] = row[0]
        assert counted == rows, role
    assert rows["provisioning_cluster"] == CLUSTERS
    assert rows["tenants_auditevent"] == CLUSTERS * 20


def test_backup_fails_if_a_policy_would_hide_rows(installation: Installation) -> None:
    with installation.connect() as connection:
        connection.execute("ALTER TABLE tenants_credential FORCE ROW LEVEL SECURITY")
        path = installation.new_path()
        result = installation.run("installation_backup", "--to", path, "--recipient", installation.recipient)
        connection.execute("ALTER TABLE tenants_credential NO FORCE ROW LEVEL SECURITY")
    assert result.status == 1
    assert "pg_dump failed." in result.output
    assert "row-level security policy" in result.output
    assert list(path.parent.glob(f"*{path.name}*")) == []


def test_backup_contains_the_secrets(installation: Installation, saved: Path) -> None:
    home = installation.bench.home
    found = read_archive(installation, saved).secrets
    kept = ("secret_key", "credential_pepper", "master_keys")
    assert found == {
        **{name: keyring.secret_file(home, name).read_bytes() for name in kept},
        "ca.pem": home.certificate.read_bytes(),
        "ca.key": certificates.authority_key_file(home).read_bytes(),
    }


def test_backup_is_audited(installation: Installation, unchanged_database: Any) -> None:
    path = installation.new_path()
    result = installation.run("installation_backup", "--to", path, "--recipient", installation.recipient)
    assert result.status == 0, result.output
    manifest = read_archive(installation, path).manifest
    statement = "SELECT target_id, changes FROM tenants_auditevent WHERE action = 'installation.backed_up'"
    ((target, changes),) = installation.query(statement)
    assert target == manifest.archive_id
    assert changes == {
        "created_at": [None, manifest.created_at.isoformat()],
        "size_bytes": [None, path.stat().st_size],
    }
    installation.delete_audit_events("installation.backed_up")


def test_failed_audit_is_reported_and_keeps_the_backup(installation: Installation, unchanged_database: Any) -> None:
    path = installation.new_path()
    with installation.connect() as connection:
        quiet = "CHECK (action <> 'installation.backed_up') NOT VALID"
        connection.execute(f"ALTER TABLE tenants_auditevent ADD CONSTRAINT quiet {quiet}")
        result = installation.run("installation_backup", "--to", path, "--recipient", installation.recipient)
        connection.execute("ALTER TABLE tenants_auditevent DROP CONSTRAINT quiet")
    assert result.status == 1
    assert f"{path} is complete, but is missing from the audit trail and so from /metrics." in result.output
    read_archive(installation, path)


def test_backup_is_unreadable_without_the_private_key(installation: Installation, saved: Path) -> None:
    content = saved.read_bytes()
    canaries = [*(secret.decode() for secret in read_archive(installation, saved).secrets.values())]
    for statement in (
        "SELECT digest FROM tenants_credentialsecret LIMIT 3",
        "SELECT encode(private_sealed, 'escape') FROM tenants_signingkey",
        "SELECT password FROM tenants_user LIMIT 3",
        "SELECT email FROM tenants_user LIMIT 3",
        "SELECT name || ' ' FROM tenants_organization LIMIT 3",
    ):
        canaries += [text for (text,) in installation.query(statement)]
    assert len(canaries) > 10
    assert [text for text in canaries if any(spelling in content for spelling in encodings_of(text))] == []
    assert b"CREATE TABLE" not in content
    assert b"PGDMP" not in content
    assert stat.S_IMODE(saved.stat().st_mode) == 0o600


def test_backup_is_consistent_under_concurrent_writes(installation: Installation, reset_database: None) -> None:
    is_over = threading.Event()

    def write() -> None:
        with installation.connect("flowplane_system") as connection:
            while not is_over.wait(0.005):
                connection.execute(EVENT, ["meanwhile"])

    writer = threading.Thread(target=write)
    writer.start()
    try:
        path = installation.back_up()
    finally:
        is_over.set()
        writer.join()
    # The restore test compares every table's row count with the count from the backup's snapshot.
    result = installation.run(*installation.restore_arguments(path, "--rehearse"))
    assert result.status == 0, result.output


@dataclass(frozen=True)
class Spies:
    """Wrappers that log their arguments and environment, then run PostgreSQL's real programs."""

    folder: Path
    log: Path


@pytest.fixture
def spies(installation: Installation, tmp_path: Path) -> Spies:
    folder = tmp_path / "bin"
    folder.mkdir()
    for name in ("pg_dump", "pg_restore"):
        real = installation.bench.binaries.postgres / name
        (folder / name).write_text(
            f'#!/bin/sh\necho "ARGV $*" >>{tmp_path}/notes\nenv >>{tmp_path}/notes\nexec {real} "$@"\n'
        )
        (folder / name).chmod(0o755)
    return Spies(folder, tmp_path / "notes")


def test_no_secret_is_on_a_command_line_and_only_the_password_in_an_environment(
    installation: Installation, spies: Spies
) -> None:
    url = f"postgresql://flowplane_owner:pass%2Fword-canary@/flowplane?host={installation.bench.home.postgres}"
    key = Fernet.generate_key().decode()
    environment = installation.environment()
    master = f"{Path(environment['FLOWPLANE_MASTER_KEYS_FILE']).read_text()},{key}"
    path = installation.new_path()
    arguments = ("installation_backup", "--to", path, "--recipient", installation.recipient, SKIP_CHECKS)
    with subprocess.Popen(
        [sys.executable, "manage.py", *arguments],
        cwd=CHECKOUT,
        env={
            **{name: text for name, text in environment.items() if name != "FLOWPLANE_MASTER_KEYS_FILE"},
            "FLOWPLANE_MASTER_KEYS": master,
            "FLOWPLANE_DATABASE_URL": url,
            "FLOWPLANE_POSTGRES_BIN": str(spies.folder),
        },
    ) as process:
        assert process.wait() == 0
    installation.delete_audit_events("installation.backed_up")
    log = spies.log.read_text()
    argv = [line for line in log.splitlines() if line.startswith("ARGV")]
    assert sum("--snapshot=" in line for line in argv) == 1
    assert not any("canary" in line for line in argv)
    assert "PGPASSWORD=pass/word-canary" in log
    assert "FLOWPLANE_" not in log
    assert key not in log


# --- Backup prerequisites ---


def test_backup_requires_the_owner_role(installation: Installation) -> None:
    arguments = ("--to", installation.new_path(), "--recipient", installation.recipient)
    result = installation.run("installation_backup", *arguments, role="system")
    assert result.status == 1
    assert "Run this as flowplane_owner: FLOWPLANE_DATABASE_URL names flowplane_system" in result.output


@pytest.mark.parametrize(
    ("version", "message"),
    [
        (None, "There is no pg_dump in {folder} (FLOWPLANE_POSTGRES_BIN). Install PostgreSQL's client programs, 16"),
        ("pg_dump (PostgreSQL) 13.4 (Debian)", "{folder}/pg_dump is from PostgreSQL 13, but the server runs 16"),
        ("no such library", "{folder}/pg_dump does not report its PostgreSQL version"),
    ],
)
def test_missing_or_older_pg_dump_is_reported(
    installation: Installation, tmp_path: Path, version: str | None, message: str
) -> None:
    if version:
        (tmp_path / "pg_dump").write_text(f"#!/bin/sh\necho '{version}'\n")
        (tmp_path / "pg_dump").chmod(0o755)
    arguments = ("installation_backup", "--to", installation.new_path(), "--recipient", installation.recipient)
    result = installation.run(*arguments, POSTGRES_BIN=str(tmp_path))
    assert result.status == 1
    assert message.format(folder=tmp_path) in result.output
    assert "set backup.postgresImage to postgres:16" in result.output


def test_empty_or_unreachable_database_is_reported(installation: Installation) -> None:
    path = installation.new_path()
    arguments = ("installation_backup", "--to", path, "--recipient", installation.recipient)
    for url, message in (
        (f"?host={installation.bench.home.postgres}", "never migrated"),
        ("?host=/nonexistent", "Database error: connection is bad"),
    ):
        result = installation.run(*arguments, DATABASE_URL=f"postgresql://flowplane_owner@/postgres{url}")
        assert result.status == 1
        assert message in result.output
    assert list(path.parent.glob(f"*{path.name}*")) == []


def test_missing_ca_key_is_reported(installation: Installation) -> None:
    arguments = ("installation_backup", "--to", installation.new_path(), "--recipient", installation.recipient)
    result = installation.run(*arguments, CA_KEY_FILE="/nonexistent/ca.key")
    assert result.status == 1
    assert "/nonexistent/ca.key is missing" in result.output


def test_full_disk_is_reported_and_leaves_no_file(installation: Installation) -> None:
    path = installation.new_path()
    arguments = (sys.executable, "manage.py", "installation_backup", "--to", str(path), SKIP_CHECKS)
    result = subprocess.run(
        ["sh", "-c", 'ulimit -f 200; exec "$@"', "sh", *arguments, "--recipient", installation.recipient],
        cwd=CHECKOUT,
        env=installation.environment(),
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 1
    assert "no partial file remains. System error: [Errno 27] File too large" in result.stderr
    assert list(path.parent.glob(f"*{path.name}*")) == []


# --- Successful restores ---


def test_restore_recovers_rows_schema_and_grants_and_marks_them_stale(
    installation: Installation, saved: Path, reset_database: None
) -> None:
    assert installation.pause_state() == [([""], False)]
    state, schema, clusters = installation.checksums(), installation.schema(), installation.clusters()
    grants = installation.query(
        "SELECT datdba::regrole::text, datacl::text FROM pg_database WHERE datname = 'flowplane'"
    )
    with installation.connect() as connection:
        connection.execute("TRUNCATE tenants_credential, provisioning_cluster CASCADE")
        connection.execute("UPDATE tenants_organization SET name = 'Damaged'")
        connection.execute("DROP POLICY tenants_credential_seen ON tenants_credential")
        connection.execute("GRANT DELETE ON tenants_auditevent TO flowplane_app")
    damaged = installation.checksums()

    result = installation.run_process(*installation.restore_arguments(saved))
    assert result.status == 0, result.output
    assert "nothing is deleted in any region" in result.output
    assert "“Installations” at /operator/" in result.output
    assert installation.pause_state() == [(["set_back"], True)]

    now = installation.checksums()
    assert {table for table in state if now[table] != state[table]} == CHANGED_TABLES
    assert (state["tenants_login"][0], now["tenants_login"][0]) == (1, 0)
    assert installation.clusters() == clusters
    assert installation.schema() == schema
    assert grants == installation.query(
        "SELECT datdba::regrole::text, datacl::text FROM pg_database WHERE datname = 'flowplane'"
    )
    (previous,) = [name for name in installation.databases() if "_replaced_" in name]
    assert f"The previous database is kept as {previous}" in result.output
    assert installation.checksums(previous) == damaged
    manifest = read_archive(installation, saved).manifest
    ((target, changes),) = installation.query(
        "SELECT target_id, changes FROM tenants_auditevent WHERE action = 'installation.restored'"
    )
    assert target == manifest.archive_id
    assert changes["created_at"] == [None, manifest.created_at.isoformat()]
    assert 0 <= changes["age_seconds"][1] < 3600


def assert_tenants_are_isolated(installation: Installation) -> None:
    owned = [
        table
        for (table,) in installation.query(
            "SELECT table_name FROM information_schema.columns WHERE table_schema = 'public'"
            " AND column_name = 'organization_id'"
        )
    ]
    assert "provisioning_cluster" in owned
    ((organization,),) = installation.query("SELECT id FROM tenants_organization ORDER BY id LIMIT 1")
    with installation.connect("flowplane_app") as connection, connection.transaction():
        for table in owned:
            assert connection.execute(f"SELECT 1 FROM {table}").fetchall() == [], table
        connection.execute("SELECT set_config('flowplane.organization', %s, true)", [str(organization)])
        for table in owned:
            visible = connection.execute(f"SELECT DISTINCT organization_id FROM {table}").fetchall()
            assert visible in ([], [(organization,)]), table
        assert connection.execute("SELECT count(*) FROM provisioning_cluster").fetchone() == (1,)
    with installation.connect("flowplane_app") as connection, pytest.raises(psycopg.errors.InsufficientPrivilege):
        connection.execute("DELETE FROM tenants_auditevent")
    assert installation.query("SELECT count(*) FROM provisioning_cluster", role="flowplane_system") == [(CLUSTERS,)]


def test_the_product_and_tenant_isolation_work_on_a_restored_database(
    installation: Installation, saved: Path, reset_database: None
) -> None:
    """Signing keys and sealed secrets decrypt, sequences continue, and the catalogue is complete."""
    assert installation.run(*installation.restore_arguments(saved)).status == 0
    (previous,) = [name for name in installation.databases() if "_replaced_" in name]
    assert installation.pause_state(previous) == [([""], False)]
    assert_tenants_are_isolated(installation)
    script = (
        "from tenants import tokens; from tenants.models import SigningKey;"
        "from django.contrib.auth.models import Group;"
        "from tests.config.access_rows import check_secrets; check_secrets();"
        "tokens.keys.private_key(SigningKey.objects.get().kid); Group.objects.create(name='next'); print('opened')"
    )
    result = installation.run_process("shell", "--no-imports", "--command", script, role="owner")
    assert "opened" in result.output
    assert installation.run("migrate", "--check").status == 0
    assert installation.run_process("bootstrap", role="system").status == 0


@pytest.mark.parametrize("name", ["fresh", "absent"])
def test_a_database_without_data_is_replaced_and_not_kept(
    installation: Installation, saved: Path, name: str, reset_database: None
) -> None:
    if name == "fresh":
        with installation.connect(database="postgres") as connection:
            connection.execute("CREATE DATABASE fresh OWNER flowplane_owner")
    url = f"postgresql://flowplane_owner@/{name}?host={installation.bench.home.postgres}"
    result = installation.run(*installation.restore_arguments(saved), DATABASE_URL=url)
    assert result.status == 0, result.output
    assert installation.databases() == {"flowplane", "kept", name}
    restored, original = installation.checksums(name), installation.checksums()
    assert {table for table in original if restored[table] != original[table]} == CHANGED_TABLES
    assert installation.clusters(name) == installation.clusters()


def test_an_older_schema_is_migrated_forward(installation: Installation, reset_database: None) -> None:
    with installation.connect(database="postgres") as connection:
        connection.execute("CREATE DATABASE older TEMPLATE flowplane OWNER flowplane_owner STRATEGY FILE_COPY")
    url = f"postgresql://flowplane_owner@/older?host={installation.bench.home.postgres}"
    assert installation.run("migrate", "socialaccount", "0005", DATABASE_URL=url).status == 0
    path = installation.back_up(DATABASE_URL=url)
    migrations = read_archive(installation, path).manifest.migrations
    assert "socialaccount.0006_alter_socialaccount_extra_data" not in migrations

    result = installation.run(*installation.restore_arguments(path))
    assert result.status == 0, result.output
    assert installation.schema() == installation.schema("kept")
    assert installation.run("migrate", "--check").status == 0


# --- A restore that is refused changes nothing ---


def test_restore_works_with_programs_newer_than_the_server(installation: Installation, reset_database: None) -> None:
    schema, clusters = installation.schema(), installation.clusters()
    path = installation.back_up(POSTGRES_BIN=str(provide_newer_programs()))
    result = installation.run(*installation.restore_arguments(path), POSTGRES_BIN=str(provide_newer_programs()))
    assert result.status == 0, result.output
    assert (installation.schema(), installation.clusters()) == (schema, clusters)


def test_a_newer_schema_is_refused(installation: Installation, unchanged_database: Any) -> None:
    with installation.connect("flowplane_owner") as connection:
        connection.execute("INSERT INTO django_migrations (app, name, applied) VALUES ('tenants', '0999_later', now())")
        path = installation.back_up()
        connection.execute("DELETE FROM django_migrations WHERE name = '0999_later'")
    result = installation.run(*installation.restore_arguments(path))
    assert result.status == 1
    assert "from a newer Flowplane" in result.output
    assert "does not know tenants.0999_later" in result.output


def test_wrong_private_key_changes_nothing(
    installation: Installation, saved: Path, unchanged_database: Any, tmp_path: Path
) -> None:
    other = tmp_path / "identity"
    other.write_text(str(x25519.Identity.generate()))
    result = installation.run("installation_restore", "--from", saved, "--identity", other)
    assert result.status == 1
    assert "it was encrypted for another key" in result.output


@pytest.mark.parametrize("share", sample([0.0005, 0.5, 0.999], in_ci=[0.999]))
def test_truncated_backup_changes_nothing(
    installation: Installation, saved: Path, unchanged_database: Any, tmp_path: Path, share: float
) -> None:
    content = saved.read_bytes()
    cut = tmp_path / "cut.age"
    cut.write_bytes(content[: int(len(content) * share)])
    result = installation.run(*installation.restore_arguments(cut))
    assert result.status == 1
    assert "is truncated" in result.output


def test_damaged_backup_changes_nothing(
    installation: Installation, saved: Path, unchanged_database: Any, tmp_path: Path
) -> None:
    content = bytearray(saved.read_bytes())
    content[len(content) * 2 // 3] ^= 1
    damaged = tmp_path / "damaged.age"
    damaged.write_bytes(content)
    result = installation.run(*installation.restore_arguments(damaged))
    assert result.status == 1
    assert "is damaged" in result.output


def test_missing_createdb_privilege_is_reported_with_the_remedy(
    installation: Installation, saved: Path, unchanged_database: Any
) -> None:
    with installation.connect(database="postgres") as connection:
        connection.execute("ALTER ROLE flowplane_owner NOCREATEDB")
        result = installation.run(*installation.restore_arguments(saved))
        connection.execute("ALTER ROLE flowplane_owner CREATEDB")
    assert result.status == 1
    assert (
        "flowplane_owner may not create a database (permission denied to create database). Ask the administrator"
        in result.output
    )


# --- Secrets of another installation ---


@pytest.fixture
def other_keys(tmp_path: Path) -> Path:
    path = tmp_path / "master_keys"
    path.write_text(Fernet.generate_key().decode())
    return path


def run_with_keys(installation: Installation, path: Path, *arguments: str | Path, **overrides: str) -> CommandResult:
    """Run a command with other master keys."""
    return installation.run(*arguments, MASTER_KEYS_FILE=str(path), **overrides)


def test_backup_of_another_installation_cannot_replace_existing_data(
    installation: Installation, saved: Path, unchanged_database: Any, other_keys: Path
) -> None:
    result = run_with_keys(installation, other_keys, *installation.restore_arguments(saved))
    assert result.status == 1
    assert "The backup is from another installation (http://localhost:8080)" in result.output
    assert "do not contain its MASTER_KEYS, and the current database has data" in result.output
    assert "flowplane archive secrets" in result.output


def test_new_machine_needs_the_secrets_first(installation: Installation, saved: Path, other_keys: Path) -> None:
    with installation.connect(database="postgres") as connection:
        connection.execute("CREATE DATABASE fresh OWNER flowplane_owner")
    url = f"postgresql://flowplane_owner@/fresh?host={installation.bench.home.postgres}"
    result = run_with_keys(installation, other_keys, *installation.restore_arguments(saved), DATABASE_URL=url)
    assert result.status == 1
    assert "do not contain the backup's MASTER_KEYS yet" in result.output

    secrets = other_keys.parent / "secrets"
    arguments = ("secrets", "--from", saved, "--identity", installation.identity, "--to", secrets)
    subprocess.run(
        [sys.executable, "-m", "config.archive", *map(str, arguments)], cwd=CHECKOUT, check=True, capture_output=True
    )
    # The CA files are already at their configured paths.
    extracted = [path for path in secrets.iterdir() if not path.name.startswith("ca.")]
    overrides = {f"{path.name.upper()}_FILE": str(path) for path in extracted}
    result = installation.run(*installation.restore_arguments(saved), **overrides, DATABASE_URL=url)
    assert result.status == 0, result.output
    installation.drop("fresh")


def test_newer_master_keys_may_precede_the_backups_keys(
    installation: Installation, saved: Path, unchanged_database: Any, other_keys: Path
) -> None:
    old = keyring.secret_file(installation.bench.home, "master_keys").read_text()
    other_keys.write_text(f"{other_keys.read_text()},{old}")
    result = run_with_keys(installation, other_keys, *installation.restore_arguments(saved, "--rehearse"))
    assert result.status == 0, result.output
    installation.delete_audit_events("installation.restore_rehearsed")


def test_missing_ca_is_restored(installation: Installation, saved: Path, reset_database: None, tmp_path: Path) -> None:
    files = {"CA_CERT_FILE": str(tmp_path / "ca.pem"), "CA_KEY_FILE": str(tmp_path / "ca.key")}
    result = installation.run(*installation.restore_arguments(saved), **files)
    assert result.status == 0, result.output
    home = installation.bench.home
    assert (tmp_path / "ca.pem").read_bytes() == home.certificate.read_bytes()
    assert (tmp_path / "ca.key").read_bytes() == certificates.authority_key_file(home).read_bytes()
    assert stat.S_IMODE((tmp_path / "ca.key").stat().st_mode) == 0o600
    assert stat.S_IMODE((tmp_path / "ca.pem").stat().st_mode) == 0o644


def test_failed_ca_write_is_reported_and_a_second_restore_fixes_it(
    installation: Installation, saved: Path, reset_database: None, tmp_path: Path
) -> None:
    files = {"CA_CERT_FILE": str(tmp_path / "absent" / "ca.pem"), "CA_KEY_FILE": str(tmp_path / "absent" / "ca.key")}
    result = installation.run(*installation.restore_arguments(saved), **files)
    assert result.status == 1
    assert "Its audit trail shows whether it is the restored one. System error: [Errno 2]" in result.output
    restored = "SELECT count(*) FROM tenants_auditevent WHERE action = 'installation.restored'"
    assert installation.query(restored) == [(1,)]
    (tmp_path / "absent").mkdir()
    time.sleep(1)  # a replaced database is named after the second of its restore
    result = installation.run(*installation.restore_arguments(saved), **files)
    assert result.status == 0, result.output
    assert sorted(path.name for path in (tmp_path / "absent").iterdir()) == ["ca.key", "ca.pem"]


def test_different_ca_and_secret_key_are_kept_and_reported(
    installation: Installation, saved: Path, reset_database: None, tmp_path: Path
) -> None:
    (tmp_path / "ca.pem").write_text("another")
    (tmp_path / "secret_key").write_text("another-" * 10)
    files = {"CA_CERT_FILE": str(tmp_path / "ca.pem"), "CA_KEY_FILE": str(tmp_path / "ca.key")}
    files["SECRET_KEY_FILE"] = str(tmp_path / "secret_key")
    result = installation.run(*installation.restore_arguments(saved), **files)
    assert result.status == 0, result.output
    assert f"{tmp_path / 'ca.pem'} contains a different CA than the backup, and was kept" in result.output
    assert "all users must sign in again" in result.output
    assert (tmp_path / "ca.pem").read_text() == "another"
    assert not (tmp_path / "ca.key").exists()


# --- Running processes ---


def test_connected_processes_are_listed_and_block_the_restore(
    installation: Installation, saved: Path, unchanged_database: Any
) -> None:
    with installation.connect("flowplane_app") as web, installation.connect("flowplane_system") as worker:
        result = installation.run(*installation.restore_arguments(saved))
        assert result.status == 1
        for role in ("flowplane_app", "flowplane_system"):
            assert f"{role} ({PROCESSES[role]}; the test, pid " in result.output
        assert web.execute("SELECT 1").fetchone() == worker.execute("SELECT 1").fetchone() == (1,)


def test_force_terminates_connections(installation: Installation, saved: Path, reset_database: None) -> None:
    insert_event(installation, "lost")
    with installation.connect("flowplane_app") as web, installation.connect("flowplane_system") as worker:
        # On a busy machine the role's own limit would end the transaction before the restore does.
        worker.execute("SET idle_in_transaction_session_timeout = 0")
        worker.autocommit = False
        worker.execute("SELECT pg_advisory_xact_lock(1)")  # leaves a transaction open
        result = installation.run(*installation.restore_arguments(saved, "--force"))
        assert result.status == 0, result.output
        for connection in (web, worker):
            with pytest.raises(psycopg.OperationalError):
                connection.execute("SELECT 1")
    assert installation.query("SELECT count(*) FROM tenants_auditevent WHERE actor_label = 'lost'") == [(0,)]


def test_force_does_not_disconnect_the_administrator(
    installation: Installation, saved: Path, unchanged_database: Any
) -> None:
    with installation.connect("postgres") as administrator:
        result = installation.run(*installation.restore_arguments(saved, "--force"))
        assert result.status == 1
        assert "Connected to flowplane: postgres (not a Flowplane process; " in result.output
        assert administrator.execute("SELECT 1").fetchone() == (1,)


def test_one_restore_at_a_time(installation: Installation, saved: Path, unchanged_database: Any) -> None:
    with installation.connect("flowplane_owner", "postgres") as other:
        other.execute("SELECT pg_advisory_lock(hashtext('flowplane.restore.flowplane'))")
        result = installation.run(*installation.restore_arguments(saved))
    assert result.status == 1
    assert "Another restore of flowplane is running" in result.output


def test_restore_test_runs_alongside_the_product_and_is_audited(installation: Installation, saved: Path) -> None:
    state = installation.checksums()
    with installation.connect("flowplane_system") as worker:
        result = installation.run(*installation.restore_arguments(saved, "--rehearse"))
        assert result.status == 0, result.output
        assert "Restore test passed and cleaned up" in result.output
        assert "“Installations” at /operator/" not in result.output
        assert installation.pause_state() == [([""], False)]
        assert worker.execute("SELECT 1").fetchone() == (1,)
    assert installation.databases() == {"flowplane"}
    ((target, seconds),) = installation.query(
        "SELECT target_id, changes->'seconds'->1 FROM tenants_auditevent"
        " WHERE action = 'installation.restore_rehearsed'"
    )
    assert target == read_archive(installation, saved).manifest.archive_id
    assert seconds >= 0
    installation.delete_audit_events("installation.restore_rehearsed")
    assert installation.checksums() == state


BUSY_AUTOVACUUM = {
    "autovacuum_naptime": "1s",
    "autovacuum_vacuum_insert_threshold": "0",
    "autovacuum_analyze_threshold": "0",
    # Slow enough that it is still running when the database is dropped.
    "autovacuum_vacuum_cost_delay": "100ms",
    "autovacuum_vacuum_cost_limit": "1",
}
AUTOVACUUM_SCRIPT = """
import django; django.setup()
import time
from django.db import connection
from config.recovery import restore
from config.recovery.database_server import database_server
with database_server() as server, server.new_database():
    with restore._use_database(server.new_name), connection.cursor() as cursor:
        cursor.execute("CREATE TABLE numbers AS SELECT generate_series(1, 300000) AS n")
    autovacuum = "SELECT 1 FROM pg_stat_activity WHERE datname = %s AND usename IS NULL"
    while not server.connection.execute(autovacuum, [server.new_name]).fetchone():
        time.sleep(0.1)
print("gone")
"""


def test_autovacuum_does_not_prevent_dropping_the_new_database(
    installation: Installation, unchanged_database: Any
) -> None:
    with installation.connect(database="postgres") as connection:
        for name, value in BUSY_AUTOVACUUM.items():
            connection.execute(sql.SQL("ALTER SYSTEM SET {} = {}").format(sql.Identifier(name), sql.Literal(value)))
        connection.execute("SELECT pg_reload_conf()")
        result = installation.run_script(AUTOVACUUM_SCRIPT)
        connection.execute("ALTER SYSTEM RESET ALL")
        connection.execute("SELECT pg_reload_conf()")
    assert result.stdout == "gone\n", result.stderr


INTERRUPTED = """
import django; django.setup()
from contextlib import suppress
from config.recovery.database_server import database_server
with suppress(KeyboardInterrupt), database_server() as server, server.new_database():
    server.connection.pgconn.{call}
    raise KeyboardInterrupt
print("gone")
"""


@pytest.mark.parametrize("call", ["finish()", "send_query(b'SELECT 1')"], ids=["closed", "mid-query"])
def test_new_database_is_dropped_after_an_interrupt_breaks_the_connection(
    installation: Installation, unchanged_database: Any, call: str
) -> None:
    """The driver leaves the connection in these states when an interrupt arrives during a response."""
    result = installation.run_script(INTERRUPTED.format(call=call))
    with installation.connect(database="postgres") as monitor:
        wait_for_disconnect(monitor)
    assert result.stdout == "gone\n", result.stderr


def test_error_in_after_restore_aborts_the_restore(
    installation: Installation, saved: Path, unchanged_database: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def reject(*_: object) -> None:
        raise archive.InstallationBackupError("Rejected.")

    monkeypatch.setattr("config.recovery.restore.after_restore", reject)
    assert installation.run(*installation.restore_arguments(saved)) == CommandResult(1, "CommandError: Rejected.\n")


# --- Killed commands ---


def wait_unless_exited(condition: Callable[[], bool], process: subprocess.Popen[str]) -> None:
    """Wait until the condition is true or the command has exited."""
    while not condition() and process.poll() is None:
        time.sleep(0.01)


def kill(process: subprocess.Popen[str]) -> None:
    """Send SIGKILL, like the kernel's OOM killer."""
    process.send_signal(signal.SIGKILL)
    process.communicate()


def wait_for_disconnect(monitor: psycopg.Connection[Any]) -> None:
    """Wait until a killed restore's sessions close. Each first finishes its last statement, which may be a commit."""
    while monitor.execute("SELECT 1 FROM pg_stat_activity WHERE application_name = 'flowplane restore'").fetchone():
        time.sleep(0.05)


@pytest.mark.parametrize("later_seconds", sample([0, 0.2], in_ci=[0]))
def test_a_killed_backup_leaves_no_archive_and_the_next_one_works(
    installation: Installation, later_seconds: float
) -> None:
    path = installation.new_path()
    unfinished = path.with_name(f".{path.name}.unfinished")
    arguments = ("installation_backup", "--to", path, "--recipient", installation.recipient)
    with installation.start(*arguments) as process:
        wait_unless_exited(unfinished.exists, process)
        time.sleep(later_seconds)
        kill(process)
    if path.exists():  # it finished before the kill, so it must be valid
        installation.delete_audit_events("installation.backed_up")
        read_archive(installation, path)
        return
    assert stat.S_IMODE(unfinished.stat().st_mode) == 0o600
    assert installation.run(*arguments).status == 0
    installation.delete_audit_events("installation.backed_up")
    assert not unfinished.exists()
    read_archive(installation, path)


def restore_stages(installation: Installation, monitor: psycopg.Connection[Any]) -> Mapping[str, Callable[[], bool]]:
    """Return a check for each externally visible stage of a restore, in order."""

    def has_rows(statement: str) -> bool:
        return bool(monitor.execute(statement).fetchone())

    def new_database_has_rows(statement: str) -> bool:
        try:
            return bool(installation.query(statement, database="flowplane_restoring"))
        except psycopg.OperationalError:
            return False

    return {
        "created": lambda: has_rows("SELECT 1 FROM pg_database WHERE datname = 'flowplane_restoring'"),
        "loading": lambda: has_rows("SELECT 1 FROM pg_stat_activity WHERE query LIKE 'COPY public.tenants_%'"),
        "loaded": lambda: new_database_has_rows("SELECT 1 FROM pg_class WHERE relname = 'tenants_auditevent'"),
        "finished": lambda: new_database_has_rows(
            "SELECT 1 FROM pg_class WHERE relname = 'tenants_auditevent' AND reltuples > 0 AND EXISTS"
            " (SELECT 1 FROM pg_stat_user_tables WHERE relname = 'tenants_auditevent' AND last_analyze IS NOT NULL)"
        ),
        "swapped": lambda: has_rows("SELECT 1 FROM pg_database WHERE datname LIKE 'flowplane_replaced_%'"),
    }


@pytest.mark.parametrize("stage", sample(["created", "loading", "loaded", "finished", "swapped"], in_ci=["loading"]))
def test_a_killed_restore_leaves_the_old_database_or_the_new_one(
    installation: Installation, saved: Path, reset_database: None, stage: str
) -> None:
    new = installation.checksums()
    insert_event(installation, "only in the old one")
    old = installation.checksums()
    with installation.connect(database="postgres") as monitor:
        with installation.start(*installation.restore_arguments(saved)) as process:
            # Some later stages need a new connection for each check, which is expensive.
            wait_unless_exited(restore_stages(installation, monitor)["created"], process)
            wait_unless_exited(restore_stages(installation, monitor)[stage], process)
            kill(process)
        wait_for_disconnect(monitor)
        is_new = restore_stages(installation, monitor)["swapped"]()
    now = installation.checksums()
    if is_new:
        assert {table for table in new if now[table] != new[table]} == CHANGED_TABLES
        assert installation.pause_state() == [(["set_back"], True)]
        assert installation.query("SELECT count(*) FROM tenants_auditevent WHERE action = 'installation.restored'") == [
            (1,)
        ]
    else:
        assert now == old
    assert installation.run("migrate", "--check").status == 0

    # A database left by the killed restore does not block the next one.
    time.sleep(1 if is_new else 0)  # a replaced database is named after the second of its restore
    result = installation.run(*installation.restore_arguments(saved))
    assert result.status == 0, result.output
    assert "flowplane_restoring" not in installation.databases()


def test_restore_killed_during_the_swap_keeps_the_old_database(
    installation: Installation, saved: Path, reset_database: None
) -> None:
    """A client has connected, so PostgreSQL waits 5 s for it inside the rename transaction."""
    insert_event(installation, "only in the old one")
    old = installation.checksums()
    with installation.connect(database="postgres") as monitor:
        with installation.start(*installation.restore_arguments(saved)) as process:
            wait_unless_exited(restore_stages(installation, monitor)["created"], process)
            with installation.connect("flowplane_app"):
                waiting = "SELECT 1 FROM pg_stat_activity WHERE query LIKE 'ALTER DATABASE%' AND state = 'active'"
                wait_unless_exited(lambda: bool(monitor.execute(waiting).fetchone()), process)
                assert process.poll() is None
                kill(process)
        wait_for_disconnect(monitor)
    assert installation.checksums() == old


def test_client_that_connects_during_a_restore_keeps_the_old_database(
    installation: Installation, saved: Path, unchanged_database: Any, tmp_path: Path
) -> None:
    files = {"CA_CERT_FILE": str(tmp_path / "ca.pem"), "CA_KEY_FILE": str(tmp_path / "ca.key")}
    with (
        installation.connect(database="postgres") as monitor,
        installation.start(*installation.restore_arguments(saved), **files) as process,
    ):
        wait_unless_exited(restore_stages(installation, monitor)["created"], process)
        with installation.connect("flowplane_app"):
            output = process.communicate()[0]
    assert process.returncode == 1
    assert "Connected to flowplane: flowplane_app (web; the test" in output
    assert list(tmp_path.iterdir()) == [], "the backup's CA must not be installed either"


def test_a_connection_that_shows_late_does_not_keep_the_new_database(installation, unchanged_database):
    late = []

    class ServerWithLateConnection(DatabaseServer):
        def _execute(self, statement, *names):
            if statement.startswith("DROP") and not late:
                late.append(installation.connect(database=self.new_name))
            super()._execute(statement, *names)

    with installation.connect(database="postgres") as connection:
        connection.execute("CREATE DATABASE flowplane_restoring")

        ServerWithLateConnection(connection, "flowplane")._drop("flowplane_restoring")

    late[0].close()
    assert installation.databases() == {"flowplane"}


def test_an_interrupted_restore_cleans_up(installation: Installation, saved: Path, unchanged_database: Any) -> None:
    with installation.connect(database="postgres") as monitor:
        # A background test run ignores SIGINT, and the child would inherit that.
        previous_handler = signal.signal(signal.SIGINT, signal.default_int_handler)
        with installation.start(*installation.restore_arguments(saved)) as process:
            signal.signal(signal.SIGINT, previous_handler)
            wait_unless_exited(restore_stages(installation, monitor)["created"], process)
            process.send_signal(signal.SIGINT)
            process.communicate()
        assert process.returncode != 0
