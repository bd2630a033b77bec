"""Fixtures for the provisioning tests: an in-memory region, and clusters in it."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from celery import current_app
from django.db import connection
from django.db.models.functions import Now
from pytest_django.plugin import DjangoDbBlocker

from billing.models import Subscription
from provisioning import executor, reconciler, workqueue
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Backup, Channel, Cluster, Operation, Region, Size
from provisioning.outage import DatabaseOutage
from provisioning.selectors import archives
from tenants.models import Audience, Organization
from tests.factories import Person, make_person
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.shared_region import SharedRegion


@pytest.fixture(autouse=True)
def reset_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep another test's database outage from hiding a worker crash in this one."""
    monkeypatch.setattr(reconciler.loop, "_outage", DatabaseOutage(reconciler.loop.OUTAGE_GRACE_SECONDS))


@pytest.fixture
def region(db: None, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeRegion]:
    """An in-memory region with the slug `pretend`."""
    fake = FakeRegion()
    # Its endpoints do not exist.
    monkeypatch.setattr(archives, "query_any_node", lambda *_: {"archived_ends": fake.archived_ends})
    executor.BACKENDS["pretend"] = lambda _slug: fake
    executor.backend_of.cache_clear()
    Region.objects.create(slug="pretend", name="Pretend", backend="pretend", domain="pretend.example")
    yield fake
    del executor.BACKENDS["pretend"]
    executor.backend_of.cache_clear()


@pytest.fixture
def fake_local_region(region: FakeRegion) -> Iterator[None]:
    """Replace the local region, whose record holds sequence numbers from tests that were rolled back."""
    local, other = executor.BACKENDS["local"], FakeRegion()
    executor.BACKENDS["local"] = lambda _slug: other
    executor.backend_of.cache_clear()
    yield
    executor.BACKENDS["local"] = local
    executor.backend_of.cache_clear()


@pytest.fixture
def committed(django_db_setup: None, django_db_blocker: DjangoDbBlocker) -> Iterator[Person]:
    """A member of a committed organization. Its rows remain after the test, but none is due."""
    with django_db_blocker.unblock():
        use_system_role()
        person = make_person()
        yield person
        Cluster.objects.filter(organization=person.organization).update(due_at=None)
        connection.close()


def use_system_role() -> None:
    """Act as the system on this thread's connection, until it is closed."""
    with connection.cursor() as cursor:
        cursor.execute("SET ROLE flowplane_system")


@pytest.fixture
def long_connect_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """Allow for a hundred threads that connect at once, which takes far longer than a single connection."""
    monkeypatch.setitem(connection.settings_dict["OPTIONS"], "connect_timeout", 120)  # all threads share them


@pytest.fixture
def shared(committed: Person, tmp_path: Path) -> Iterator[SharedRegion]:
    """A committed region that several processes share. Its slug is its folder's name. No other clusters are due."""
    folder = tmp_path / f"shared-{uuid4().hex[:8]}"
    folder.mkdir()
    Cluster.objects.update(due_at=None)
    purge_queue()
    row = Region.objects.create(slug=folder.name, name="Shared", backend="shared", domain="shared.example")
    yield SharedRegion(folder)
    Region.objects.update(installed_releases=None)  # a clock process has recorded those of this machine
    Backup.objects.filter(cluster__region=row).delete()
    Operation.objects.filter(cluster__region=row).delete()
    Cluster.objects.filter(region=row).delete()
    row.delete()


def queue_length() -> int:
    """Return the number of messages waiting in the broker."""
    with current_app.connection_for_read() as connected:
        channel: Any = connected.default_channel  # the stubs lack the Redis-specific channel
        return int(channel.client.llen(current_app.conf.task_default_queue))


def purge_queue() -> None:
    """Drop all messages and clear the pending flag."""
    current_app.control.purge()
    workqueue.clear_pending()


def put_on_plan(person: Person, slug: str) -> None:
    """Move a person's organization to a larger plan."""
    Subscription.objects.create(organization=person.organization, plan_id=slug)


def make_clusters(
    organization: Organization, number: int, *, region: str = "pretend", due_seconds_ago: float | None = 1.0
) -> list[Cluster]:
    """Create clusters without operations, the most overdue first. With `due_seconds_ago=None`, none is due."""
    size, channel = Size.objects.get(slug="small"), Channel.objects.get(slug="stable")
    audiences = Audience.objects.bulk_create(Audience(organization=organization) for _ in range(number))
    rows = [
        Cluster(
            id=audience.pk,
            audience=audience,
            organization=organization,
            name=f"cluster {audience.pk}",
            stage="dev",
            region_id=region,
            size=size,
            channel=channel,
            release=channel.default_release,
            partitions=1,
            due_at=None if due_seconds_ago is None else Now() - timedelta(seconds=due_seconds_ago - index / 1e6),
        )
        for index, audience in enumerate(audiences)
    ]
    return Cluster.objects.bulk_create(rows)


def cluster_request(**overrides: Any) -> ClusterRequest:
    """Return a request for a small cluster in the in-memory region."""
    fields = {
        "name": "orders",
        "stage": "dev",
        "region": "pretend",
        "size": "small",
        "channel": "stable",
        "release": "",
        **overrides,
    }
    return ClusterRequest(**fields)
