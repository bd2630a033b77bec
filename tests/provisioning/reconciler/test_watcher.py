"""How the watch process handles a backend's events, errors and outages."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Iterator
from datetime import timedelta
from uuid import UUID

import pytest
from django.core.management import call_command
from django.db import InterfaceError, OperationalError
from django.db.models.functions import Now

from common.errors import Permanent
from provisioning import services, workqueue
from provisioning.errors import RegionUnreachable
from provisioning.management.commands import watch
from provisioning.models import Cluster, Region
from provisioning.reconciler import watcher
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("fake_local_region")]


def test_a_refused_watch_does_not_stop_the_other_watches(region: FakeRegion, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watcher, "REFUSED_RETRY_SECONDS", 0.01)
    has_recovered, may_stop = threading.Event(), threading.Event()
    errors = [Permanent("Permission denied."), RegionUnreachable("No credentials yet.")] * 2

    def changes(_report_age: Callable[[float], None]) -> Iterator[UUID]:
        if errors:
            raise errors.pop()
        has_recovered.set()
        may_stop.wait(60)
        yield from ()

    monkeypatch.setattr(region, "changes", changes)
    watches = watcher.RegionWatches()
    watches.follow([Region.objects.get(pk="pretend")])
    stopped = watches.stopped
    assert has_recovered.wait(60)
    assert not stopped.is_set()
    may_stop.set()
    assert stopped.wait(60), "a watch that stops for any other reason stops the process"


def test_the_process_exits_when_a_watch_stops(region: FakeRegion, monkeypatch: pytest.MonkeyPatch) -> None:
    """The supervisor restarts it. A stopped watch would silently serve stale data."""
    monkeypatch.setattr(region, "changes", lambda _report_age: iter(()))
    # Closing connections would abort this test's transaction, and the signal handlers belong to pytest.
    monkeypatch.setattr(watcher, "close_old_connections", lambda: None)
    monkeypatch.setattr("signal.signal", lambda *_: None)
    with pytest.raises(SystemExit) as stopped:
        call_command("watch")
    assert stopped.value.code == 1


def test_the_process_follows_the_table_of_regions(region: FakeRegion, monkeypatch: pytest.MonkeyPatch) -> None:
    has_started, has_ended = threading.Event(), threading.Event()

    def changes(report_age: Callable[[float], None]) -> Iterator[UUID]:
        has_started.set()
        try:
            while True:
                report_age(math.inf)
                time.sleep(0.01)
        finally:
            has_ended.set()

    def edit_between_heartbeats() -> Iterator[None]:
        Region.objects.create(slug="later", name="Later", backend="pretend", domain="later.example")
        yield
        assert has_started.wait(60)
        Region.objects.all().delete()
        yield
        assert has_ended.wait(60)
        raise SystemExit(0)

    Region.objects.all().delete()
    edits = edit_between_heartbeats()
    monkeypatch.setattr(region, "changes", changes)
    monkeypatch.setattr(watch, "READ_REGIONS_SECONDS", 0)
    monkeypatch.setattr(watch, "HEARTBEAT_SECONDS", 0)
    monkeypatch.setattr(watch.pulse, "write_heartbeat", lambda _file: next(edits))
    monkeypatch.setattr(watcher, "close_old_connections", lambda: None)
    monkeypatch.setattr("signal.signal", lambda *_: None)
    with pytest.raises(SystemExit) as stopped:
        call_command("watch")
    assert stopped.value.code == 0


def test_idle_clusters_are_polled_sooner_when_their_watch_is_lost(
    alice: Person, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster

    def changes(report_age: Callable[[float], None]) -> Iterator[UUID]:
        for age_seconds in (math.inf, 30.0):
            Cluster.objects.filter(pk=cluster.pk).update(due_at=Now() + timedelta(hours=1))
            report_age(age_seconds)
            assert workqueue.is_watched("pretend") is (age_seconds == 30)
            assert Cluster.objects.filter(pk=cluster.pk, due_at__gt=Now() + timedelta(minutes=59)).exists()
        assert 30 <= (workqueue.watch_age_seconds("pretend") or 0) < 60
        report_age(math.inf)
        yield from ()

    monkeypatch.setattr(region, "changes", changes)
    # Closing connections would abort this test's transaction.
    monkeypatch.setattr(watcher, "close_old_connections", lambda: None)
    workqueue.clear_watch("pretend")
    watcher.watch_region(Region.objects.get(pk="pretend"), threading.Event())
    assert not workqueue.is_watched("pretend")
    assert Cluster.objects.filter(pk=cluster.pk, due_at__lte=Now() + timedelta(minutes=6)).exists()


def test_a_query_is_retried_during_an_outage_which_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    errors = [OperationalError("too many connections"), InterfaceError("the connection is closed")] * 3
    pauses: list[float] = []

    def query() -> str:
        if errors:
            raise errors.pop()
        return "here"

    assert watcher.retry_during_outage(query, pause=pauses.append) == "here"
    assert pauses == [watcher.OUTAGE_RETRY_SECONDS] * 6
    assert [record.getMessage() for record in caplog.records] == ["database unavailable; the watch is waiting for it"]


def test_other_errors_are_not_retried() -> None:
    def query() -> None:
        raise ValueError("broken")

    with pytest.raises(ValueError, match="broken"):
        watcher.retry_during_outage(query, pause=lambda _seconds: pytest.fail("the error was retried"))
