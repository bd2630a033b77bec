"""A local cluster's memory and disk stay its own while it restarts."""

import shutil
from dataclasses import replace
from types import SimpleNamespace

import pytest

from common.errors import Temporary
from provisioning.backends.local.ports import read_ports
from provisioning.backends.local.stopping import kill_node
from provisioning.errors import NoCapacity, RegionUnreachable
from tests.provisioning.backends.conftest import SMALL, LocalHarness
from tests.waiting import wait_until


@pytest.fixture
def harness(harness):
    return LocalHarness(replace(harness.settings, memory_budget_mib=1200))


@pytest.fixture
def cluster(harness):
    desired = harness.desired()
    harness.start(desired)
    return desired


def reserve_and_stop(harness, desired):
    harness.backend.reserve(desired, [0], fencing_token=harness.next_token())
    harness.backend.stop(desired, [0], fencing_token=harness.next_token())
    wait_until(lambda: not harness.record(desired).is_running())


@pytest.mark.parametrize("more", [{"memory_mib": 1201}, {"disk_mib": 2**40}])
def test_a_size_that_does_not_fit_is_refused_while_the_node_runs(harness, cluster, more):
    with pytest.raises(NoCapacity):
        reserve_and_stop(harness, replace(cluster, size=replace(SMALL, **more)))

    observed = harness.backend.observe(cluster)
    assert (observed.running, observed.has_reservation) == (True, False)


@pytest.mark.parametrize("memory_mib", [640, 1200])
def test_neither_a_neighbour_nor_a_lower_budget_takes_the_reserved_room(harness, cluster, memory_mib):
    resized = replace(cluster, size=replace(SMALL, memory_mib=memory_mib))
    reserve_and_stop(harness, resized)

    with pytest.raises(NoCapacity):
        harness.start(harness.desired())
    harness.with_settings(memory_budget_mib=1).start(resized, [0], fencing_token=harness.next_token())
    assert harness.record(resized).is_running()


def test_a_smaller_size_keeps_room_for_a_rollback_until_its_reservation_ends(harness, cluster):
    smaller = replace(cluster, size=replace(SMALL, memory_mib=384))
    reserve_and_stop(harness, smaller)
    harness.start(smaller)
    with pytest.raises(NoCapacity):
        harness.start(harness.desired())

    harness.backend.end_reservation(smaller, fencing_token=harness.next_token())
    assert harness.start(harness.desired()).is_running()


def test_a_node_whose_data_is_lost_is_not_stopped(harness, cluster):
    harness.node(cluster).data_marker.unlink()
    with pytest.raises(RegionUnreachable, match="data"):
        reserve_and_stop(harness, cluster)


@pytest.mark.parametrize("name", ["secret", "ports"])
def test_a_node_that_could_not_rejoin_is_not_stopped(harness, name):
    desired = replace(harness.desired(), size=replace(SMALL, nodes=3, replication_factor=3, memory_mib=384))
    harness.start(desired)
    getattr(harness.folder(desired), name).unlink()

    with pytest.raises(RegionUnreachable, match="secret or ports"):
        reserve_and_stop(harness, desired)
    assert not harness.backend.reserve(desired, desired.node_ids, fencing_token=harness.next_token())


def test_a_record_without_a_process_is_damaged_only_while_its_node_runs(harness, cluster):
    node = harness.node(cluster)
    for content in ("{damaged", "[]", '{"pid": "x"}', ""):
        node.record.write_text(content)
        with pytest.raises(RegionUnreachable, match="is damaged"):
            harness.backend.observe(cluster)

    kill_node(node)
    assert harness.start(cluster).is_running()


def test_a_single_node_holds_the_disk_and_ports_of_its_replicas_and_stops_before_they_start(
    harness, cluster, monkeypatch
):
    grown = replace(cluster, size=replace(SMALL, nodes=3, replication_factor=3, memory_mib=256), requires_data=True)
    address, disk = harness.backend.observe(cluster).endpoint, SimpleNamespace(free=1200 * 2**20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    with pytest.raises(NoCapacity, match="disk"):
        reserve_and_stop(harness, grown)
    with pytest.raises(Temporary, match="single node"):
        harness.start(grown)

    disk.free = 1300 * 2**20
    reserve_and_stop(harness, grown)
    assert len(read_ports(harness.folder(grown).ports).blocks) == 2
    with pytest.raises(NoCapacity, match="disk"):
        harness.start(harness.desired(size=replace(SMALL, memory_mib=1)))
    disk.free = 0
    harness.start(grown)
    observed = harness.backend.observe(grown)
    assert ([node.running for node in observed.nodes], observed.endpoint) == ([True] * 3, address)


@pytest.fixture
def disk(monkeypatch):
    """A disk with 10,000 MiB beyond what always stays free."""
    usage = SimpleNamespace(free=10_512 * 2**20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    return usage


def with_disk(desired, disk_mib, **manifest):
    manifest = {"organization": "acorn", "disk_mib": str(disk_mib), **manifest}
    return replace(desired, expanded_disk_mib=disk_mib, manifest=manifest, size=replace(SMALL, memory_mib=256))


def expand(harness, desired, **settings):
    return harness.with_settings(**settings).expand_disks(desired, [0], fencing_token=harness.next_token())


def test_an_expansion_gets_at_most_half_of_what_is_left(harness, cluster, disk):
    with pytest.raises(NoCapacity, match="allows 4 GiB"):
        expand(harness, with_disk(cluster, 5100))


def test_a_recovery_may_exceed_the_share(harness, disk):
    desired = with_disk(harness.desired(), 6000)

    assert harness.start(replace(desired, placement=replace(desired.placement, number=1))).is_running()


def test_an_operator_can_give_an_organization_the_whole_disk(harness, cluster, disk):
    assert expand(harness, with_disk(cluster, 10_000), disk_share_percent=100) == ""


def test_an_organizations_clusters_have_one_share(harness, cluster, disk):
    expand(harness, with_disk(cluster, 5000))

    with pytest.raises(NoCapacity, match="share"):
        harness.start(with_disk(harness.desired(), 2000))


def test_more_nodes_do_not_multiply_the_share(harness, cluster, disk):
    expanded = with_disk(cluster, 3000)
    expand(harness, expanded)

    with pytest.raises(NoCapacity, match="share"):
        reserve_and_stop(harness, replace(expanded, size=replace(expanded.size, nodes=3, replication_factor=3)))


@pytest.mark.parametrize("manifest", [{"organization": "birch"}, {"drill": "yes"}])
def test_a_used_share_leaves_room_for_a_neighbour_and_a_restore_test(harness, cluster, disk, manifest):
    expand(harness, with_disk(cluster, 5000))

    assert harness.start(with_disk(harness.desired(), 2000, **manifest)).is_running()


def test_a_cluster_starts_again_although_its_share_has_shrunk(harness, cluster, disk):
    expanded = with_disk(cluster, 5000)
    expand(harness, expanded)
    disk.free = 6000 * 2**20

    kill_node(harness.node(cluster))

    assert harness.start(expanded).is_running()
