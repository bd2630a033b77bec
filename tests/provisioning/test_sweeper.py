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
from provisioning import reconciler, services, sweeper, wakeups
from provisioning.models import Cluster
from tenants import tokens
from tenants.models import Organization
from tests.factories import Person
from tests.provisioning.conftest import ask, forget_messages, make_clusters, messages
from tests.provisioning.pretend import PretendRegion

pytestmark = pytest.mark.django_db


@pytest.fixture
def cluster(alice: Person, region: PretendRegion) -> Cluster:
    # Keep this test from polling rows that other tests committed.
    Cluster.objects.update(due_at=None)
    return services.create_cluster(actor=alice.actor, request=ask()).cluster


@pytest.fixture
def one_turn_each(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make a tick deterministic on a busy machine: it has time for all clusters, and none becomes due twice."""
    monkeypatch.setattr(sweeper, "HELP_SECONDS", 60.0)
    monkeypatch.setattr(reconciler, "AFTER_ACTION_SECONDS", 60.0)


def overdue(cluster: Cluster, seconds: float) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(due_at=Now() - timedelta(seconds=seconds))


def test_the_poller_reconciles_a_long_overdue_cluster_itself(cluster: Cluster, region: PretendRegion) -> None:
    overdue(cluster, sweeper.TAKE_OVER_SECONDS + 1)
    assert sweeper.Sweeper().sweep(now=0.0) == 1
    assert region.verbs()[:1] == ["prepare"]


@pytest.mark.usefixtures("one_turn_each")
@pytest.mark.parametrize("junk", [[{"x": 1}], {"a": 1}, [1, 2], [{"type": "nonsense", "status": "True"}]])
def test_malformed_conditions_are_repaired_and_block_nothing(
    alice: Person, bob: Person, cluster: Cluster, region: PretendRegion, junk: object
) -> None:
    other = services.create_cluster(actor=bob.actor, request=ask(name="other")).cluster
    Cluster.objects.filter(pk=cluster.pk).update(conditions=junk)
    overdue(cluster, sweeper.TAKE_OVER_SECONDS + 9)
    overdue(other, sweeper.TAKE_OVER_SECONDS + 1)
    sweeper.Sweeper().sweep(now=0.0)
    row = Cluster.objects.get(pk=cluster.pk)
    assert row.lease_expires_at is None
    assert isinstance(row.conditions, list)
    assert Cluster.objects.get(pk=other.pk).seen_at is not None
    Cluster.objects.filter(pk=cluster.pk).update(conditions=junk)
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)


@pytest.mark.usefixtures("one_turn_each")
def test_an_aborted_reconciliation_does_not_stop_the_tick(
    alice: Person, bob: Person, cluster: Cluster, region: PretendRegion
) -> None:
    other = services.create_cluster(actor=bob.actor, request=ask(name="other")).cluster
    Cluster.objects.filter(pk=cluster.pk).update(lifecycle="unheard of")
    overdue(cluster, sweeper.TAKE_OVER_SECONDS + 9)
    overdue(other, sweeper.TAKE_OVER_SECONDS + 1)
    sweeper.Sweeper().sweep(now=0.0)
    assert Cluster.objects.get(pk=cluster.pk).seen_at is None
    assert Cluster.objects.get(pk=other.pk).seen_at is not None


@pytest.fixture
def no_broker() -> Iterator[None]:
    """Send messages to a broker that does not exist."""
    nowhere = Celery("nowhere", broker="redis+socket:///nowhere/at/all.sock", set_as_current=False)
    nowhere.conf.broker_transport_options = celery_app.conf.broker_transport_options
    nowhere.set_current()
    yield
    celery_app.set_current()


@pytest.mark.usefixtures("no_broker", "one_turn_each")
def test_without_a_broker_the_poller_reconciles_in_fair_order(
    cluster: Cluster, charlie: Person, region: PretendRegion
) -> None:
    other = services.create_cluster(actor=charlie.actor, request=ask()).cluster
    overdue(cluster, 2)
    overdue(other, 1)
    poller = sweeper.Sweeper()
    for tick in range(3):
        assert poller.sweep(now=float(tick)) == 2
        overdue(cluster, 2)
        overdue(other, 1)
    assert region.starts == 2
    claimed = Cluster.objects.filter(pk__in=[cluster.pk, other.pk]).values_list("lease_epoch", flat=True)
    assert list(claimed) == [3, 3]


def test_notifications_per_tick_are_limited(cluster: Cluster, acorn: Organization, region: PretendRegion) -> None:
    forget_messages()
    make_clusters(acorn, 3 * sweeper.MAX_RINGS)
    poller = sweeper.Sweeper()
    poller.sweep(now=0.0)
    assert messages() == sweeper.MAX_RINGS
    poller.sweep(now=1.0)
    assert messages() == sweeper.MAX_RINGS, "all due clusters were notified recently"
    poller.sweep(now=sweeper.RING_AGAIN_SECONDS + 1)
    assert messages() == 2 * sweeper.MAX_RINGS


@pytest.mark.usefixtures("one_turn_each")
def test_a_long_overdue_cluster_gets_no_further_notification(cluster: Cluster, region: PretendRegion) -> None:
    forget_messages()
    region.slow = True
    overdue(cluster, sweeper.TAKE_OVER_SECONDS + 1)
    sweeper.Sweeper().sweep(now=0.0)
    assert region.verbs() == ["prepare"]
    assert messages() == 1, "only the follow-up of the poller's own reconciliation"


def test_a_tick_with_nothing_due_costs_one_statement(cluster: Cluster) -> None:
    Cluster.objects.update(due_at=None)
    with CaptureQueriesContext(connection) as queries:
        assert sweeper.Sweeper().sweep(now=0.0) == 0
    assert len(queries) == 1


def test_a_leased_cluster_is_not_due(cluster: Cluster, region: PretendRegion) -> None:
    assert Cluster.objects.claim(cluster.pk, ttl=timedelta(seconds=20))
    assert sweeper.Sweeper().sweep(now=0.0) == 0


def test_repeated_enqueues_coalesce(cluster: Cluster, region: PretendRegion) -> None:
    Cluster.objects.update(due_at=None)
    with CaptureQueriesContext(connection) as queries:
        wakeups.wake(cluster.pk)
        first = Cluster.objects.get(pk=cluster.pk).due_at
        wakeups.wake(cluster.pk)
    assert first is not None
    assert Cluster.objects.get(pk=cluster.pk).due_at == first
    assert len(queries) <= 4


def test_enqueuing_an_overdue_cluster_still_notifies_a_worker(
    cluster: Cluster, region: PretendRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    overdue(cluster, 1)
    notified: list[UUID] = []
    monkeypatch.setattr(wakeups, "ring", notified.append)
    wakeups.wake(cluster.pk)
    assert notified == [cluster.pk]


def test_a_soft_deleted_cluster_is_never_enqueued(cluster: Cluster) -> None:
    Cluster.objects.update(due_at=None, deleted_at=Now())
    wakeups.wake(cluster.pk)
    assert Cluster.objects.get(pk=cluster.pk).due_at is None


def test_public_keys_reach_every_region(region: PretendRegion) -> None:
    tokens.ensure_signing_key()
    sweeper.publish_keys()
    assert region.jwks == tokens.engine_keys()
    assert region.jwks is not None
    for key in region.jwks["keys"]:
        assert not {"d", "p", "q", "dp", "dq", "qi"} & key.keys(), "a private part was published"
