"""The local backend's ports and folders for several cells. The nodes are sleeping programs."""

import shutil
import signal
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from provisioning.backends.local.environment import build_environment
from provisioning.backends.local.ports import read_ports
from provisioning.errors import RegionUnreachable
from tests.provisioning.backends.conftest import SMALL, THREE_NODES

pytestmark = pytest.mark.product


def doubled(size):
    return replace(size, cells=2, nodes=2 * size.nodes, partitions=2 * size.partitions)


def settings_of(harness, cluster, node_id):
    folder = harness.folder(cluster)
    variables = build_environment(cluster, folder, node_id, read_ports(folder.ports), harness.settings)
    return {name.removeprefix("FLOWPLANE_ENGINE_"): value for name, value in variables.items()}


def kill(harness, cluster, node_ids):
    for node_id in node_ids:
        process = harness.record(cluster, node_id).process
        process.signal(signal.SIGKILL)
        assert process.wait(60)


def test_a_new_cell_starts_empty_and_moves_no_port(harness):
    first = harness.desired(size=THREE_NODES, requires_data=True)
    harness.start(first)
    before = settings_of(harness, first, 0)
    grown = replace(first, size=doubled(THREE_NODES), new_cells=1)
    assert harness.backend.observe(grown).data_loss is None

    harness.start(grown)

    old, new = settings_of(harness, grown, 2), settings_of(harness, grown, 3)
    assert (old["REQUIRE_DATA"], "NEW_CELL" in old, new["REQUIRE_DATA"], new["NEW_CELL"]) == ("yes", False, "no", "yes")
    assert all(new[name].startswith(before[name]) for name in ("LISTEN", "LOG_SERVERS", "LOG_ROUTES"))
    addresses = [it for name in ("LISTEN", "LOG_SERVERS", "LOG_ROUTES", "CELL_LINKS") for it in new[name].split(",")]
    assert len(set(addresses)) == 1 + 3 * 6


@pytest.mark.parametrize(("size", "lost"), [(SMALL, [1]), (THREE_NODES, [3, 4])])
def test_a_cell_without_its_folders_stays_down_while_the_other_restarts(harness, size, lost):
    cluster = harness.desired(size=doubled(size), requires_data=True)
    harness.start(cluster)
    kill(harness, cluster, (0, *lost))
    for node_id in lost:
        shutil.rmtree(harness.folder(cluster).node(node_id).data)

    with pytest.raises(RegionUnreachable, match="Cell 2: The folder"):
        harness.start(cluster)

    assert [node.node_id for node in harness.backend.observe(cluster).nodes if not node.running] == lost


@pytest.mark.parametrize(("size", "lost"), [(SMALL, [1]), (THREE_NODES, [3, 4, 5])])
def test_a_new_cell_that_has_run_does_not_start_empty_before_it_is_recorded(harness, size, lost):
    first = harness.desired(size=size, requires_data=True)
    growing = replace(first, size=doubled(size), new_cells=1)
    for cluster in (first, growing):
        harness.start(cluster)
        kill(harness, cluster, cluster.node_ids)
    for node_id in lost:
        shutil.rmtree(harness.folder(growing).node(node_id).path)

    with pytest.raises(RegionUnreachable, match="Cell 2: The folder"):
        harness.start(growing)

    observed = harness.backend.observe(growing)
    assert [node.node_id for node in observed.nodes if node.running] == list(first.node_ids)
    assert size == SMALL or observed.data_loss.empty_nodes == (3, 4, 5)


@pytest.mark.parametrize(("size", "lost"), [(SMALL, [1]), (THREE_NODES, [3, 4, 5])])
def test_a_cell_without_any_folder_starts_after_a_decision(harness, size, lost):
    cluster = harness.desired(size=doubled(size), requires_data=True)
    harness.start(cluster)
    kill(harness, cluster, lost)
    for node_id in lost:
        shutil.rmtree(harness.folder(cluster).node(node_id).data)

    harness.start(replace(cluster, loss_accepted_at=datetime.now(UTC), loss_accepted_cell=2))

    assert all(node.running for node in harness.backend.observe(cluster).nodes)
