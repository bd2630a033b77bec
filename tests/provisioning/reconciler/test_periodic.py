"""The poller misses no due cluster, whatever the broker does."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from uuid import UUID

import pytest
from celery import Celery
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from config import celery_app
from provisioning import reconciler, services, workqueue
from provisioning.models import Cluster
from provisioning.reconciler import periodic
from tenants import tokens
from tenants.models import Organization
from tests.factories import Person
from tests.provisioning.conftest import cluster_request, make_clusters, purge_queue, queue_length
from tests.provisioning.fake_region import FakeRegion

pytestmark = pytest.mark.django_db


@pytest.fixture
def cluster(alice: Person, region: FakeRegion) -> Cluster:
    # Keep this test from polling rows that other tests committed.
    Cluster.objects.update(due_at=None)
    return services.create_cluster(actor=alice.actor, request=cluster_request()).cluster


@pytest.fixture
def one_reconciliation_each(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make a tick deterministic on a busy machine: it has time for all clusters, and none becomes due twice."""
    monkeypatch.setattr(periodic, "TAKE_OVER_SLICE_SECONDS", 60.0)
    monkeypatch.setattr(reconciler.delays, "AFTER_ACTION_SECONDS", 60.0)


def make_overdue(cluster: Cluster, seconds: float) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(due_at=Now() - timedelta(seconds=seconds))


def test_the_poller_reconciles_a_long_overdue_cluster_itself(cluster: Cluster, region: FakeRegion) -> None:
    make_overdue(cluster, periodic.TAKE_OVER_SECONDS + 1)
    assert periodic.DuePoller().poll(now=0.0) == 1
    assert region.verbs()[:1] == ["prepare"]


@pytest.mark.usefixtures("one_reconciliation_each")
@pytest.mark.parametrize("junk", [[{"x": 1}], {"a": 1}, [1, 2], [{"type": "nonsense", "status": "True"}]])
def test_malformed_conditions_are_repaired_and_block_nothing(
    alice: Person, bob: Person, cluster: Cluster, region: FakeRegion, junk: object
) -> None:
    other = services.create_cluster(actor=bob.actor, request=cluster_request(name="other")).cluster
    Cluster.objects.filter(pk=cluster.pk).update(conditions=junk)
    make_overdue(cluster, periodic.TAKE_OVER_SECONDS + 9)
    make_overdue(other, periodic.TAKE_OVER_SECONDS + 1)
    periodic.DuePoller().poll(now=0.0)
    row = Cluster.objects.get(pk=cluster.pk)
    assert row.lease_expires_at is None
    assert isinstance(row.conditions, list)
    assert Cluster.objects.get(pk=other.pk).observed_at is not None
    Cluster.objects.filter(pk=cluster.pk).update(conditions=junk)
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)


@pytest.mark.usefixtures("one_reconciliation_each")
def test_an_aborted_reconciliation_does_not_stop_the_tick(
    alice: Person, bob: Person, cluster: Cluster, region: FakeRegion
) -> None:
    other = services.create_cluster(actor=bob.actor, request=cluster_request(name="other")).cluster
    Cluster.objects.filter(pk=cluster.pk).update(lifecycle="unheard of")
    make_overdue(cluster, periodic.TAKE_OVER_SECONDS + 9)
    make_overdue(other, periodic.TAKE_OVER_SECONDS + 1)
    periodic.DuePoller().poll(now=0.0)
    assert Cluster.objects.get(pk=cluster.pk).observed_at is None
    assert Cluster.objects.get(pk=other.pk).observed_at is not None


@pytest.fixture
def no_broker() -> Iterator[None]:
    """Send messages to a broker that does not exist."""
    nowhere = Celery("nowhere", broker="redis+socket:///nowhere/at/all.sock", set_as_current=False)
    nowhere.conf.broker_transport_options = celery_app.conf.broker_transport_options
    nowhere.set_current()
    yield
    celery_app.set_current()


@pytest.mark.usefixtures("no_broker", "one_reconciliation_each")
def test_without_a_broker_the_poller_reconciles_in_fair_order(
    cluster: Cluster, charlie: Person, region: FakeRegion
) -> None:
    other = services.create_cluster(actor=charlie.actor, request=cluster_request()).cluster
    make_overdue(cluster, 2)
    make_overdue(other, 1)
    poller = periodic.DuePoller()
    for tick in range(3):
        assert poller.poll(now=float(tick)) == 2
        make_overdue(cluster, 2)
        make_overdue(other, 1)
    assert region.starts == 2
    claimed = Cluster.objects.filter(pk__in=[cluster.pk, other.pk]).values_list("fencing_token", flat=True)
    assert list(claimed) == [3, 3]


def test_notifications_per_tick_are_limited(cluster: Cluster, acorn: Organization, region: FakeRegion) -> None:
    purge_queue()
    make_clusters(acorn, 3 * periodic.MAX_NOTIFICATIONS)
    poller = periodic.DuePoller()
    poller.poll(now=0.0)
    assert queue_length() == periodic.MAX_NOTIFICATIONS
    poller.poll(now=1.0)
    assert queue_length() == periodic.MAX_NOTIFICATIONS, "all due clusters were notified recently"
    poller.poll(now=periodic.RENOTIFY_SECONDS + 1)
    assert queue_length() == 2 * periodic.MAX_NOTIFICATIONS


@pytest.mark.usefixtures("one_reconciliation_each")
def test_a_long_overdue_cluster_gets_no_further_notification(cluster: Cluster, region: FakeRegion) -> None:
    purge_queue()
    region.slow = True
    make_overdue(cluster, periodic.TAKE_OVER_SECONDS + 1)
    periodic.DuePoller().poll(now=0.0)
    assert region.verbs() == ["prepare"]
    assert queue_length() == 1, "only the follow-up of the poller's own reconciliation"


def test_a_tick_with_nothing_due_costs_one_statement(cluster: Cluster) -> None:
    Cluster.objects.update(due_at=None)
    with CaptureQueriesContext(connection) as queries:
        assert periodic.DuePoller().poll(now=0.0) == 0
    assert len(queries) == 1


def test_a_leased_cluster_is_not_due(cluster: Cluster, region: FakeRegion) -> None:
    assert Cluster.objects.claim(cluster.pk, ttl=timedelta(seconds=20))
    assert periodic.DuePoller().poll(now=0.0) == 0


def test_repeated_enqueues_coalesce(cluster: Cluster, region: FakeRegion) -> None:
    Cluster.objects.update(due_at=None)
    with CaptureQueriesContext(connection) as queries:
        workqueue.enqueue(cluster.pk)
        first = Cluster.objects.get(pk=cluster.pk).due_at
        workqueue.enqueue(cluster.pk)
    assert first is not None
    assert Cluster.objects.get(pk=cluster.pk).due_at == first
    assert len(queries) <= 4


def test_enqueuing_an_overdue_cluster_still_notifies_a_worker(
    cluster: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    make_overdue(cluster, 1)
    notified: list[UUID] = []
    monkeypatch.setattr(workqueue, "notify_on_commit", notified.append)
    workqueue.enqueue(cluster.pk)
    assert notified == [cluster.pk]


def test_a_soft_deleted_cluster_is_never_enqueued(cluster: Cluster) -> None:
    Cluster.objects.update(due_at=None, deleted_at=Now())
    workqueue.enqueue(cluster.pk)
    assert Cluster.objects.get(pk=cluster.pk).due_at is None


def test_public_keys_reach_every_region(region: FakeRegion) -> None:
    tokens.ensure_signing_key()
    periodic.publish_keys()
    assert region.jwks == tokens.engine_keys()
    assert region.jwks is not None
    for key in region.jwks["keys"]:
        assert not {"d", "p", "q", "dp", "dq", "qi"} & key.keys(), "a private part was published"
