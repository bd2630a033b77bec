from __future__ import annotations

import os
import signal
import subprocess
from typing import TYPE_CHECKING

import psycopg
import pytest

from embedded import database
from embedded.errors import SetupError
from embedded.processes import OsProcess, run, user_arguments

if TYPE_CHECKING:
    from tools.testbench import Testbench


def connect(bench: Testbench, role: str, dbname: str = "flowplane") -> psycopg.Connection:
    return psycopg.connect(host=str(bench.home.postgres), port=5432, user=role, dbname=dbname, autocommit=True)


def server_pid(bench: Testbench) -> int:
    return int((bench.home.database_folder / "postmaster.pid").read_text().split()[0])


def test_creating_the_roles_is_idempotent(bench: Testbench) -> None:
    database.provide_roles(bench.home, bench.binaries)
    database.provide_roles(bench.home, bench.binaries)


def test_no_role_bypasses_row_level_security(bench: Testbench) -> None:
    with connect(bench, "postgres") as connection:
        rows = connection.execute(
            "SELECT rolname FROM pg_roles WHERE (rolsuper OR rolbypassrls OR rolcreaterole) AND rolname LIKE 'flow%'"
        ).fetchall()
    assert rows == []


def test_web_role_needs_set_role_to_act_as_the_system_role(bench: Testbench) -> None:
    with connect(bench, "flowplane_owner") as owner:
        owner.execute("CREATE TABLE seen (word text)")
        owner.execute("INSERT INTO seen VALUES ('a row')")
        owner.execute("CREATE POLICY all_rows ON seen TO flowplane_system USING (true)")
        owner.execute("ALTER TABLE seen ENABLE ROW LEVEL SECURITY")
    try:
        with connect(bench, "flowplane_app") as app:
            assert app.execute("SELECT count(*) FROM seen").fetchone() == (0,)
            app.execute("SET ROLE flowplane_system")
            assert app.execute("SELECT count(*) FROM seen").fetchone() == (1,)
    finally:
        with connect(bench, "flowplane_owner") as owner:
            owner.execute("DROP TABLE seen")


def test_web_role_cannot_create_tables(bench: Testbench) -> None:
    with connect(bench, "flowplane_app") as app, pytest.raises(psycopg.errors.InsufficientPrivilege):
        app.execute("CREATE TABLE mine (word text)")


def test_only_the_owner_has_a_lock_timeout(bench: Testbench) -> None:
    for role, seconds in (("flowplane_owner", "5s"), ("flowplane_app", "0"), ("flowplane_system", "0")):
        with connect(bench, role) as connection:
            assert connection.execute("SHOW lock_timeout").fetchone() == (seconds,)


def test_idle_transactions_time_out_except_for_the_owner(bench: Testbench) -> None:
    for role, seconds in (("flowplane_owner", "0"), ("flowplane_app", "30s"), ("flowplane_system", "30s")):
        with connect(bench, role) as connection:
            assert connection.execute("SHOW idle_in_transaction_session_timeout").fetchone() == (seconds,)


def test_the_database_listens_on_no_network(bench: Testbench) -> None:
    with connect(bench, "postgres") as connection:
        assert connection.execute("SHOW listen_addresses").fetchone() == ("",)


def test_the_user_that_engines_run_as_cannot_sign_in(bench: Testbench) -> None:
    if bench.home.account is None:
        return  # Without root there is one user for everything.
    psql = str(bench.binaries.postgres / "psql")
    argv = [psql, database.superuser_address(bench.home), "-c", "SELECT 1"]
    result = subprocess.run(
        argv, cwd=bench.home.postgres, capture_output=True, check=False, text=True, **user_arguments(bench.home.account)
    )
    assert result.returncode != 0
    assert "Peer authentication failed" in result.stderr


def test_the_server_runs_as_the_service_user(bench: Testbench) -> None:
    owner = (OsProcess(server_pid(bench)).folder).stat().st_uid
    assert owner == (bench.home.account.uid if bench.home.account else os.geteuid())


def test_killed_server_restarts_even_if_its_pid_was_reused(bench: Testbench) -> None:
    os.kill(server_pid(bench), signal.SIGKILL)
    lock = bench.home.database_folder / "postmaster.pid"
    # A process of the same user has the old pid, so PostgreSQL would refuse to start.
    with subprocess.Popen(["sleep", "60"], cwd="/", **user_arguments(bench.home.account)) as unrelated:
        text = lock.read_text().splitlines()
        lock.write_text("\n".join([str(unrelated.pid), *text[1:]]) + "\n")
        database.stop_strays(bench.home)
        bench.restart_database()
        assert unrelated.poll() is None
        unrelated.kill()
    with connect(bench, "flowplane_app") as app:
        assert app.execute("SELECT 1").fetchone() == (1,)


def test_a_stray_server_is_stopped(bench: Testbench) -> None:
    stray = server_pid(bench)
    database.stop_strays(bench.home)
    assert OsProcess(stray).working_directory is None
    bench.restart_database()


def test_data_of_another_major_version_is_refused(bench: Testbench) -> None:
    version = bench.home.database_folder / "PG_VERSION"
    before = version.read_text()
    version.write_text("11\n")
    try:
        with pytest.raises(SetupError, match="is from PostgreSQL 11, which this machine lacks"):
            database.initialise(bench.home, bench.binaries)
    finally:
        version.write_text(before)


def test_initialising_again_keeps_the_data(bench: Testbench) -> None:
    before = (bench.home.database_folder / "global").stat().st_ino
    database.initialise(bench.home, bench.binaries)
    assert (bench.home.database_folder / "global").stat().st_ino == before


def test_psql_ignores_the_machines_own_settings(bench: Testbench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PGHOST", "elsewhere.example")
    monkeypatch.setenv("PGPORT", "1")
    database.provide_roles(bench.home, bench.binaries)
    database.wait_until_ready(bench.home)


def test_client_version_matches_the_server(bench: Testbench) -> None:
    output = run([bench.binaries.postgres / "psql", "--version"], purpose="Reading the psql version")
    assert (bench.home.database_folder / "PG_VERSION").read_text().strip() in output
