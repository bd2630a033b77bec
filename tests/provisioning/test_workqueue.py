"""Notifications are coalesced: one message for each poll that has not started yet."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any
from uuid import uuid4

import pytest
from kombu.exceptions import OperationalError

from provisioning import services, workqueue
from provisioning.models import Cluster
from tests.factories import Person
from tests.provisioning.conftest import cluster_request, purge_queue, queue_length
from tests.provisioning.fake_region import FakeRegion


@pytest.fixture(autouse=True)
def empty_queue() -> Iterator[None]:
    """Purge the queue before and after each test. A stale pending flag would suppress the next test's message."""
    purge_queue()
    yield
    purge_queue()


@pytest.fixture
def long_pending_ttl(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy machine may take longer than a second between two notifications."""
    monkeypatch.setattr(workqueue, "PENDING_TTL_MILLISECONDS", 60_000)


@pytest.mark.usefixtures("long_pending_ttl")
def test_notifications_coalesce_until_a_worker_polls() -> None:
    for _ in range(100):
        workqueue.notify_once(uuid4())
    assert queue_length() == 1
    workqueue.clear_pending()
    workqueue.notify_once(uuid4())
    assert queue_length() == 2


def test_a_lost_message_suppresses_notifications_only_briefly() -> None:
    started = time.monotonic()
    workqueue.notify_once(uuid4())
    while queue_length() == 1:
        workqueue.notify_once(uuid4())
        time.sleep(0.02)
    # The tolerance allows for the broker's own clock.
    assert time.monotonic() - started >= workqueue.PENDING_TTL_MILLISECONDS / 1000 - 0.01


def test_a_delayed_notification_is_not_coalesced() -> None:
    workqueue.notify_once(uuid4())
    workqueue.notify_later(uuid4(), delay_seconds=0.3)
    assert queue_length() == 2


def test_a_recorded_watch_is_visible_with_its_age() -> None:
    slug = f"region-{uuid4().hex[:8]}"
    assert not workqueue.is_watched(slug)
    assert workqueue.watch_age_seconds(slug) is None
    workqueue.record_watch(slug, age_seconds=12.5)
    assert workqueue.is_watched(slug)
    time.sleep(0.3)
    assert 12.8 <= (workqueue.watch_age_seconds(slug) or 0) < 42  # the age keeps growing; this machine may be busy
    assert not workqueue.is_watched(f"{slug}-2")


@pytest.mark.usefixtures("long_pending_ttl")
@pytest.mark.django_db
def test_a_change_notifies_after_its_commit(
    alice: Person, region: FakeRegion, django_capture_on_commit_callbacks: Any
) -> None:
    with django_capture_on_commit_callbacks(execute=True) as callbacks:
        cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
        workqueue.enqueue(cluster.pk)
        assert queue_length() == 0
    assert len(callbacks) == 2
    assert queue_length() == 1


@pytest.mark.django_db
def test_a_cluster_that_is_due_keeps_its_time(alice: Person, region: FakeRegion) -> None:
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    before = Cluster.objects.get(pk=cluster.pk).due_at
    workqueue.enqueue(cluster.pk)
    assert Cluster.objects.get(pk=cluster.pk).due_at == before


@pytest.mark.django_db
def test_an_unreachable_broker_logs_one_line(
    alice: Person,
    region: FakeRegion,
    django_capture_on_commit_callbacks: Any,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    def refuse(*_: Any) -> None:
        raise OperationalError("Connection refused")

    monkeypatch.setattr(workqueue, "notify_once", refuse)
    with django_capture_on_commit_callbacks(execute=True):
        services.create_cluster(actor=alice.actor, request=cluster_request())
    (record,) = [entry for entry in caplog.records if entry.levelname in ("WARNING", "ERROR")]
    assert (record.levelname, record.exc_info) == ("WARNING", None)
