"""A cluster's life through the real services and the reconciler, and what is metered of it."""

from collections import Counter
from dataclasses import replace
from datetime import timedelta
from importlib import import_module
from types import SimpleNamespace

import pytest
from django.db import connection
from django.db.models import F
from django.db.models.functions import Now
from django.urls import reverse

from billing.models import InstanceCount, InstanceCounter, InstanceGap, Resource, UsageSpan
from billing.pricing.counts import hour_of
from billing.pricing.periods import Period
from billing.services.usage.backup_storage import CLAIM_TTL
from billing.services.usage.periods import close_period
from common.errors import Permanent, Temporary
from provisioning import services
from provisioning.backends.engine.stores.store import NoBackupStore
from provisioning.domain.spec import ObservedUsage
from provisioning.errors import ResizeFailed, StoreUnavailable
from provisioning.former.requests import start_on_new_engine
from provisioning.models import Cluster, Operation, Orphan, Release, Size
from provisioning.reconciler import metering, periodic
from provisioning.services import orphans, store_usage
from provisioning.services.validating import resizes
from tenants.db_time import database_now
from tests.billing.histories import measure
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.fake_region import FakeCluster
from tests.provisioning.helpers import (
    OPERATOR,
    create_backup,
    create_healthy,
    reconcile_now,
    reconcile_until_idle,
    reloaded,
)
from tests.provisioning.rows import make_backup, put_on_former_engine

HOUR = timedelta(hours=1)
MIB = 2**20


@pytest.fixture
def cluster(alice, region):
    put_on_plan(alice, "team")
    return create_healthy(alice, cluster_request())


def pass_hours(hours):
    """Move everything that is metered into the past."""
    by = hours * HOUR
    for model in (UsageSpan, InstanceGap):
        model.objects.update(since=F("since") - by, until=F("until") - by)
    Cluster.objects.update(delete_after=F("delete_after") - by, usage_due_at=F("usage_due_at") - by)


def change(service, person, cluster, **arguments):
    operation = service(actor=person.actor, cluster_id=cluster.pk, **arguments)
    reconcile_until_idle(cluster, limit=8)
    return operation


def hours_of(cluster):
    """Return the cluster's hours by meter, size and level."""
    now, hours = database_now(), Counter()
    for span in UsageSpan.objects.filter(resource=cluster.pk):
        hours[span.meter, span.size, span.level] += round((min(span.until or now, now) - span.since) / HOUR)
    return +hours


def start_instances(region, cluster, instances, *, inherited=0):
    """Start instances on the timeline that the engine runs on. Its first ones say what it has inherited."""
    fake, hour = region.clusters[cluster.pk], hour_of(cluster.created_at)
    timeline = fake.nodes[0].timeline
    usage = fake.usage.get(timeline, ObservedUsage(timeline, {hour: inherited}, {hour: inherited}))
    fake.usage[timeline] = replace(usage, started={hour: usage.started[hour] + instances})


def billed(cluster):
    return sum(InstanceCount.objects.filter(resource=cluster.pk).values_list("instances", flat=True))


def lost_hours():
    return [round((gap.until - gap.since) / HOUR) for gap in InstanceGap.objects.filter(is_lost=True)]


def test_a_whole_life(alice, region, cluster, settings):
    settings.UNDO_WINDOW_SECONDS = 10 * 3600
    small, plus = cluster.size, Size.objects.get(pk="small-plus")
    start_instances(region, cluster, 5)
    pass_hours(2)
    change(services.update_cluster, alice, cluster, name="invoices")
    start_instances(region, cluster, 1)
    change(services.suspend_cluster, alice, cluster)
    assert billed(cluster) == 6
    pass_hours(3)
    change(services.resume_cluster, alice, cluster)
    pass_hours(5)
    change(services.resize_cluster, alice, cluster, size=plus.pk)
    pass_hours(7)
    change(services.request_deletion, alice, cluster)
    pass_hours(4)
    change(services.undo_deletion, alice, cluster)
    pass_hours(1)
    reconcile_now(cluster)
    start_instances(region, cluster, 20)
    change(services.request_deletion, alice, cluster)
    pass_hours(50)
    reconcile_until_idle(cluster)
    pass_hours(9)

    assert reloaded(cluster).deleted_at is not None
    assert hours_of(cluster) == {
        ("running_time", small.pk, 1): 7,
        ("running_time", plus.pk, 1): 8,
        ("storage", "", small.disk_mib): 10,
        ("storage", "", plus.disk_mib): 22,
    }
    assert (billed(cluster), InstanceGap.objects.count()) == (26, 0)
    assert Resource.objects.values_list("name", "kind", "region").get() == ("invoices", "cluster", "pretend")


def small_for(hours):
    return {("running_time", "small", 1): hours, ("storage", "", 1024): hours}


def test_a_resize_that_fails_is_never_billed(alice, region, cluster):
    region.faults["reserve"] = [ResizeFailed("The volume cannot grow.")]
    services.resize_cluster(actor=alice.actor, cluster_id=cluster.pk, size="single-large")
    pass_hours(2)
    reconcile_until_idle(cluster)
    pass_hours(3)

    assert hours_of(cluster) == small_for(5)


def test_a_conversion_is_not_billed_on_its_way_back(alice, cluster):
    services.resize_cluster(actor=alice.actor, cluster_id=cluster.pk, size="resilient")
    resizes.begin_growth(reloaded(cluster), lacks_disk=False)
    pass_hours(2)
    Cluster.objects.filter(pk=cluster.pk).update(**resizes.previous_size_fields(reloaded(cluster)))
    pass_hours(3)

    assert hours_of(cluster) == small_for(5)


def test_a_suspended_cluster_is_billed_for_its_new_disk_once_it_has_resumed(alice, cluster):
    change(services.suspend_cluster, alice, cluster)
    change(services.resize_cluster, alice, cluster, size="small-plus")
    pass_hours(2)
    change(services.resume_cluster, alice, cluster)
    pass_hours(3)

    assert hours_of(cluster)["storage", "", 1024] == 2
    assert hours_of(cluster)["storage", "", 2048] == 3


def test_nothing_is_metered_before_the_first_health_or_by_a_preview(alice, region, cluster):
    region.slow = True
    starting = services.create_cluster(actor=alice.actor, request=cluster_request(name="slow")).cluster
    reconcile_now(starting, 3)
    services.preview(services.suspend_cluster, actor=alice.actor, cluster_id=cluster.pk)
    pass_hours(1)

    assert hours_of(starting) == {}
    assert hours_of(cluster)["running_time", "small", 1] == 1


def test_the_web_role_changes_spans_through_its_cluster(alice, cluster, browser):
    pass_hours(1)
    url = reverse("console:cluster_suspend", args=[cluster.pk])
    assert browser(alice).confirm(url, {"generation": cluster.spec_generation}).status_code == 302
    pass_hours(1)

    assert hours_of(cluster) == {("running_time", "small", 1): 1, ("storage", "", cluster.size.disk_mib): 2}


def test_storage_counts_every_node(alice, cluster):
    replicated = create_healthy(alice, cluster_request(name="three", size="resilient"))
    pass_hours(1)

    assert hours_of(replicated) == {("running_time", "resilient", 1): 1, ("storage", "", 3072): 1}


def test_a_restore_test_is_free(alice, cluster):
    copy = services.drill_backup(actor=alice.actor, backup_id=create_backup(alice, cluster).pk).cluster
    reconcile_until_idle(copy)

    assert reloaded(copy).was_healthy
    assert not Resource.objects.filter(pk=copy.pk).exists()


def test_a_former_engine_is_free_until_the_cluster_moves(alice, region, cluster):
    forget_metering()
    put_on_former_engine(cluster)
    del region.clusters[cluster.pk]
    run_migration()
    assert not Resource.objects.exists()

    change(start_on_new_engine, alice, cluster)
    start_instances(region, cluster, 3)
    pass_hours(1)
    reconcile_now(cluster)

    assert (hours_of(cluster)["running_time", "small", 1], billed(cluster)) == (1, 3)


def forget_metering():
    for model in (UsageSpan, InstanceGap, InstanceCounter, Resource):
        model.objects.all().delete()
    Cluster.objects.update(usage_due_at=None)


def run_migration():
    with connection.cursor() as cursor:
        cursor.execute(import_module("provisioning.migrations.0032_usage_spans").FILL)


@pytest.mark.parametrize("is_adopted", [False, True])
def test_a_cluster_with_a_past_is_metered_from_now_on(region, cluster, fake_local_region, is_adopted):
    start_instances(region, cluster, 100)
    forget_metering()
    if is_adopted:
        Operation.objects.filter(cluster=cluster).delete()
        Cluster.objects.filter(pk=cluster.pk).delete()
        cluster.audience.delete()
        periodic.take_inventories()
        orphans.adopt(actor=OPERATOR, orphan_id=Orphan.objects.get(cluster_id=cluster.pk).pk)
    else:
        run_migration()
    pass_hours(1)
    reconcile_now(cluster)
    start_instances(region, cluster, 2)
    pass_hours(2)
    reconcile_now(cluster)

    assert (hours_of(cluster)["running_time", "small", 1], billed(cluster), lost_hours()) == (3, 2, [1])


def test_a_change_never_reaches_into_a_closed_period(alice, cluster):
    period = Period.at(database_now())
    pass_hours(1)
    close_period(period=period)
    before = measure(alice.organization, period.since, period.until)

    change(services.request_deletion, alice, cluster, purge=True)

    assert measure(alice.organization, period.since, period.until) == before
    assert set(UsageSpan.objects.values_list("until", flat=True)) == {period.until}


def test_spans_do_not_overlap_after_the_clock_has_gone_back(alice, cluster):
    pass_hours(-2)
    since = UsageSpan.objects.get(meter="running_time").since
    change(services.resize_cluster, alice, cluster, size="small-plus")

    running = UsageSpan.objects.filter(meter="running_time")
    assert list(running.values_list("size", "since", "until")) == [("small-plus", since, None)]


# --- instances ---


@pytest.mark.parametrize(("minutes_left", "expected"), [(600, [0, 2, 2, 2, 3]), (40, [0, 2, 2, 3, 3])])
def test_an_idle_engine_is_read_hourly_and_at_the_months_end_and_a_busy_one_more_often(
    alice, region, monkeypatch, minutes_left, expected
):
    month = SimpleNamespace(until=database_now() + timedelta(minutes=minutes_left))
    monkeypatch.setattr(metering, "Period", SimpleNamespace(at=lambda _now: month))
    cluster = create_healthy(alice, cluster_request())

    def count_after(minutes, instances):
        start_instances(region, cluster, instances)
        pass_hours(minutes / 60)
        reconcile_now(cluster)
        return billed(cluster)

    assert [count_after(*step) for step in ((1, 1), (5, 1), (6, 0), (50, 1), (11, 0))] == expected


def test_a_restore_its_rollback_and_a_clone_bill_only_what_each_starts(alice, region, cluster):
    start_instances(region, cluster, 4)
    backup = create_backup(alice, cluster)
    start_instances(region, cluster, 6)
    restore = services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=backup.pk)
    while not region.clusters[cluster.pk].nodes[0].timeline:
        reconcile_now(cluster)
    start_instances(region, cluster, 2, inherited=4)
    services.cancel_operation(actor=alice.actor, operation_id=restore.pk)
    reconcile_until_idle(cluster)
    start_instances(region, cluster, 1)

    clone = services.create_cluster(actor=alice.actor, request=cluster_request(name="clone", from_backup=backup.pk))
    while not region.clusters.get(clone.cluster_id, FakeCluster()).nodes:
        reconcile_now(clone.cluster)
    start_instances(region, clone.cluster, 30, inherited=4)
    reconcile_until_idle(clone.cluster)
    for each in (cluster, clone.cluster):
        change(services.request_deletion, alice, each, purge=True)

    assert (billed(cluster), billed(clone.cluster), lost_hours()) == (13, 30, [])


def test_a_failed_last_reading_holds_up_no_suspension_and_is_made_up_for(alice, region, cluster):
    start_instances(region, cluster, 5)
    pass_hours(3)
    region.faults["read_usage"] = [Temporary("No answer.")] * 2
    change(services.suspend_cluster, alice, cluster)
    assert not region.is_running(cluster.pk)
    assert (billed(cluster), InstanceGap.objects.get().is_lost) == (0, False)

    change(services.resume_cluster, alice, cluster)

    assert (billed(cluster), InstanceGap.objects.get().until) == (5, None)


def test_what_is_unread_at_a_deletion_is_a_lost_gap(alice, region, cluster):
    pass_hours(3)
    region.kill(cluster.pk)

    change(services.request_deletion, alice, cluster, purge=True)

    assert lost_hours() == [3]


# --- backup storage ---


def measure_store():
    """Run the clock's tasks, and return the MiB that are metered from now on."""
    periodic.clean_up_regions()
    Cluster.objects.filter(cleanup_due_at__isnull=False).update(cleanup_due_at=Now())
    periodic.clean_up_store()
    store_usage.measure_due_folders()
    return list(UsageSpan.objects.filter(meter="backup_storage", until=None).values_list("level", flat=True))


def store_backup(region, backup, size_bytes):
    region.store.write(f"{backup.cluster_id}/1/{backup.number}/snapshot", bytes(size_bytes))


def test_backup_storage_is_metered_until_the_last_object_is_gone(alice, region, cluster, fake_local_region, settings):
    first, second = create_backup(alice, cluster), create_backup(alice, cluster)
    store_backup(region, first, 2 * MIB)
    store_backup(region, second, 1)
    former_release = Release.objects.create(version="8.5.8")
    store_backup(region, make_backup(cluster, release_id=former_release.pk), 9 * MIB)
    assert measure_store() == [3]
    requests = region.store.requests
    assert (measure_store(), region.store.requests) == ([3], requests)

    change(services.request_deletion, alice, cluster)
    pass_hours(settings.UNDO_WINDOW_SECONDS / 3600)
    reconcile_until_idle(cluster)
    assert measure_store() == [3]

    services.delete_backup(actor=alice.actor, backup_id=first.pk)
    assert measure_store() == [1]
    services.delete_backup(actor=alice.actor, backup_id=second.pk)
    assert measure_store() == []


def test_an_archive_is_listed_every_few_hours_and_again_after_a_failure(alice, region, cluster, fake_local_region):
    change(services.update_cluster, alice, cluster, archive_days=7)
    region.add_point(cluster.pk, database_now())
    assert measure_store() == []

    Resource.objects.update(measure_due_at=F("measure_due_at") - store_usage.ARCHIVE_INTERVAL)
    region.faults["store"] = [StoreUnavailable("No answer.")]
    store_usage.measure_due_folders()
    assert measure_store() == []

    Resource.objects.update(measure_due_at=F("measure_due_at") - CLAIM_TTL)
    assert measure_store() == [1]


def test_only_a_store_that_is_not_there_counts_as_empty(alice, region, cluster, fake_local_region):
    store_backup(region, create_backup(alice, cluster), MIB)
    assert measure_store() == [1]
    for error, levels in ((Permanent("The region's values cannot be read."), [1]), (NoBackupStore("None."), [])):
        Resource.objects.update(measure_due_at=Now())
        region.faults["store"] = [error]
        store_usage.measure_due_folders()
        assert measure_store() == levels
