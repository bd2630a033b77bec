"""Restore a Flowplane backup after clusters have been created or changed, so that the database is stale."""

from __future__ import annotations

import contextlib
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from embedded.environment import base_environment, chosen_settings
from embedded.http_client import wait_for
from embedded.machine import lock_home, running
from embedded.setup import CHECKOUT
from provisioning.backends.local.layout import RegionFolder
from tests.e2e.stack import POLL_SECONDS, Customer, Stack, temporary_machine
from tests.e2e.traffic import Traffic

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(900)]

ORPHANS = "/operator/provisioning/orphan/"


@pytest.fixture
def stack() -> Iterator[Stack]:
    """A separate stack, because its database is replaced. Its state directory is locked as in the demo."""
    with (
        temporary_machine() as machine,
        lock_home(machine.home),
        running(machine, lambda _title: contextlib.nullcontext()) as supervisor,
    ):
        yield Stack(machine, supervisor)


def make_operator(stack: Stack, customer: Customer) -> None:
    """Make all existing users operators, and give this one the second factor that the operator site needs."""
    customer.set_up_second_factor()
    with stack.superuser() as admin:
        admin.execute("UPDATE tenants_user SET is_staff = true, is_superuser = true")


def command(stack: Stack, *arguments: str | Path) -> str:
    """Run `python -m embedded ...` as make does. A subprocess can fork safely despite this test's gRPC threads."""
    result = subprocess.run(
        [sys.executable, "-m", "embedded", *map(str, arguments)],
        cwd=CHECKOUT,
        env={**base_environment(), **chosen_settings(stack.home, stack.machine.ports, {})},
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


def healthy_cluster(customer: Customer) -> dict[str, Any]:
    created = customer.create_cluster()
    assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
    return customer.wait_for_phase(created["cluster"]["id"], "healthy")


def are_recorded(stack: Stack, credentials: Iterable[Mapping[str, str]]) -> bool | None:
    """Return True if the region record, which is written every ten seconds, lists all these credentials."""
    text = RegionFolder(stack.home.region / "local").region_record.read_text(encoding="utf-8")
    return all(env["ZEEBE_CLIENT_ID"] in text for env in credentials) or None


def find_orphan(customer: Customer, cluster_id: str) -> str | None:
    """Return the id of the cluster's entry in the orphan list, or None."""
    entries: list[str] = re.findall(rf"{ORPHANS}([0-9a-f-]{{36}})/change/", customer.page(ORPHANS))
    return next((entry for entry in entries if cluster_id in customer.page(f"{ORPHANS}{entry}/change/")), None)


def test_a_stale_database_stops_no_engine_and_reports_the_differences(stack: Stack, tmp_path: Path) -> None:
    customer, neighbour = stack.customer(), stack.customer()
    make_operator(stack, customer)
    unchanged, suspended = healthy_cluster(customer), healthy_cluster(customer)
    backup_file = tmp_path / "older.age"
    command(stack, "backup", "--to", backup_file)

    newer = healthy_cluster(neighbour)
    customer.wait_for_operation(customer.api("POST", f"/clusters/{suspended['id']}/suspend"))
    variables = {
        unchanged["id"]: customer.create_credential(unchanged["id"]),
        newer["id"]: neighbour.create_credential(newer["id"]),
    }
    tokens = {cluster_id: stack.access_token(env) for cluster_id, env in variables.items()}
    engines = {cluster["id"]: stack.engines(cluster["id"]) for cluster in (unchanged, newer)}

    with (
        Traffic(variables[unchanged["id"]], tokens[unchanged["id"]]) as unchanged_traffic,
        Traffic(variables[newer["id"]], tokens[newer["id"]]) as newer_traffic,
    ):
        wait_for(lambda: are_recorded(stack, variables.values()), seconds=120, what="The region record's update")
        output = command(stack, "restore", "--from", backup_file)
        entry = wait_for(
            lambda: find_orphan(customer, newer["id"]), seconds=150, what="The orphan entry", min_pause=POLL_SECONDS
        )
    assert "nothing is deleted in any region" in output
    assert unchanged_traffic.counts.failed == newer_traffic.counts.failed == []
    assert {cluster_id: stack.engines(cluster_id) for cluster_id in engines} == engines

    # A cluster that matches its desired state keeps running. One that differs is paused and not restarted.
    assert customer.wait_for_phase(unchanged["id"], "healthy")["id"] == unchanged["id"]
    assert stack.engines(suspended["id"]) == []
    report = customer.page("/operator/provisioning/installation/1/change/")
    assert "Stale: " in report
    for lost in variables.values():
        assert lost["ZEEBE_CLIENT_ID"] in report

    customer.press("/operator/provisioning/installation/acknowledge/")
    customer.press(f"{ORPHANS}{entry}/adopt/")
    neighbour.wait_for_phase(newer["id"], "healthy")
    assert stack.engines(newer["id"]) == engines[newer["id"]], "adopting does not touch the engine"
    assert stack.engines(suspended["id"]) == []
    customer.press(f"/operator/provisioning/cluster/{suspended['id']}/release/")
    customer.wait_for_phase(suspended["id"], "healthy")
    assert len(stack.engines(suspended["id"])) == 1

    # All clusters are reconciled normally again.
    for owner, cluster in ((customer, unchanged), (neighbour, newer), (customer, suspended)):
        owner.wait_for_operation(owner.api("POST", f"/clusters/{cluster['id']}/suspend"))
        assert stack.engines(cluster["id"]) == []
