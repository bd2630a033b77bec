"""Which layouts each release runs, and that every way to get a size asks."""

from __future__ import annotations

import pytest

from provisioning import selectors, services
from provisioning.domain import layouts
from provisioning.domain.catalogue import SIZES
from provisioning.domain.enums import StepKind
from provisioning.domain.spec import DesiredSize
from provisioning.models import Backup, Channel, Cluster, Release, Size
from tests.engine_releases import CURRENT_RELEASE
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_backup, create_healthy, expect_error, reconcile_until_idle


@pytest.mark.parametrize(
    ("layout", "release", "reason"),
    [
        ((1, 1, 1), "1.0.0", ""),
        ((1, 32, 1), "1.1.0", ""),
        ((4, 1, 3), "1.1.0", ""),
        ((5, 3, 5), "1.10.0", ""),
        ((1, 2, 1), "1.0.0", "Release 1.0.0 runs only one node with one partition."),
        ((3, 1, 3), "1.0.7", "Release 1.0.7 runs only one node with one partition."),
        ((1, 33, 1), "1.1.0", "A cluster has at most 32 partitions."),
        ((2, 1, 2), "1.1.0", "The replication factor must be 1, 3 or 5."),
        ((7, 1, 7), "", "The replication factor must be 1, 3 or 5."),
        ((3, 1, 5), "", "The replication factor cannot exceed the number of nodes."),
        ((3, 3, 1), "", "A cluster with several nodes needs a replication factor of 3 or 5."),
    ],
)
def test_refusal_reason(layout, release, reason):
    found = layouts.refusal_reason(DesiredSize(*layout, 640, 0, 1024), release)
    assert found.startswith(reason)
    assert bool(found) == bool(reason)


@pytest.mark.parametrize(
    ("layout", "release", "reason"),
    [
        ((2, 2, 1), "1.8.0", ""),
        ((6, 32, 3), "1.8.0", ""),
        ((6, 6, 3), "1.7.0", "Release 1.7.0 runs only one cell. More need release 1.8.0 or later."),
        ((6, 3, 3), "", "All cells are equal, so the number of partitions must be a multiple of 2."),
        ((8, 6, 3), "", "A cell has one node for each replica, so 2 cells need 6 nodes."),
    ],
)
def test_refusal_reason_of_two_cells(layout, release, reason):
    assert layouts.refusal_reason(DesiredSize(*layout, 640, 0, 1024, cells=2), release) == reason


def test_the_newest_release_runs_every_built_in_size():
    assert not any(layouts.refusal_reason(size, CURRENT_RELEASE) for size in SIZES)


def add_size(nodes, partitions, replication_factor):
    numbers = {"nodes": nodes, "partitions": partitions, "replication_factor": replication_factor}
    return Size.objects.create(slug="own", name="Own", memory_mib=640, disk_mib=1024, **numbers)


@pytest.fixture
def first_release(db):
    """Offer 1.0.0, as an installation does that has clusters on it."""
    Release.objects.filter(pk="1.0.0").update(is_offered=True)
    Channel.objects.get(pk="stable").releases.add("1.0.0")


@pytest.mark.usefixtures("first_release", "region")
def test_the_first_release_gets_only_one_node_with_one_partition(alice):
    old = create_healthy(alice, cluster_request(release="1.0.0"))
    backup, size = create_backup(alice, old), add_size(3, 1, 3)
    for change, arguments in (
        (services.create_cluster, {"request": cluster_request(name="new", size="medium", release="1.0.0")}),
        (services.create_cluster, {"request": cluster_request(name="copy", size=size.pk, from_backup=backup.pk)}),
        (services.resize_cluster, {"cluster_id": old.pk, "size": "resilient"}),
    ):
        error = expect_error(change, actor=alice.actor, **arguments)
        assert error.code == "invalid_spec"
        assert "Release 1.0.0 runs only one node with one partition." in error.message

    copy = create_healthy(
        alice, cluster_request(name="copy", size=size.pk, release=CURRENT_RELEASE, from_backup=backup.pk)
    )
    assert (copy.size.nodes, copy.release_id) == (3, CURRENT_RELEASE)


@pytest.mark.django_db
@pytest.mark.usefixtures("region")
def test_a_size_that_the_engine_cannot_run_is_neither_offered_nor_accepted(alice):
    cluster, size = create_healthy(alice, cluster_request()), add_size(2, 1, 1)
    assert size not in (*selectors.catalogue(cluster.organization_id).sizes, *selectors.sizes_for(cluster))
    for error in (
        expect_error(services.create_cluster, actor=alice.actor, request=cluster_request(name="new", size=size.pk)),
        expect_error(services.resize_cluster, actor=alice.actor, cluster_id=cluster.pk, size=size.pk),
    ):
        assert "needs a replication factor of 3 or 5" in error.message


@pytest.mark.django_db
def test_three_nodes_become_five_and_three_again_without_a_restart(alice, region):
    cluster = create_healthy(alice, cluster_request(size="resilient"))
    for size, steps, verb, nodes in (
        ("resilient-plus", [StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY], "start", 5),
        ("resilient", [StepKind.RETIRE_NODES], "retire", 3),
    ):
        arguments = {"actor": alice.actor, "cluster_id": cluster.pk, "size": size}
        preview = services.preview(services.resize_cluster, **arguments)
        assert (preview.steps, preview.interrupts_engine) == (steps, False)
        region.calls.clear()
        operation = services.resize_cluster(**arguments)
        reconcile_until_idle(cluster)
        operation.refresh_from_db()
        assert (operation.state, region.verbs()) == ("succeeded", [verb])
        assert sorted(region.clusters[cluster.pk].nodes) == list(range(nodes))


@pytest.mark.django_db
def test_a_backup_of_five_nodes_is_tested_and_cloned(alice, region):
    backup = create_backup(alice, create_healthy(alice, cluster_request(size="resilient-plus")))
    drill = services.drill_backup(actor=alice.actor, backup_id=backup.pk).cluster
    reconcile_until_idle(drill)
    assert Backup.objects.get(pk=backup.pk).verified_at is not None
    assert Cluster.objects.get(pk=drill.pk).deleted_at is not None

    copy = create_healthy(alice, cluster_request(name="copy", size="resilient", from_backup=backup.pk))
    assert [node.timeline for node in region.clusters[copy.pk].nodes.values()] == [1, 1, 1]
