"""Cells of real nodes, in both kinds of region. The tests of replicated cells share a cluster, and run in order."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from provisioning.domain.spec import BackupRef, DesiredData
from tests.e2e.clusters import mark_time
from tests.kubernetes import eventually
from tests.provisioning.backends.conftest import SMALL, THREE_NODES
from tests.provisioning.backends.contract import TIMEOUT_SECONDS, converge, with_retries
from tests.provisioning.backends.contract_harnesses import (
    BACKENDS,
    back_up,
    client,
    find_nodes,
    new_cluster,
    open_harness,
    reconcile_fully,
    suspend,
)
from tests.provisioning.backends.kubernetes_harness import NEXT
from tests.provisioning.backends.ledger import Ledger, retried

pytestmark = [pytest.mark.engine, pytest.mark.faults, pytest.mark.timeout(1800)]

ONE_CELL = replace(THREE_NODES, partitions=1)
TWO_CELLS = replace(ONE_CELL, cells=2, nodes=6, partitions=2)


@pytest.fixture(scope="module", params=BACKENDS)
def harness(request):
    with open_harness(request) as opened:
        yield opened


@pytest.fixture(scope="module")
def ledger(harness):
    return Ledger()


@pytest.fixture(scope="module")
def cluster(harness, ledger):
    """A cluster that has got its second cell under load and kills."""
    with new_cluster(harness, size=ONE_CELL) as first:
        reconcile_fully(harness, first)
        growing = replace(first, size=TWO_CELLS, requires_data=True, message_partitions=1, new_cells=1)
        assert eventually(
            lambda: not with_retries(harness.backend.reserve, growing, [2], fencing_token=harness.next_token()),
            seconds=TIMEOUT_SECONDS,
        )
        with client(harness, first) as engine:
            retried(engine.deploy)
            with ledger.under_load(engine):
                converge(harness.backend, growing, harness.next_token, lambda observed: observed.node(3).running)
                kill_in_both_cells(growing)
                assert reconcile_fully(harness, growing).open_partitions == 2
        grown = replace(growing, new_cells=0)
        reconcile_fully(harness, grown)
        yield grown


def kill_in_both_cells(cluster):
    """Kill the node that has run longest, and the one that has started last."""
    assert eventually(lambda: len(find_nodes(cluster)) > ONE_CELL.nodes, seconds=TIMEOUT_SECONDS)
    oldest, *_, newest = sorted(find_nodes(cluster), key=lambda process: process.create_time())
    oldest.kill()
    newest.kill()


def count_started(harness, cluster):
    """Return each cell's number of started instances."""
    read, nodes = harness.backend.read_usage, ((0, 1), (cluster.size.replication_factor, 2))
    return [sum(with_retries(read, cluster.cluster_id, *node).started.values()) for node in nodes]


def fill_both_cells(harness, cluster, ledger):
    def fill():
        with client(harness, cluster) as engine:
            ledger.create(engine, 2)
        return all(count_started(harness, cluster))

    assert eventually(fill, seconds=TIMEOUT_SECONDS)


def test_a_single_node_gets_a_second_cell_and_both_are_upgraded(harness):
    ledger = Ledger()
    with new_cluster(harness, size=SMALL) as first:
        reconcile_fully(harness, first)
        with client(harness, first) as engine:
            retried(engine.deploy)
        size = replace(SMALL, cells=2, nodes=2, partitions=2)
        growing = replace(first, size=size, requires_data=True, message_partitions=1, new_cells=1)
        assert reconcile_fully(harness, growing).open_partitions == 2
        fill_both_cells(harness, growing, ledger)
        upgraded = replace(growing, new_cells=0, release=NEXT)

        assert [node.release for node in reconcile_fully(harness, upgraded).nodes] == 2 * [NEXT.version]

        with client(harness, upgraded) as engine:
            ledger.check(engine)


def test_two_cells_are_restored_to_a_time(harness):
    ledger = Ledger()
    long_ago = datetime(2000, 1, 1, tzinfo=UTC)
    with new_cluster(harness, size=replace(SMALL, cells=2, nodes=2, partitions=2), archives_log=True) as desired:
        reconcile_fully(harness, desired)
        with client(harness, desired) as engine:
            retried(engine.deploy)
        archive = harness.backend.archive(desired.cluster_id)
        assert eventually(lambda: archive.range(not_before=long_ago), seconds=TIMEOUT_SECONDS)
        fill_both_cells(harness, desired, ledger)
        as_of = datetime.fromisoformat(mark_time())
        counts = count_started(harness, desired)
        with client(harness, desired) as engine:
            ledger.copy().create(engine, 4)
        back_up(harness, desired, 1)

        archive.pin(archive.find(as_of, not_before=long_ago), 2)
        restored = replace(desired, data=DesiredData(1, BackupRef(desired.cluster_id, 2)))
        reconcile_fully(harness, restored)

        assert count_started(harness, restored) == counts
        with client(harness, restored) as engine:
            ledger.check(engine)


def test_a_cell_without_any_data_continues_after_a_decision(harness):
    with new_cluster(harness, size=replace(SMALL, cells=2, nodes=2, partitions=2)) as first:
        reconcile_fully(harness, first)
        desired = replace(first, requires_data=True)
        with client(harness, desired) as engine:
            retried(engine.deploy)
        suspend(harness, desired)
        harness.empty_disks(desired, 1)
        converge(harness.backend, desired, harness.next_token, lambda it: it.node(0).healthy and it.data_loss)

        reconcile_fully(harness, replace(desired, loss_accepted_at=datetime.now(UTC), loss_accepted_cell=2))

        fill_both_cells(harness, desired, Ledger())


def test_both_cells_take_instances_at_one_address(harness, cluster, ledger):
    fill_both_cells(harness, cluster, ledger)
    with client(harness, cluster) as engine:
        ledger.check(engine)


def test_the_second_cell_loses_its_majority_and_continues_after_a_decision(harness, cluster, ledger):
    def is_reported(observed):
        assert not observed.available
        return observed.node(0).healthy and observed.data_loss is not None and observed.data_loss.next_node is not None

    suspend(harness, cluster)
    harness.empty_disks(cluster, 3, 4)
    lost = converge(harness.backend, cluster, harness.next_token, is_reported)
    assert lost.waits_for.startswith("Cell 2 has stopped. The data is missing on nodes 3 and 4")

    reconcile_fully(harness, replace(cluster, loss_accepted_at=datetime.now(UTC), loss_accepted_cell=2))

    with client(harness, cluster) as engine:
        ledger.check(engine)


def test_a_backup_restores_both_cells(harness, cluster, ledger):
    backup, earlier = back_up(harness, cluster, 1), ledger.copy()
    counts = count_started(harness, cluster)
    with client(harness, cluster) as engine:
        ledger.create(engine, 4)
    restored = replace(cluster, data=DesiredData(1, backup), requires_data=False)

    reconcile_fully(harness, restored)

    assert count_started(harness, restored) == counts
    with client(harness, restored) as engine:
        earlier.check(engine)
    ledger.acknowledged = earlier.acknowledged


def test_the_restored_cells_restart_side_by_side_under_load(harness, cluster, ledger):
    restored = replace(cluster, data=DesiredData(1, BackupRef(cluster.cluster_id, 1)))
    restarted = replace(restored, requested_restarts=1)

    with client(harness, restored) as engine, ledger.under_load(engine):
        observed = reconcile_fully(harness, restarted)

    assert [node.digest for node in observed.nodes] == 6 * [restarted.digest]
