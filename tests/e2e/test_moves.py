"""Real engines move between regions under load, and are recovered from a region that only Flowplane has lost."""

import os
import signal
import time
from contextlib import suppress
from uuid import UUID

import pytest

from embedded.errors import SetupError
from provisioning.backends.local.layout import RegionFolder
from provisioning.backends.local.record import find_running, read_exit_status
from provisioning.services.moves.requests import MOVE_STEPS
from tests.e2e.clusters import running_cluster, with_size
from tests.e2e.stack import TIMEOUT_SECONDS, eventually
from tests.e2e.traffic import Traffic
from tests.e2e.two_regions import two_regions
from tests.provisioning.backends.ledger import Ledger, retried

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(1500)]

CANARY = "canary-of-a-move"
REPLACED_EXIT = 15


@pytest.fixture(scope="module")
def fleet():
    with two_regions() as stack:
        yield stack


def folder_in(fleet, slug, cluster):
    return RegionFolder(fleet.home.region / slug).cluster(UUID(cluster.id))


def read_view(cluster, path):
    def read():
        with suppress(SetupError):
            return cluster.customer.api("GET", f"{cluster.path}/view/{path}")

    return eventually(read, "The view")


def test_a_cluster_moves_and_is_recovered_with_one_address_and_token(fleet):
    ledger, team = Ledger(), fleet.team
    with running_cluster(fleet, team, archive_days=7) as cluster:
        engine = cluster.client
        retried(engine.deploy)
        engine.call("CreateProcessInstance", bpmnProcessId="waiting", version=-1, variables=f'{{"a": "{CANARY}"}}')
        (batch,) = engine.call("ActivateJobs", type="work", worker=CANARY, timeout=10**7, maxJobsToActivate=1)
        read_view(cluster, "monitors")
        team.api("POST", f"{cluster.path}/view/monitors", {"name": CANARY, "event_types": ["order.*"]})

        with ledger.under_load(engine):
            cluster.change("move", region="second")
        engine.call("CompleteJob", jobKey=batch.jobs[0].key)
        eventually(lambda: not cluster.folder.path.exists(), "The deletion of the old data")

        cluster.back_up()
        second = RegionFolder(fleet.home.region / "second")
        second.region_record.unlink(missing_ok=True)
        second.region_record.mkdir()
        fleet.declare_lost("second")
        eventually(lambda: team.api("GET", cluster.path)["region"] == "local", "The recovery")
        cluster.healthy()

        old = folder_in(fleet, "second", cluster).node(0)
        assert (find_running(old), read_exit_status(old)) == (None, REPLACED_EXIT)
        ledger.check(engine)
        assert engine.probe(fleet.access_token(cluster.variables)) == "OK"
        assert CANARY in str(read_view(cluster, "monitors"))
        path = f"instances/{batch.jobs[0].processInstanceKey}"
        eventually(lambda: read_view(cluster, path)["state"] == "completed", "The history")
        second.region_record.rmdir()
        eventually(lambda: not fleet.operate("regions/second")["unreachable_since"], "The region's return")
        fleet.operate("regions/second/declare-back", reason="The drill is over.")

    written = [
        path for folder in (fleet.home.logs, fleet.home.postgres) for path in folder.rglob("*") if path.is_file()
    ]
    assert [path for path in written if CANARY.encode() in path.read_bytes()] == []


@pytest.mark.chaos
@pytest.mark.parametrize("size", ["small", "resilient"])
def test_no_crash_during_a_move_loses_a_command(fleet, size):
    """Each move has its crash at another step. It prints the longest wait of a stock client with default settings."""
    ledger, here, there = Ledger(), "local", "second"
    crashes = [
        (None, None),
        ("take_backup", "source"),
        ("start_target", "workers"),
        ("seal", "source"),
        ("final_backup", "workers"),
        ("final_backup", "source"),
        ("catch_up", "target"),
        ("switch_region", "workers"),
    ]
    with running_cluster(fleet, fleet.team, **with_size(size)) as cluster, fleet.superuser() as database:
        engine = cluster.client
        retried(engine.deploy)
        for step, victim in crashes:
            with (
                ledger.under_load(engine),
                Traffic(cluster.variables, fleet.access_token(cluster.variables)) as traffic,
            ):
                operation = cluster.request("move", region=there)
                if step:
                    await_step(database, operation, step)
                    kill(fleet, victim, folder_in(fleet, here if victim == "source" else there, cluster))
                operation = fleet.team.wait_for_operation(operation)
                if (size, victim, operation["state"]) == ("resilient", "source", "failed"):
                    # The other nodes serve again if the restart takes more than a few seconds.
                    cluster.healthy()
                    operation = fleet.team.wait_for_operation(cluster.request("move", region=there))
                assert operation["state"] == "succeeded", operation
            print(f"{size}, {victim} killed at {step}: {traffic.counts.worst_seconds:.0f} s (goal: under 60)")
            assert traffic.counts.failed == []
            here, there = there, here

        cluster.change("suspend")
        cluster.change("move", region=there)
        cluster.change("resume")
        ledger.check(engine)


@pytest.mark.chaos
def test_a_store_that_hangs_during_the_freeze_ends_the_move(fleet):
    ledger = Ledger()
    store_pid = fleet.supervisor.pid_of("store")
    with running_cluster(fleet, fleet.team, **with_size("resilient")) as cluster, fleet.superuser() as database:
        engine = cluster.client
        retried(engine.deploy)
        with ledger.under_load(engine):
            operation = cluster.request("move", region="second")
            await_step(database, operation, "seal")
            os.kill(store_pid, signal.SIGSTOP)
            stopped_at = time.monotonic()
            try:
                operation = fleet.team.wait_for_operation(operation)
                cluster.healthy()
            finally:
                os.kill(store_pid, signal.SIGCONT)
            print(f"healthy again after {time.monotonic() - stopped_at:.0f} s (goal: under 30)")
        assert operation["state"] == "failed"
        assert "The backup store is not available. The cluster stays in its region" in str(operation)
        ledger.check(engine)


def await_step(database, operation, step):
    reached = list(map(str, MOVE_STEPS[MOVE_STEPS.index(step) :]))
    query = "SELECT 1 FROM provisioning_move WHERE operation_id = %s AND step = ANY(%s)"
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not database.execute(query, [operation["id"], reached]).fetchone():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def kill(fleet, victim, folder):
    if victim != "workers":
        find_running(folder.node(0)).process.signal(signal.SIGKILL)
        return
    for program in ("worker", "clock"):
        os.kill(fleet.supervisor.pid_of(program), signal.SIGKILL)
