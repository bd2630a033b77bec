"""A local region tells from the folders which nodes have data to continue from."""

from dataclasses import replace
from uuid import uuid4

import pytest

from provisioning.backends.local.layout import RegionFolder
from provisioning.backends.local.lost_folders import find_lost_folders
from provisioning.domain.spec import DesiredSize
from tests.provisioning.backends.kubernetes_objects import DESIRED


@pytest.mark.parametrize(
    ("name", "empty_nodes", "surviving_nodes"),
    [
        ("snapshots/pages/pages.db", (0, 1, 2), ()),
        ("snapshots/2/17.snapshot", (0, 1), (2,)),
        ("log/jetstream/ENGINE/streams/log/msgs/1.blk", (0, 1), (2,)),
        ("complete-until", (0, 1), (2,)),
        ("previous/1/format", (0, 1), (2,)),
    ],
)
def test_a_node_that_has_not_joined_yet_is_no_survivor(tmp_path, name, empty_nodes, surviving_nodes):
    cluster = RegionFolder(tmp_path).cluster(uuid4())
    for path in (cluster.node(0).lock, cluster.node(2).data_marker, cluster.node(2).data / name):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()

    loss = find_lost_folders(cluster, replace(DESIRED, size=DesiredSize(3, 3, 3, 640, 0, 1024), requires_data=True), 1)

    assert (loss.empty_nodes, loss.surviving_nodes) == (empty_nodes, surviving_nodes)
