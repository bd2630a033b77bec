"""Other PostgreSQL setups: no superuser, newer client programs, and a server upgraded from 14."""

import subprocess
from contextlib import closing

import psycopg
import pytest
from django.apps import apps
from django.core.management import CommandError, call_command
from django.core.management.sql import emit_post_migrate_signal
from django.db import connection, connections

from config.archive import InstallationBackupError
from config.checks import postgres_version
from config.connections.database import read_database_url
from config.recovery.database_server import database_server
from config.recovery.postgres_tools import find_tools
from embedded import database
from embedded.setup import CHECKOUT
from tests.config.postgres import PROGRAMS, provide_newer_programs
from tools.testbench import Testbench


def provide_roles_as_managed_administrator(home, _binaries):
    with psycopg.connect(database.superuser_address(home), autocommit=True) as superuser:
        # As on Azure, a role of the provider owns the schema of each new database.
        superuser.execute("CREATE ROLE provider")
        superuser.execute("CREATE ROLE administrator CREATEROLE CREATEDB IN ROLE provider")
        superuser.execute("ALTER DATABASE template0 ALLOW_CONNECTIONS true")
        with psycopg.connect(database.superuser_address(home), dbname="template0") as template:
            template.execute("ALTER SCHEMA public OWNER TO provider")
        superuser.execute("ALTER DATABASE template0 ALLOW_CONNECTIONS false")
    # The option also applies after the file's \connect.
    address = f"{database.superuser_address(home)} options=-crole=administrator"
    for _ in range(2):
        subprocess.run([PROGRAMS / "psql", "-Xq", address, "-f", CHECKOUT / "config/sql/roles.sql"], check=True)


@pytest.fixture(scope="module")
def url():
    bench = Testbench()
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(database, "provide_roles", provide_roles_as_managed_administrator)
            bench.start()
        url = bench.environment("owner")["FLOWPLANE_DATABASE_URL"]
        with psycopg.connect(url) as owner:
            owner.execute("CREATE TABLE words (word text)")
        yield url
    finally:
        bench.stop()


@pytest.fixture(scope="module")
def newer_dump(url):
    return subprocess.run([provide_newer_programs() / "pg_dump", "-Fc", url], capture_output=True, check=True).stdout


def test_roles_can_be_created_without_a_superuser(url):
    with psycopg.connect(url.replace("flowplane_owner", "flowplane_app")) as web:
        web.execute("INSERT INTO words VALUES ('granted')")
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            web.execute("CREATE TABLE mine ()")


def test_a_dump_is_restored_where_the_provider_owns_new_schemas(url, monkeypatch):
    monkeypatch.setattr(connections["default"], "settings_dict", address := read_database_url(url))
    dump = subprocess.run([PROGRAMS / "pg_dump", "-Fc", url], capture_output=True, check=True).stdout
    with database_server() as server, server.new_database():
        find_tools(PROGRAMS, server_major=16).restore_dump({**address, "NAME": server.new_name}, iter([dump]))
        with psycopg.connect(url, dbname=server.new_name) as restored:
            assert restored.execute("SELECT to_regclass('words')").fetchone() == ("words",)


def test_without_the_template_a_restore_names_the_remedy(url, monkeypatch):
    monkeypatch.setattr(connections["default"], "settings_dict", read_database_url(url))
    monkeypatch.setattr("config.recovery.database_server.TEMPLATE_DATABASE", "absent")
    with (
        pytest.raises(InstallationBackupError, match="roles --apply"),
        database_server() as server,
        server.new_database(),
    ):
        pass


@pytest.mark.servers
def test_only_timeout_errors_of_a_newer_pg_restore_are_ignored(url, newer_dump):
    with pytest.raises(InstallationBackupError, match='"words" already exists'):
        find_tools(provide_newer_programs(), server_major=16).restore_dump(read_database_url(url), iter([newer_dump]))


@pytest.mark.servers
def test_an_older_pg_restore_asks_for_newer_programs(newer_dump):
    with pytest.raises(InstallationBackupError, match="a newer pg_dump wrote this backup"):
        find_tools(PROGRAMS, server_major=16).check(iter([newer_dump]))


@pytest.mark.django_db
def test_migrate_refuses_a_server_that_is_too_old(monkeypatch):
    monkeypatch.setattr(postgres_version, "OLDEST_MAJOR", 17)
    with pytest.raises(CommandError, match="is PostgreSQL 16, and Flowplane needs 17 or newer"):
        call_command("migrate", verbosity=0)


def test_constraints_that_postgresql_14_left_out_are_added(monkeypatch, django_db_blocker):
    definitions = "SELECT indexdef FROM pg_indexes WHERE indexdef LIKE '%NULLS NOT DISTINCT%' ORDER BY 1"
    owner = connection.copy()
    owner.settings_dict["USER"] = "flowplane_owner"
    monkeypatch.setattr(postgres_version, "connection", owner)
    with django_db_blocker.unblock(), closing(owner), owner.cursor() as cursor:
        before = cursor.execute(definitions).fetchall()
        cursor.execute("DROP INDEX credential_name_once")
        cursor.execute("ALTER TABLE tenants_idempotencyrecord DROP CONSTRAINT idempotency_key_once")
        for _ in range(2):
            emit_post_migrate_signal(0, False, "default", apps=apps)
            assert cursor.execute(definitions).fetchall() == before
