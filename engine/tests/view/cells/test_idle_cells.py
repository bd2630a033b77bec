"""What the views of several cells ask each other by themselves is no work."""

import pytest
from tests.node.cells.cells import Cells


@pytest.mark.faults
def test_cells_idle_although_the_first_one_keeps_asking_for_problems(tmp_path):
    # With this delay, it asks every 5 s, and a node idles only after 10 s without work.
    with Cells(tmp_path, "--view", "yes", "--alert-delay", "20", replicas=3) as cluster:
        cluster.deploy()
        cluster.wait_for_views()

        cluster.wait_until(lambda: all(node.status()["is_idle"] for node in cluster.running.values()))
