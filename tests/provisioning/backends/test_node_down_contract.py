"""What the simulation assumes about a cluster that lacks node 0, tested in the simulated region and both real ones."""

from contextlib import suppress
from dataclasses import replace

import pytest

from common.errors import Temporary
from provisioning.backends.engine.access import send_revocations
from provisioning.backends.engine.node import NodeStatus
from provisioning.domain.health import DOWN_SECONDS, HUNG_AT_START_SECONDS, HUNG_SECONDS, NodeState, assess
from provisioning.domain.spec import BackupRef, DesiredData, TaskState
from tests.provisioning.backends.breakable_clusters import KubernetesCluster, LocalCluster, SimulatedCluster
from tests.provisioning.backends.conftest import THREE_NODES
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.contract_harnesses import new_cluster, open_harness

pytestmark = pytest.mark.timeout(900)

REGIONS = [
    "simulated",
    pytest.param("local", marks=[pytest.mark.engine, pytest.mark.faults]),
    pytest.param("kubernetes", marks=[pytest.mark.engine, pytest.mark.kubernetes]),
]
SURVIVORS = (1, 2)
# About twice as long as two nodes take to serve a log that exists.
ELECTION_SECONDS = 20


@pytest.fixture(scope="module", params=REGIONS)
def shared(request):
    if request.param == "simulated":
        yield SimulatedCluster()
        return
    kind = LocalCluster if request.param == "local" else KubernetesCluster
    with open_harness(request) as harness, new_cluster(harness, size=THREE_NODES) as desired:
        yield kind(harness, desired)


@pytest.fixture(scope="class")
def cluster(shared):
    """The shared cluster, once all its nodes serve. The tests of a class share one fault."""
    shared.reconcile_fully()
    shared.desired = replace(shared.desired, requires_data=True)
    return shared


def serves_without_node_0(cluster):
    return cluster.health.serves and cluster.health.missing_nodes == (0,)


def await_majority(cluster, *states):
    """Wait until the other nodes serve, and node 0 is in one of these states."""
    cluster.observe_until(lambda: serves_without_node_0(cluster) and cluster.health.nodes[0].state in states)


def node_0_after(cluster, seconds):
    """Return the health of node 0 if the same is observed again after this time."""
    return assess(cluster.desired, cluster.observed, cluster.health, seconds).nodes[0]


def back_up(cluster, number):
    backup = BackupRef(cluster.desired.cluster_id, number)
    with cluster.desiring(backup=backup):
        with_retries(cluster.backend.back_up, cluster.desired, fencing_token=cluster.next_token())
        cluster.observe_until(lambda: cluster.observed.backup in (TaskState.DONE, TaskState.FAILED))
    return backup


def test_a_frozen_node_counts_as_hung_and_a_stop_gives_it_a_new_run(cluster):
    run = cluster.observed.node(0).run

    cluster.hang()
    await_majority(cluster, NodeState.SILENT)

    assert cluster.observed.node(0).run == run
    assert node_0_after(cluster, HUNG_SECONDS).is_hung

    cluster.stop([0])
    cluster.reconcile_fully()

    assert cluster.observed.node(0).run not in ("", run)
    assert cluster.health.is_whole


def test_a_node_that_cannot_start_counts_as_down_and_never_as_hung(cluster):
    with cluster.unable_to_start():
        # A pod waits in silence. A local region refuses the start, and still shows the last exit.
        await_majority(cluster, NodeState.SILENT, NodeState.FAULTY)
        with suppress(Temporary):
            cluster.backend.start(cluster.desired, [0], fencing_token=cluster.next_token())
        cluster.observe_until(lambda: serves_without_node_0(cluster) and not cluster.observed.node(0).run)

        assert node_0_after(cluster, DOWN_SECONDS).is_down
        assert not node_0_after(cluster, HUNG_AT_START_SECONDS).is_hung
        assert cluster.accepts_work()


# A local region has no scheduler.
@pytest.mark.parametrize("shared", [REGIONS[0], REGIONS[2]], indirect=True)
def test_an_unscheduled_node_costs_only_its_own_figures_and_returns_by_itself(cluster):
    cluster_id, backend = cluster.desired.cluster_id, cluster.backend
    with cluster.unscheduled():
        await_majority(cluster, NodeState.SILENT)
        cluster.observe_until(lambda: serves_without_node_0(cluster) and not cluster.observed.node(0).stopping)

        node = cluster.observed.node(0)
        assert (node.running, node.responds, node.run, node.has_failed_start) == (True, False, "", False)
        assert node_0_after(cluster, DOWN_SECONDS).is_down
        assert not node_0_after(cluster, HUNG_AT_START_SECONDS).is_hung
        statuses = [backend.read_figures(cluster_id, node_id).status for node_id in cluster.desired.node_ids]
        assert statuses == [NodeStatus.NO_RESPONSE, NodeStatus.SERVING, NodeStatus.SERVING]
        assert cluster.accepts_work()

    cluster.observe_until(lambda: cluster.health.is_whole)


@pytest.fixture(scope="class")
def _crashing(cluster):
    with cluster.crashing():
        yield


class TestWhileNode0Crashes:
    @pytest.fixture(autouse=True)
    def _served(self, cluster, _crashing):
        await_majority(cluster, NodeState.FAULTY)

    def test_it_counts_as_down_and_the_majority_serves(self, cluster):
        assert node_0_after(cluster, DOWN_SECONDS).is_down
        assert not cluster.health.can_spare_node
        assert cluster.accepts_work()

    def test_another_node_takes_the_backup(self, cluster):
        back_up(cluster, 1)

        assert cluster.observed.backup is TaskState.DONE, cluster.observed.backup_detail

    def test_the_others_revoke_without_a_restart(self, cluster):
        runs = [cluster.observed.node(node_id).run for node_id in SURVIVORS]

        for node_id in SURVIVORS:
            node = cluster.backend.reach_node(cluster.desired.cluster_id, node_id)
            with_retries(send_revocations, node, [("version-2", 1)])
        cluster.token_version = 2
        cluster.observe_until(lambda: all(cluster.observed.node(it).revoked_below_version == 2 for it in SURVIVORS))

        assert not cluster.accepts_token(1)
        assert cluster.accepts_token(2)
        assert [cluster.observed.node(node_id).run for node_id in SURVIVORS] == runs

    def test_the_others_serve_after_a_stop_of_all(self, cluster):
        cluster.stop_all()

        cluster.start(cluster.desired.node_ids)
        await_majority(cluster, NodeState.FAULTY)

        assert cluster.accepts_work()

    def test_restored_data_is_not_served_but_its_rollback_is(self, cluster):
        with cluster.desiring(data=DesiredData(1, back_up(cluster, 2)), requires_data=False):
            cluster.reconcile_until(lambda: cluster.observed.data is TaskState.DONE)
            cluster.stop_all()
            cluster.start(cluster.desired.node_ids)
            cluster.observe_until(lambda: set(SURVIVORS) <= set(cluster.health.list_nodes(NodeState.WAITING)))

            assert not cluster.serves_within(ELECTION_SECONDS)

        cluster.reconcile_until(lambda: serves_without_node_0(cluster))

        assert all(cluster.observed.node(node_id).has_desired_data for node_id in SURVIVORS)
        assert cluster.accepts_work()
