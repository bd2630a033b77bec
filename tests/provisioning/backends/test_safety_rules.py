"""The rules that protect a replicated cluster's data, with real engines in both kinds of region.

`test_contract.py` has the rules for a single node, and for stale workers.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from common.errors import ControlPlaneError, Temporary
from provisioning.backends.engine.access import read_changes
from provisioning.domain.spec import BackupRef, DesiredCluster, DesiredData, ObservedCluster, TaskState
from provisioning.errors import Fenced
from provisioning.planner import Wait, next_action
from tests.provisioning.backends.conftest import SMALL, THREE_NODES
from tests.provisioning.backends.contract import converge, with_retries
from tests.provisioning.backends.contract_harnesses import (
    BACKENDS,
    BROKEN,
    Harness,
    back_up,
    client,
    find_nodes,
    new_cluster,
    open_harness,
    reconcile_fully,
    suspend,
)
from tests.provisioning.backends.ledger import Ledger, retried

pytestmark = [pytest.mark.engine, pytest.mark.faults, pytest.mark.timeout(900)]


@pytest.fixture(scope="module", params=BACKENDS)
def harness(request: pytest.FixtureRequest) -> Iterator[Harness]:
    with open_harness(request) as opened:
        yield opened


@pytest.fixture
def ledger() -> Ledger:
    return Ledger()


@pytest.fixture
def cluster(harness: Harness, ledger: Ledger) -> Iterator[DesiredCluster]:
    """Three nodes that have served, with waiting instances."""
    with new_cluster(harness, size=replace(THREE_NODES, partitions=1)) as desired:
        reconcile_fully(harness, desired)
        with client(harness, desired) as engine:
            retried(engine.deploy)
            ledger.create(engine, 3)
        yield replace(desired, requires_data=True)


def check(harness: Harness, desired: DesiredCluster, ledger: Ledger) -> None:
    with client(harness, desired) as engine:
        ledger.create(engine)
        ledger.check(engine)


def pids_of(desired: DesiredCluster) -> set[int]:
    return {process.pid for process in find_nodes(desired)}


def lose_majority(harness: Harness, desired: DesiredCluster) -> ObservedCluster:
    """Empty the disks of nodes 0 and 1, and wait until all nodes agree on the loss."""

    def is_reported(observed: ObservedCluster) -> bool:
        assert not observed.available
        is_up = all(observed.node(node_id).responds for node_id in desired.node_ids)
        return is_up and observed.data_loss is not None and observed.data_loss.next_node is not None

    # While the cluster runs, the first node could be refilled before the second loses its disk.
    suspend(harness, desired)
    harness.empty_disks(desired, 0, 1)
    return converge(harness.backend, desired, harness.next_token, is_reported)


def test_a_lost_majority_continues_only_after_a_decision(
    harness: Harness, cluster: DesiredCluster, ledger: Ledger
) -> None:
    # The added node is a second survivor.
    cluster = replace(cluster, size=replace(cluster.size, nodes=4))
    reconcile_fully(harness, cluster)

    lost = lose_majority(harness, cluster)

    assert lost.waits_for.startswith("The data is missing on nodes 0 and 1")
    for changed in (cluster, replace(cluster, requested_restarts=1), replace(cluster, release=BROKEN)):
        assert isinstance(next_action(changed, replace(lost, drift="")), Wait)
    with pytest.raises(Fenced):
        with_retries(harness.backend.continue_after_loss, cluster, 3, fencing_token=1)

    continued = reconcile_fully(harness, replace(cluster, loss_accepted_at=datetime.now(UTC)))

    assert (continued.data_loss, continued.last_exit, continued.keeps_previous) == (None, "", False)
    check(harness, cluster, ledger)
    changes = with_retries(read_changes, harness.backend.reach_node(cluster.cluster_id, 2))
    assert "continue_after_loss" in {change.operation for change in changes}


def test_a_backup_replaces_a_lost_majority_and_a_missing_backup_stops_no_survivor(
    harness: Harness, cluster: DesiredCluster, ledger: Ledger
) -> None:
    backup = back_up(harness, cluster, 1)
    lose_majority(harness, cluster)
    before = pids_of(cluster)

    missing = replace(cluster, data=DesiredData(1, BackupRef(cluster.cluster_id, 404)), requires_data=False)
    converge(harness.backend, missing, harness.next_token, lambda observed: observed.data is TaskState.FAILED)
    assert pids_of(cluster) == before

    restored = replace(missing, data=DesiredData(2, backup))
    assert reconcile_fully(harness, restored).data_loss is None
    check(harness, restored, ledger)


def test_no_request_splits_the_cluster_or_takes_a_node_that_it_needs(
    harness: Harness, cluster: DesiredCluster, ledger: Ledger
) -> None:
    backend = harness.backend
    before = pids_of(cluster)
    restored = replace(cluster, data=DesiredData(1, BackupRef(cluster.cluster_id, 1)), requires_data=False)

    with pytest.raises(Temporary, match="previous data"):
        backend.start(restored, [3], fencing_token=harness.next_token())
    with pytest.raises(Temporary, match="cannot run beside others"):
        backend.start(replace(cluster, size=SMALL), [3], fencing_token=harness.next_token())
    # A backend may refuse this request or ignore it.
    with suppress(Temporary):
        backend.retire(cluster, [2], fencing_token=harness.next_token())

    def restart_node() -> None:
        changed = replace(cluster, requested_restarts=1)
        backend.reserve(changed, [2], fencing_token=harness.next_token())
        backend.stop(changed, [2], fencing_token=harness.next_token())

    harness.delete_secret(cluster)
    with pytest.raises(ControlPlaneError, match="the cluster and resume it"):
        restart_node()

    check(harness, cluster, ledger)
    assert pids_of(cluster) == before

    # A stopped cluster gets a new secret, and refills a minority without a decision.
    suspend(harness, cluster)
    harness.empty_disks(cluster, 0)
    reconcile_fully(harness, cluster)
    check(harness, cluster, ledger)
