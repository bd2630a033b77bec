"""Restore the account data of commit 8a40925 with the current code, run the demo, and move to the new engine.

The tests share one state directory, and the last test modifies it. Stub processes replace the former engine.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
from django.contrib.auth.hashers import make_password

from config import archive
from embedded import backups, demo, keyring
from embedded.database import superuser_address
from embedded.http_client import UserClient, wait_for
from embedded.journey import Journey
from embedded.machine import Machine, database_up, prepare_machine, running
from embedded.terminal import Terminal
from provisioning.domain.catalogue import SIZES
from tests.e2e.stack import Customer, Stack
from tests.engine_releases import CURRENT_RELEASE
from tests.former_engine import FormerCluster, former_cluster
from tests.provisioning.sizes import LATER_SIZES
from tests.released import key
from tests.released.commits import find_account_data
from tools.scratch import engine_ports, free_ports, reserve_ports, temporary_home

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(600)]

ARCHIVE = find_account_data("8a40925")
# The demo's cluster in the backup, and its owner.
ORDERS = "9f22dd5e-bdb9-4131-89c3-496219b2b4bc"
ADA = replace(keyring.make_login(), cluster_id=ORDERS)


@pytest.fixture(scope="module")
def identity(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("released") / "identity"
    path.write_text(key.identity())
    return path


@pytest.fixture(scope="module")
def machine(identity: Path) -> Iterator[Machine]:
    """Restore the backup into a new state directory, like `make restore`."""
    with temporary_home() as home, pytest.MonkeyPatch.context() as patch:
        patch.setenv("FLOWPLANE_ENGINE_PORTS", engine_ports())
        ports = free_ports()
        backups.restore(home, ports, ARCHIVE, identity)
        yield prepare_machine(home, ports)


@pytest.fixture(scope="module")
def old(machine: Machine) -> Iterator[FormerCluster]:
    """Run three nodes of the former engine and their proxy before Flowplane starts."""
    with former_cluster(machine.home.region / "local", ORDERS, reserve_ports()[0], nodes=3) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def restored_rows(machine: Machine) -> dict[str, int]:
    """Count each table's rows, then change the cluster's row to three nodes with restored data."""
    address = superuser_address(machine.home)
    with database_up(machine), psycopg.connect(address, dbname="flowplane") as database:
        tables = database.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'").fetchall()
        rows = {table: database.execute(f"SELECT 1 FROM {table}").rowcount for (table,) in tables}
        password = make_password(ADA.password)
        database.execute("UPDATE tenants_user SET password = %s WHERE email = %s", [password, ADA.email])
        database.execute(
            "UPDATE provisioning_cluster SET plan_type_id = 'resilient', partitions = 3, data_epoch = 2 WHERE id = %s",
            [ORDERS],
        )
        # The backup was taken during maintenance, and a restore pauses clusters. Clear both, so that neither is what
        # protects the engines.
        database.execute("UPDATE provisioning_region SET maintenance_since = NULL")
        database.execute("UPDATE provisioning_cluster SET hold = ''")
    return rows


@pytest.fixture(scope="module")
def stack(machine: Machine, restored_rows: dict[str, int], old: FormerCluster) -> Iterator[Stack]:
    """Run the current code on the restored data."""
    with running(machine, lambda _title: nullcontext()) as supervisor:
        stack = Stack(machine, supervisor)
        with stack.superuser() as database:
            endpoint = f"localhost:{old.port}"
            database.execute("UPDATE provisioning_cluster SET endpoint_grpc = %s WHERE id = %s", [endpoint, ORDERS])
        yield stack


@pytest.fixture(scope="module")
def ada(stack: Stack) -> Customer:
    customer = Customer(stack.public_url)
    assert customer.submit("/accounts/login/", login=ADA.email, password=ADA.password)
    return customer


def test_backup_restores_all_rows_and_gets_the_current_catalogue(
    restored_rows: dict[str, int], ada: Customer, identity: Path
) -> None:
    with archive.open_archive(ARCHIVE, archive.read_private_keys(identity)) as source:
        expected = dict(source.manifest.rows)
        list(source.dump())
    assert [table for table in expected if restored_rows[table] < expected[table]] == []

    catalogue = ada.api("GET", "/catalogue")
    offered = {size["slug"] for size in catalogue["plan_types"] if size["is_available"]}
    assert offered == {size.slug for size in SIZES} - LATER_SIZES | {"medium", "resilient-4", "large"}
    releases = {
        channel["slug"]: [release["version"] for release in channel["releases"]] for channel in catalogue["channels"]
    }
    assert releases == {"stable": [CURRENT_RELEASE], "next": [CURRENT_RELEASE]}


def test_pending_deletions_are_not_executed(stack: Stack) -> None:
    pending = "SELECT FROM provisioning_cluster WHERE lifecycle = 'deleted' AND deleted_at IS NULL"
    with stack.superuser() as database:
        unobserved = f"{pending} AND former_engine_seen_at IS NULL"
        wait_for(lambda: not database.execute(unobserved).rowcount or None, seconds=120, what="A worker's check")
        assert database.execute(pending).rowcount == 4


def test_demo_signs_in_although_its_default_address_is_taken(stack: Stack) -> None:
    terminal, visitor = Terminal(), UserClient(stack.public_url)
    Journey(stack.home, terminal, visitor, demo.choose_login(stack.home, terminal)).ensure_signed_in()
    assert visitor.is_signed_in


def test_demo_creates_a_second_cluster_and_reports_the_old_one(
    stack: Stack, ada: Customer, old: FormerCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    Journey(stack.home, Terminal(), ada, ADA).ensure_cluster()
    assert "“orders” is on the former engine 8.5.8 and stays unchanged" in " ".join(capsys.readouterr().out.split())
    assert ada.api("GET", "/clusters")["items"][0]["name"] == "orders 2"
    assert old.is_untouched()


def test_existing_env_file_works_on_the_new_engine(stack: Stack, ada: Customer, old: FormerCluster) -> None:
    address, files = f"/clusters/{ORDERS}", old.files()
    wait_for(lambda: ada.api("GET", address)["former_engine"]["is_running"], seconds=120, what="A worker's check")
    env_file, before = ada.create_credential(ORDERS), ada.api("GET", address)
    history = ada.api("GET", f"{address}/operations")["items"]
    assert "plan_type" not in ada.api("POST", f"{address}/start-on-new-engine?dry_run=true")["changes"]
    assert old.is_untouched()

    move = ada.api("POST", f"{address}/start-on-new-engine", {"plan_type": "small"})
    old.wait_for_sigterm()
    old.stop()
    assert ada.wait_for_operation(move)["state"] == "succeeded"

    after = ada.wait_for_phase(ORDERS, "healthy")
    assert (after["name"], after["release"]) == (before["name"], CURRENT_RELEASE)
    assert after["endpoint"] == {"grpc": before["endpoint"]["grpc"], "rest": f"https://{before['endpoint']['grpc']}"}
    assert [item["id"] for item in ada.api("GET", f"{address}/operations")["items"][1:]] == [
        item["id"] for item in history
    ]
    waiting = stack.run_example(env_file, "leave-waiting")
    assert waiting.returncode == 0, waiting.stdout + waiting.stderr
    assert f"Folder {old.folder}<" in ada.page(address)
    assert old.files() == files
    view = f"{address}/view/connectors"
    assert wait_for(lambda: ada.request("GET", view).json().get("is_enabled"), seconds=60, what="The view") is False

    assert ada.wait_for_operation(ada.api("POST", f"{address}/delete-former-data"))["state"] == "succeeded"
    assert not old.folder.exists()
    shipped = stack.run_example(env_file, "ship")
    assert shipped.returncode == 0, shipped.stdout + shipped.stderr

    assert ada.wait_for_operation(ada.api("DELETE", f"{address}?purge=true"))["state"] == "succeeded"
    assert not list(old.folder.parent.glob(f"{ORDERS}*"))
