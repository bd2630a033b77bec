"""What must not be done to a cluster that has, or is getting, several cells."""

from dataclasses import replace

import pytest

from common.errors import Temporary
from provisioning.errors import ReconcilePaused, ResizeFailed
from provisioning.policy.cells import growth_refusal, unrecorded_cell, unrequested_removal
from tests.provisioning.snapshots import HEALTHY, HEALTHY_NODE, SIZE, STOPPED, desired

GROWING = desired(size=replace(SIZE, cells=2, nodes=2, partitions=2), new_cells=1, requires_data=True)
WITHOUT_MONITORS = replace(HEALTHY, has_monitors=False)


def test_an_engine_with_more_cells_than_desired_is_left_alone():
    two_cells = replace(HEALTHY, nodes=(replace(HEALTHY_NODE, cells=2),))

    assert isinstance(unrequested_removal(desired(), two_cells, 60), ReconcilePaused)
    assert unrequested_removal(GROWING, two_cells, 60) is None


@pytest.mark.parametrize(
    ("observed", "kind", "words"),
    [
        (replace(HEALTHY, has_monitors=True), ResizeFailed, "It has monitors"),
        (HEALTHY, Temporary, "waits until the engine says"),
        (STOPPED, ResizeFailed, "must be running"),
        (replace(WITHOUT_MONITORS, nodes=(replace(HEALTHY_NODE, node_id=1),)), ResizeFailed, "more nodes than"),
    ],
)
def test_a_growth_is_refused_with_its_reason(observed, kind, words):
    refusal = growth_refusal(GROWING, observed)

    assert isinstance(refusal, kind)
    assert words in str(refusal)


def test_a_running_cluster_without_monitors_may_grow():
    assert growth_refusal(GROWING, WITHOUT_MONITORS) is None


def test_a_cell_that_has_got_a_partition_may_not_start_empty():
    assert unrecorded_cell(GROWING, replace(HEALTHY, open_partitions=1)) is None
    assert isinstance(unrecorded_cell(GROWING, replace(HEALTHY, open_partitions=2)), Temporary)
