"""No engine stops before its replacement fits, and a resize that fails goes back."""

from datetime import timedelta

import pytest
from django.db import IntegrityError, transaction
from django.db.models.functions import Now

from provisioning import services
from provisioning.backends.engine.node import NodeStatus
from provisioning.errors import NoCapacity
from provisioning.models import Cluster, Region, Size
from provisioning.services.cluster.clusters import restart_cluster
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import create_healthy, latest_operation, reconcile_now, reconcile_until_idle, reloaded

pytestmark = pytest.mark.django_db


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request())


def resize(person, cluster, size):
    return services.resize_cluster(actor=person.actor, cluster_id=cluster.pk, size=size)


def sizes_of(cluster):
    row = reloaded(cluster)
    return row.size_id, row.previous_size_id, row.rollout_deadline


def test_a_resize_without_room_stops_nothing_and_goes_back_to_the_size_that_ran(alice, region, cluster):
    region.faults["reserve"] = [NoCapacity("No memory.")]
    resize(alice, cluster, "small-plus")
    resize(alice, cluster, "single-4g")
    reconcile_until_idle(cluster)

    operation = latest_operation(cluster, alice)
    assert (operation.state, operation.error_code) == ("failed", "no_capacity")
    assert "goes back to the size “Small”" in operation.error_message
    assert sizes_of(cluster) == ("small", None, None)
    assert "stop" not in region.verbs()


def test_a_change_that_supersedes_a_failing_resize_still_completes(alice, region, cluster):
    region.faults["reserve"] = [NoCapacity("No memory.")]
    resize(alice, cluster, "single-4g")
    restart_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)

    assert latest_operation(cluster, alice).state == "succeeded"
    assert sizes_of(cluster) == ("small", None, None)


def test_another_restart_waits_for_its_reservation_but_a_suspension_does_not(alice, region, cluster):
    region.faults["reserve"] = [NoCapacity("No memory.")] * 9
    restart_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_now(cluster, 2)
    assert "stop" not in region.verbs()

    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_now(cluster)
    assert not region.is_running(cluster.pk)


def test_an_engine_that_keeps_exiting_gets_its_size_back(alice, region, cluster):
    region.crash_on_start = True
    resize(alice, cluster, "micro")
    assert reloaded(cluster).requires_data
    reconcile_until_idle(cluster)
    region.crash_on_start = False
    reconcile_until_idle(cluster)

    assert latest_operation(cluster, alice).error_code == "resize_failed"
    assert sizes_of(cluster) == ("small", None, None)
    assert region.is_running(cluster.pk)


@pytest.mark.parametrize(("size", "kept"), [("micro", "small"), ("small-plus", "small-plus")])
def test_an_engine_that_runs_but_stays_unhealthy_ends_with_the_larger_size(alice, region, cluster, size, kept):
    resize(alice, cluster, size)
    reconcile_now(cluster)
    region.slow = True
    reconcile_now(cluster)
    assert Cluster.objects.filter(pk=cluster.pk, rollout_deadline__gt=Now()).update(
        rollout_deadline=Now() - timedelta(seconds=1)
    )
    reconcile_now(cluster)

    assert reloaded(cluster).size_id == kept


def test_a_size_that_is_too_small_for_the_data_goes_back_at_once(alice, region, cluster):
    resize(alice, cluster, "micro")
    reconcile_now(cluster, 2)
    region.clusters[cluster.pk].blocked[0] = NodeStatus.MEMORY_FULL
    reconcile_now(cluster)

    assert "does not fit" in latest_operation(cluster, alice).error_message
    assert sizes_of(cluster) == ("small", None, None)


def test_a_completed_or_cancelled_resize_is_final(alice, cluster):
    resize(alice, cluster, "micro")
    reconcile_until_idle(cluster)
    assert sizes_of(cluster) == ("micro", None, None)

    services.cancel_operation(actor=alice.actor, operation_id=resize(alice, cluster, "small").pk)
    assert sizes_of(cluster) == ("micro", None, None)


def test_the_database_refuses_to_change_a_row_under_its_clusters(alice, cluster):
    resize(alice, cluster, "micro")
    edits = {
        "memory_mib": 38400,
        "disk_mib": 9999,
        "heap_mib": 1,
        "cpu_millis": 10,
        "nodes": 3,
        "gateway": "standalone",
    }
    for slug in ("small", "micro"):
        for name, value in edits.items():
            with pytest.raises(IntegrityError, match="Clusters use the size"), transaction.atomic():
                Size.objects.filter(pk=slug).update(**{name: value})
    with pytest.raises(IntegrityError, match="Clusters use the domain"), transaction.atomic():
        Region.objects.filter(pk="pretend").update(domain="other.example")

    assert Size.objects.filter(pk="micro").update(name="Tiny", is_offered=False)


def test_more_memory_is_final_once_the_engine_responds(alice, region, cluster):
    resize(alice, cluster, "small-plus")
    reconcile_now(cluster, 2)
    region.clusters[cluster.pk].blocked[0] = NodeStatus.MEMORY_LOW
    reconcile_now(cluster, 2)
    assert sizes_of(cluster) == ("small-plus", None, None)

    region.faults["reserve"] = [NoCapacity("No memory.")]
    resize(alice, cluster, "single-4g")
    reconcile_now(cluster, 3)
    assert (sizes_of(cluster), region.verbs().count("stop")) == (("small-plus", None, None), 1)


@pytest.mark.parametrize(("memory_mib", "disk_mib", "stops"), [(768, 1024, 3), (640, 2048, 3), (600, 2048, 0)])
def test_nodes_that_are_all_short_of_room_restart_for_more_of_it(alice, region, memory_mib, disk_mib, stops):
    put_on_plan(alice, "team")
    shape = {"nodes": 3, "partitions": 3, "replication_factor": 3}
    Size.objects.create(slug="other", name="Other", memory_mib=memory_mib, disk_mib=disk_mib, **shape)
    cluster = create_healthy(alice, cluster_request(size="resilient"))
    region.fill_memory(cluster.pk)
    reconcile_now(cluster)

    resize(alice, cluster, "other")
    reconcile_now(cluster, 12)

    assert region.verbs().count("stop") == stops


@pytest.mark.parametrize("resizes_first", [True, False])
def test_a_resize_goes_back_across_a_suspension(alice, region, cluster, resizes_first):
    if resizes_first:
        resize(alice, cluster, "micro")
    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)
    if not resizes_first:
        resize(alice, cluster, "micro")
        reconcile_until_idle(cluster)
    region.faults["start"] = [NoCapacity("No memory.")]
    services.resume_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_now(cluster)
    assert sizes_of(cluster) == ("micro", "small", None)

    region.crash_on_start = True
    reconcile_now(cluster, 6)
    assert sizes_of(cluster) == ("small", None, None)


def test_a_resize_that_finds_no_data_does_not_promise_it(alice, region, cluster):
    resize(alice, cluster, "micro")
    del region.clusters[cluster.pk]
    reconcile_now(cluster)

    assert latest_operation(cluster, alice).error_message.endswith("goes back to the size “Small”.")
