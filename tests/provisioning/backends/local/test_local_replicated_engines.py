"""Real nodes of one local cluster, through the planner: failed changes, rollbacks, damage and lost files."""

import os
import shutil
import signal
import subprocess
import time
from dataclasses import replace
from unittest.mock import patch

import psutil
import pytest

from provisioning import executor, selectors, services
from provisioning.backends.engine.client import RequestTimeouts
from provisioning.backends.local.client import node_of
from provisioning.backends.local.environment import VIEW_MEMORY_MIB
from provisioning.backends.local.secret import read_secret
from provisioning.backends.local.stopping import kill_node
from provisioning.domain.spec import BackupRef, DesiredData, Lifecycle, TaskState
from provisioning.errors import RegionUnreachable
from provisioning.models import Size
from provisioning.planner import DiscardPrevious, next_action
from tenants.models import AuditEvent
from tests.operator_site.operators import act
from tests.provisioning.backends.conftest import THREE_NODES, local_region
from tests.provisioning.backends.contract import converge
from tests.provisioning.backends.contract_harnesses import (
    BROKEN,
    LocalEngineHarness,
    back_up,
    client,
    install_releases,
    new_cluster,
    reconcile_fully,
    suspend,
)
from tests.provisioning.backends.ledger import Ledger, retried
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import reconcile_now, reloaded
from tests.waiting import wait_until

pytestmark = [pytest.mark.engine, pytest.mark.chaos, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def harness(open_folder, region_ports, backup_store):
    with local_region(open_folder, region_ports) as local:
        yield LocalEngineHarness(replace(local, releases=install_releases(local.region_home), store=backup_store))


@pytest.fixture
def ledger():
    return Ledger()


@pytest.fixture
def cluster(harness, ledger):
    """Three nodes that have served, with waiting instances."""
    with new_cluster(harness, size=THREE_NODES) as desired:
        reconcile_fully(harness, desired)
        with client(harness, desired) as engine:
            retried(engine.deploy)
            ledger.create(engine, 6)
        yield replace(desired, requires_data=True)


def reach(harness, desired, predicate):
    return converge(harness.backend, desired, harness.next_token, predicate)


def check(harness, desired, ledger):
    """Assert that the cluster accepts new instances and has the earlier ones."""
    with client(harness, desired) as engine:
        ledger.create(engine, 3)
        ledger.check(engine)


def get_status(node):
    return node_of(node).client.request("GET", "status", timeouts=RequestTimeouts(connect=10, read=60)).content


def restoring(cluster, backup):
    return replace(cluster, data=DesiredData(1, backup), requires_data=False)


def test_a_failed_restore_restarts_nothing_and_a_finished_one_is_rolled_back(harness, cluster, ledger):
    missing = restoring(cluster, BackupRef(cluster.cluster_id, 404))
    failed = reach(harness, missing, lambda observed: observed.data is TaskState.FAILED)
    assert "does not have this backup" in failed.data_detail
    assert reconcile_fully(harness, cluster).restarts == 1

    grown = replace(cluster, size=replace(THREE_NODES, nodes=4))
    restored, at_backup = restoring(grown, back_up(harness, grown, 1)), ledger.copy()
    check(harness, grown, ledger)
    reach(harness, restored, lambda observed: next_action(restored, observed) == DiscardPrevious())
    check(harness, restored, at_backup)

    assert not reconcile_fully(harness, grown).keeps_previous
    check(harness, grown, ledger)


def test_a_release_that_never_starts_takes_down_one_node_only(harness, cluster, ledger):
    broken = replace(cluster, release=replace(BROKEN, rolls_from=(cluster.release.version,)))
    with client(harness, cluster) as engine, ledger.under_load(engine):
        failed = reach(harness, broken, lambda observed: observed.restarts > 3 and observed.available)
        ledger.create(engine, 3)
        reconcile_fully(harness, cluster)

    assert [node.release == BROKEN.version for node in failed.nodes].count(True) == 1


@pytest.mark.parametrize("pattern", ["format", "log/**/_meta_/snapshots/*"])
def test_a_damaged_node_is_rebuilt_without_a_person(harness, cluster, ledger, pattern):
    suspend(harness, cluster)
    for file in harness.node(cluster).data.glob(pattern):
        file.write_text("?" * 100)

    rebuilt = reconcile_fully(harness, cluster)

    wait_until(lambda: get_status(harness.node(cluster))["recent_rebuilds"] == 1)
    # The refilled node is now needed for a majority.
    harness.backend.stop(cluster, [1], fencing_token=harness.next_token())
    assert harness.record(cluster, 1).process.wait(120)

    assert rebuilt.damage == ""
    check(harness, cluster, ledger)


def test_frozen_nodes_come_back_after_a_stop(harness, cluster, ledger):
    alone, group, tree = (psutil.Process(harness.record(cluster, node_id).process.pid) for node_id in range(3))
    alone.suspend()
    os.killpg(os.getpgid(group.pid), signal.SIGSTOP)
    for process in (tree, *tree.children(recursive=True)):
        process.suspend()

    harness.backend.stop(cluster, cluster.node_ids, fencing_token=harness.next_token())

    assert reconcile_fully(harness, cluster).restarts == 2
    check(harness, cluster, ledger)


def test_a_suspended_cluster_resumes_without_its_secret_and_one_nodes_folder(harness, cluster, ledger):
    folder = harness.folder(cluster)
    secret = read_secret(folder)
    assert suspend(harness, cluster).last_exit == ""
    folder.secret.unlink()
    shutil.rmtree(folder.node(2).path)

    reconcile_fully(harness, cluster)

    assert read_secret(folder) not in {"", secret}
    check(harness, cluster, ledger)


@pytest.fixture
def row(request, harness, alice, region):
    """A new cluster in the database, which the reconciler runs in the local region. The parameter is its size."""
    numbers = {"cells": 2, "nodes": 2, "partitions": 2, "replication_factor": 1}
    Size.objects.create(slug="two-cells", name="Two cells", memory_mib=640, disk_mib=1024, **numbers)
    size = getattr(request, "param", "resilient")
    created = services.create_cluster(actor=alice.actor, request=cluster_request(size=size)).cluster
    with patch.object(executor, "backend_of", return_value=harness.backend):
        yield created
    harness.backend.delete(created.pk, fencing_token=reloaded(created).fencing_token)


@pytest.fixture
def has_phase(alice, row):
    def reconcile_and_compare(phase):
        time.sleep(0.5)
        reconcile_now(row)
        return selectors.cluster(alice.actor, row.pk).phase == phase

    return reconcile_and_compare


@pytest.mark.django_db
@pytest.mark.parametrize("row", ["two-cells"], indirect=True)
def test_a_cell_on_an_older_copy_stops_until_an_operator_continues(harness, row, has_phase, ledger):
    wait_until(lambda: has_phase("healthy"))
    cluster = selectors.desired_of(reloaded(row), lifecycle=Lifecycle.RUNNING)
    node = harness.folder(cluster).node(1)
    kill_node(node)
    subprocess.run(["cp", "--archive", node.data, node.path / "copy"], check=True)
    reconcile_now(row)
    wait_until(lambda: has_phase("healthy"))
    with client(harness, cluster) as engine:
        retried(engine.deploy)
    kill_node(node)
    node.data.rename(node.path / "lost")
    (node.path / "copy").rename(node.data)

    wait_until(lambda: has_phase("unhealthy") and reloaded(row).data_loss)
    assert "The data on node 1 is empty or an older copy" in act("cluster_continue", row).notes[0]
    wait_until(lambda: has_phase("healthy"))

    check(harness, cluster, ledger)
    assert row.operations.get(kind="continue").state == "succeeded"


@pytest.mark.django_db
def test_after_two_nodes_lost_their_data_an_operator_continues_from_the_third(harness, row, has_phase, ledger):
    wait_until(lambda: has_phase("healthy"))
    cluster = selectors.desired_of(reloaded(row), lifecycle=Lifecycle.RUNNING)
    with client(harness, cluster) as engine:
        retried(engine.deploy)
        ledger.create(engine, 6)
    folder = harness.folder(cluster)
    wait_until(lambda: len({get_status(node)["position"] for node in folder.nodes()}) == 1)
    wait_until(folder.node(2).complete_until.exists)
    # Node 1 keeps running without its folder.
    kill_node(folder.node(0))
    for node in folder.nodes()[:2]:
        node.data.rename(node.path / "lost")

    assert has_phase("unhealthy")
    with pytest.raises(RegionUnreachable, match="data is missing"):
        harness.backend.start(cluster, cluster.node_ids, fencing_token=reloaded(row).fencing_token)
    assert "Data remains on node 2, and is complete up to" in act("cluster_continue", row).notes[0]
    wait_until(lambda: has_phase("healthy"))

    check(harness, cluster, ledger)
    assert row.operations.get(kind="continue").state == "succeeded"
    assert AuditEvent.objects.filter(action="cluster.continued_after_loss").count() == 1
    assert 2 not in {entry["node_id"] for entry in reloaded(row).exits}


def test_a_survivor_without_its_log_is_not_said_to_be_complete(harness, cluster):
    folder = harness.folder(cluster)
    wait_until(folder.node(2).complete_until.exists)
    suspend(harness, cluster)
    for node in folder.nodes()[:2]:
        shutil.rmtree(node.data)
    assert harness.backend.observe(cluster).data_loss.complete_until is not None

    shutil.rmtree(folder.node(2).data / "log/jetstream")

    assert harness.backend.observe(cluster).data_loss.complete_until is None


def test_a_backup_replaces_two_missing_folders_while_the_third_node_runs(harness, cluster, ledger):
    restored = restoring(cluster, back_up(harness, cluster, 1))
    for node in harness.folder(cluster).nodes()[1:]:
        kill_node(node)
        shutil.rmtree(node.data)

    reconcile_fully(harness, restored)

    check(harness, restored, ledger)


def test_a_backup_replaces_the_lost_data_of_all_nodes(harness, cluster, ledger):
    restored = restoring(cluster, back_up(harness, cluster, 1))
    suspend(harness, cluster)
    shutil.rmtree(harness.folder(cluster).path)

    reconcile_fully(harness, restored)

    check(harness, restored, ledger)


def test_a_shortage_of_all_nodes_is_observed_and_ends_with_a_rolling_restart_for_more_memory(harness):
    with new_cluster(harness, size=replace(THREE_NODES, memory_mib=VIEW_MEMORY_MIB + 10)) as desired:
        observed = reach(harness, desired, lambda observed: observed.available)

        assert observed.shortage.startswith("Node ")
        assert "The engine's memory is full" in observed.shortage

        larger = replace(desired, size=THREE_NODES, requires_data=True, gains_room=True)
        reconcile_fully(harness, larger)

        assert not harness.backend.observe(larger).shortage
