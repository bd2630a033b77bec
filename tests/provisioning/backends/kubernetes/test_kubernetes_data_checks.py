"""The starts and restarts that a Kubernetes region refuses, because Kubernetes itself would allow them."""

from dataclasses import replace

import pytest

from common.errors import Temporary
from provisioning.backends.kubernetes.data_checks import (
    is_rolling_stop,
    require_safe_restart,
    require_safe_start,
)
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredData, DesiredRelease, Lifecycle
from provisioning.errors import DataMissing
from tests.provisioning.backends import kubernetes_objects as objects
from tests.provisioning.backends.kubernetes_harness import REPLICATED

DESIRED = replace(objects.DESIRED, size=REPLICATED, requires_data=True, release=DesiredRelease("1.7.0"))


def with_claims(*node_ids, **metadata):
    claims = tuple({"metadata": {"name": f"data-engine-{node_id}", **metadata}} for node_id in node_ids)
    return Workload({"spec": {"replicas": 0, "template": objects.pod(DESIRED)}}, claims=claims)


def test_an_earlier_release_is_not_resumed_without_most_volumes():
    with pytest.raises(DataMissing):
        require_safe_start(DESIRED, with_claims(2, 3, 4))
    require_safe_start(DESIRED, with_claims(1, 2))
    require_safe_start(replace(DESIRED, requires_data=False), with_claims(2))
    require_safe_start(replace(DESIRED, release=DesiredRelease("1.8.0")), with_claims(2))


def test_no_pod_starts_beside_a_pod_on_other_data():
    with pytest.raises(Temporary, match="previous data"):
        require_safe_start(replace(DESIRED, data=DesiredData(1)), Workload(pods={0: Pod(objects.ready(DESIRED))}))


def test_only_a_restore_restarts_the_pods_that_keep_most_deleted_claims():
    deleted = with_claims(0, 1, deletionTimestamp=objects.stamp(1))
    with pytest.raises(Temporary, match="not restarted"):
        require_safe_restart(DESIRED, deleted, [2])
    require_safe_restart(replace(DESIRED, requires_data=False), deleted, [2])
    require_safe_restart(DESIRED, with_claims(0, deletionTimestamp=objects.stamp(1)), [2])


def test_deleted_claims_keep_only_their_own_cell_from_restarting():
    two_cells = replace(DESIRED, size=replace(REPLICATED, cells=2, nodes=6, partitions=6))
    deleted = with_claims(0, 1, deletionTimestamp=objects.stamp(1))
    require_safe_restart(two_cells, deleted, [5])
    with pytest.raises(Temporary, match="not restarted"):
        require_safe_restart(two_cells, deleted, range(6))


def test_a_pod_that_does_not_end_takes_no_other_cell_down():
    cluster = replace(objects.DESIRED, size=replace(objects.DESIRED.size, cells=2, nodes=2, partitions=2))
    stuck = objects.ready(cluster)
    stuck["metadata"] |= {"name": "engine-cell2-1", "deletionTimestamp": objects.stamp(600)}
    workload = Workload(objects.workload(), {0: Pod(objects.ready(cluster)), 1: Pod(stuck)})

    assert is_rolling_stop(cluster, workload, frozenset({1}))
    assert is_rolling_stop(replace(cluster, data=DesiredData(1)), workload, frozenset({1}))
    assert not is_rolling_stop(cluster, workload, frozenset({0, 1}))
    assert not is_rolling_stop(replace(cluster, lifecycle=Lifecycle.SUSPENDED), workload, frozenset({1}))
