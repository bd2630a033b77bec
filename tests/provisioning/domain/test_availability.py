"""Which pauses of a cluster may be a failover."""

from dataclasses import replace

import pytest

from provisioning.domain.availability import can_fail_over
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.spec import DesiredSize, ObservedCluster, ObservedNode

THREE = DesiredSize(nodes=3, partitions=3, replication_factor=3, memory_mib=640, heap_mib=160, disk_mib=256)


def observe(*node_ids, **fields):
    return ObservedCluster(nodes=tuple(ObservedNode(it, running=True, responds=True, **fields) for it in node_ids))


def test_a_failover_needs_a_majority_of_the_log_servers():
    assert can_fail_over(THREE, observe(0, 2))
    assert not can_fail_over(THREE, observe(2))
    assert not can_fail_over(replace(THREE, nodes=5), observe(2, 3, 4))
    assert not can_fail_over(replace(THREE, nodes=1, replication_factor=1), observe(0))


@pytest.mark.parametrize(
    "observed",
    [
        observe(0, 1, 2, has_fault=True),
        observe(0, 1, 2, frozen_for=1),
        replace(observe(0, 1, 2), damage="The data is damaged."),
        replace(observe(0, 1, 2), data_loss=DataLoss((0, 1), (2,))),
        replace(observe(0, 1, 2, healthy=True), client_failure="The edge refuses connections."),
    ],
)
def test_a_pause_with_a_known_cause_is_an_outage_at_once(observed):
    assert not can_fail_over(THREE, observed)
