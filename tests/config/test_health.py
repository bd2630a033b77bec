"""The liveness, readiness and metrics endpoints."""

from __future__ import annotations

import gzip
import math
import re
from datetime import UTC, datetime, timedelta
from ipaddress import ip_network
from typing import Any
from uuid import uuid4

import pytest
from celery import Celery
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext
from pytest_django.fixtures import Settings

from config.monitoring import health
from config.recovery import backup, restore
from config.web.observability import REQUEST_SECONDS
from provisioning import services, workqueue
from provisioning.backends.base import FoundCluster
from provisioning.domain.enums import ConditionStatus, ConditionType
from provisioning.models import Backup, Cluster, OperationStep, Region
from provisioning.monitoring.survey import keep_survey
from provisioning.services import orphans, stale_database
from tenants.models import MailKind, OutgoingMail
from tests.config.archives import make_manifest
from tests.conftest import WebClient
from tests.factories import Person
from tests.periodic_jobs import report_working_jobs
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.rows import make_backup

pytestmark = [pytest.mark.product, pytest.mark.django_db]


@pytest.fixture
def cluster(alice: Person, region: FakeRegion) -> Cluster:
    """Create a cluster in the organization Acorn."""
    return services.create_cluster(actor=alice.actor, request=cluster_request()).cluster


@pytest.fixture(autouse=True)
def nothing_due() -> None:
    """Ensure that no existing row is due, and no periodic job."""
    report_working_jobs()
    Cluster.objects.update(due_at=None)
    OutgoingMail.objects.update(due_at=None)


@pytest.fixture(autouse=True)
def no_earlier_requests() -> None:
    """Forget the thousands of series that other files leave in this process. Each scrape would print them."""
    REQUEST_SECONDS.clear()


def test_healthz_does_not_use_the_database(client: WebClient) -> None:
    with CaptureQueriesContext(connection) as queries:
        response: Any = health.healthz(client.get("/healthz").wsgi_request)
    assert response.status_code == 200
    assert not [query for query in queries if "flowplane" not in query["sql"] and "ROLE" not in query["sql"]]


def test_ready_when_nothing_is_overdue(client: WebClient) -> None:
    response = client.get("/readyz")
    assert response.status_code == 200, response.content
    assert set(response.json()["checks"]) == {
        "database",
        "migrations",
        "turns",
        "mail",
        "periodic_jobs",
        "installation",
        "broker",
        "regions",
    }
    assert all(check["ok"] and check["message"].endswith(".") for check in response.json()["checks"].values())


def test_region_problems_are_reported_without_failing_readiness(client: WebClient, region: FakeRegion) -> None:
    Region.objects.exclude(pk="pretend").delete()
    workqueue.record_watch("pretend", age_seconds=20)
    text = client.get("/readyz").json()["checks"]["regions"]["message"]
    assert re.fullmatch(r"All regions are reachable\. Last watch update: pretend 2\d s ago\.", text)
    text = client.get("/metrics").content.decode()
    assert 'flowplane_region_watched{region="pretend"} 1.0' in text
    assert 'flowplane_region_watch_age_seconds{region="pretend"} 2' in text
    workqueue.clear_watch("pretend")
    assert "pretend: not watched" in client.get("/readyz").json()["checks"]["regions"]["message"]
    text = client.get("/metrics").content.decode()
    assert 'flowplane_region_watched{region="pretend"} 0.0' in text
    assert "flowplane_region_watch_age_seconds{" not in text
    Region.objects.filter(pk="pretend").update(
        unreachable_since=Now() - timedelta(hours=1), cluster_count=3, max_clusters=4, unreachable_reason="No."
    )
    response = client.get("/readyz")
    assert response.status_code == 200
    assert "pretend: unreachable since 20" in response.json()["checks"]["regions"]["message"]
    text = client.get("/metrics").content.decode()
    assert 'flowplane_region_clusters{region="pretend",state="open"} 3.0' in text
    assert 'flowplane_region_max_clusters{region="pretend"} 4.0' in text
    assert 'flowplane_region_silent_seconds{region="pretend"} 36' in text
    Region.objects.filter(pk="pretend").update(maintenance_since=Now())
    assert "pretend: in maintenance since 20" in client.get("/readyz").json()["checks"]["regions"]["message"]


def test_step_age_is_reported_until_the_step_finishes(client: WebClient, cluster: Cluster) -> None:
    step = OperationStep.objects.filter(operation__cluster=cluster).earliest("position")
    OperationStep.objects.exclude(pk=step.pk).update(started_at=None)
    OperationStep.objects.filter(pk=step.pk).update(started_at=Now() - timedelta(seconds=3600), finished_at=None)
    text = client.get("/metrics").content.decode()
    assert f'flowplane_operation_step_seconds{{step="{step.kind}"}} 36' in text
    OperationStep.objects.filter(pk=step.pk).update(finished_at=Now())
    assert "flowplane_operation_step_seconds{" not in client.get("/metrics").content.decode()


def test_overdue_reconciliation_fails_readiness(client: WebClient, cluster: Cluster) -> None:
    late = Now() - timedelta(seconds=health.MAX_OVERDUE_RECONCILE_SECONDS + 5)
    Cluster.objects.filter(pk=cluster.pk).update(due_at=late)
    response = client.get("/readyz")
    assert response.status_code == 503
    assert not response.json()["checks"]["turns"]["ok"]
    assert "clock" in response.json()["checks"]["turns"]["message"]


def test_overdue_mail_fails_readiness(client: WebClient) -> None:
    mail = OutgoingMail.objects.create(kind=MailKind.ALREADY_REGISTERED, address="a@example.com")
    late = Now() - timedelta(seconds=health.MAX_UNSENT_MAIL_SECONDS + 5)
    OutgoingMail.objects.filter(pk=mail.pk).update(created_at=late, due_at=Now())
    response = client.get("/readyz")
    assert response.status_code == 503
    assert not response.json()["checks"]["mail"]["ok"]


def test_metrics_count_rows(client: WebClient, cluster: Cluster) -> None:
    conditions = [{"type": ConditionType.AVAILABLE.value, "status": ConditionStatus.TRUE.value}]
    Cluster.objects.filter(pk=cluster.pk).update(conditions=conditions, due_at=Now() - timedelta(seconds=30))
    keep_survey()
    client.get("/api/v1/clusters")
    with CaptureQueriesContext(connection) as queries:
        response = client.get("/metrics")
    text = response.content.decode()
    assert response.status_code == 200
    assert 'flowplane_clusters{available="true",lifecycle="running",stalled="false"}' in text
    assert 'flowplane_operations{kind="create",state="pending"}' in text
    assert "flowplane_turns_overdue 1.0" in text
    waited = next(line for line in text.splitlines() if line.startswith("flowplane_turns_overdue_seconds "))
    assert float(waited.split()[1]) >= 29
    assert "flowplane_http_request_seconds_bucket" in text
    assert len([query for query in queries if "provisioning_" in query["sql"] or "tenants_" in query["sql"]]) == 14


def sample(client: WebClient, name: str) -> float | None:
    """Return a metric's value, or None if it has no sample."""
    return samples(client, name)[0]


def samples(client: WebClient, *names: str) -> tuple[float | None, ...]:
    """Return several values from one scrape."""
    values = dict(line.rsplit(" ", 1) for line in client.get("/metrics").content.decode().splitlines())
    return tuple(float(values[name]) if name in values else None for name in names)


def test_backup_metrics_contain_no_ids(client: WebClient, cluster: Cluster) -> None:
    assert sample(client, "flowplane_backup_newest_seconds") is None
    make_backup(cluster, finished_at=Now() - timedelta(hours=2))
    make_backup(cluster, finished_at=Now() - timedelta(hours=1))
    make_backup(cluster, state="failed", error_message="The store is unavailable.")
    assert sample(client, 'flowplane_backups{state="completed"}') == 2
    assert sample(client, 'flowplane_backups{state="failed"}') == 1
    newest = sample(client, "flowplane_backup_newest_seconds")
    assert newest is not None
    assert 3590 < newest < 3700
    text = client.get("/metrics").content.decode()
    assert str(cluster.pk) not in text
    assert str(cluster.organization_id) not in text


OVERDUE, WORST = "flowplane_backups_overdue", "flowplane_backups_overdue_seconds"


def set_schedule(cluster: Cluster, *, every_hours: int, created_hours_ago: int = 0, **overrides: Any) -> None:
    """Set a cluster's backup interval and age."""
    created_at = Now() - timedelta(hours=created_hours_ago)
    Cluster.objects.filter(pk=cluster.pk).update(backup_every_hours=every_hours, created_at=created_at, **overrides)


def test_recent_backup_of_one_cluster_does_not_hide_overdue_clusters(
    client: WebClient, alice: Person, charlie: Person, cluster: Cluster
) -> None:
    busy = cluster
    daily = services.create_cluster(actor=alice.actor, request=cluster_request(name="daily")).cluster
    hourly = services.create_cluster(actor=charlie.actor, request=cluster_request(name="hourly")).cluster
    assert samples(client, OVERDUE, WORST) == (0, 0)
    set_schedule(busy, every_hours=1, created_hours_ago=100)
    set_schedule(daily, every_hours=24, created_hours_ago=100)
    set_schedule(hourly, every_hours=1, created_hours_ago=100)
    make_backup(busy, finished_at=Now() - timedelta(minutes=5))
    make_backup(daily, finished_at=Now() - timedelta(hours=47))
    make_backup(hourly, finished_at=Now() - timedelta(hours=3))
    make_backup(hourly, state="failed", finished_at=Now() - timedelta(minutes=5))
    make_backup(hourly, state="removing", finished_at=Now() - timedelta(minutes=5))
    assert samples(client, OVERDUE, WORST) == (1, pytest.approx(3 * 3600, abs=60))

    Backup.objects.filter(cluster=daily).update(finished_at=Now() - timedelta(hours=49))
    assert samples(client, OVERDUE, WORST) == (2, pytest.approx(49 * 3600, abs=60))


@pytest.mark.parametrize(
    ("fields", "count"),
    [
        ({"every_hours": 0, "created_hours_ago": 100}, 0),  # no schedule
        ({"every_hours": 24, "created_hours_ago": 1}, 0),  # the first backup is not overdue yet
        ({"every_hours": 24, "created_hours_ago": 100}, 1),
        ({"every_hours": 24, "created_hours_ago": 100, "pause_reason": "set_back"}, 1),  # paused: no backups
        ({"every_hours": 24, "created_hours_ago": 100, "lifecycle": "suspended"}, 0),  # its data does not change
        ({"every_hours": 24, "created_hours_ago": 100, "deleted_at": Now()}, 0),
    ],
)
def test_cluster_without_backups_counts_from_its_creation(
    client: WebClient, cluster: Cluster, fields: dict[str, Any], count: int
) -> None:
    set_schedule(cluster, **fields)
    assert samples(client, OVERDUE, WORST) == (count, pytest.approx(count * 100 * 3600, abs=60))


def test_metrics_report_the_age_of_the_installation_backup(client: WebClient) -> None:
    name, now = "flowplane_installation_backup_seconds", datetime.now(UTC)
    assert sample(client, name) == math.inf, "an alert on the age must fire when there is no backup"
    backup.record_backup(make_manifest(created_at=now - timedelta(hours=30)), 1)
    backup.record_backup(make_manifest(created_at=now - timedelta(hours=2)), 1)
    assert sample(client, name) == pytest.approx(2 * 3600, abs=60)
    # Restore an older backup, which does not contain its own audit event.
    restore.after_restore(connection, make_manifest(created_at=now - timedelta(hours=5)))
    assert sample(client, name) == pytest.approx(5 * 3600, abs=60)
    backup.record_backup(make_manifest(created_at=now), 1)
    assert sample(client, name) == pytest.approx(0, abs=60)


def test_metrics_report_what_waits_for_an_operator(client: WebClient, cluster: Cluster) -> None:
    names = (
        'flowplane_clusters_held{hold="set_back"}',
        "flowplane_installation_set_back",
        "flowplane_leftovers_waiting",
        "flowplane_clusters_missing",
    )
    before = samples(client, *names)
    stale_database.mark_stale()
    orphans.record_found(cluster.region, [FoundCluster(uuid4())])
    Cluster.objects.filter(pk=cluster.pk).update(was_healthy=True, created_at=Now() - timedelta(days=1))
    orphans.record_missing(cluster.region, [])
    after = samples(client, *names)
    assert [then is not None and now is not None and now > then for then, now in zip(before, after, strict=True)] == [
        True, True, True, True,
    ]  # fmt: skip


def test_stale_database_is_reported_without_failing_readiness(client: WebClient, cluster: Cluster) -> None:
    stale_database.mark_stale()
    Cluster.objects.update(due_at=None)
    response = client.get("/readyz")
    assert response.status_code == 200
    check = response.json()["checks"]["installation"]
    assert (check["ok"], "database is stale" in check["message"]) == (True, True)


def test_metrics_without_a_token_are_local_only(client: WebClient) -> None:
    assert client.get("/metrics", REMOTE_ADDR="192.0.2.7").status_code == 403


def test_local_proxy_does_not_expose_the_metrics(client, settings):
    settings.TRUSTED_PROXIES = [ip_network("127.0.0.1")]
    assert client.get("/metrics", headers={"X-Forwarded-For": "127.0.0.1"}).status_code == 403


@pytest.mark.parametrize("host", ["10.42.0.17:8000", "[fd00::17]:8000", "web.flowplane.svc"])
def test_only_probes_and_metrics_accept_any_host(client, host):
    paths = ("/healthz", "/readyz", "/metrics", "/accounts/login/", "/api/v1/clusters")
    assert [client.get(path, headers={"Host": host}).status_code for path in paths] == [200, 200, 200, 400, 400]


def test_metrics_are_compressed_and_have_no_needless_series(client):
    client.get("/operator/provisioning/cluster/")
    text = gzip.decompress(client.get("/metrics", headers={"Accept-Encoding": "gzip"}).content).decode()
    assert set(re.findall(r'route="(operator[^"]*)', text)) == {"operator/"}
    assert "_created" not in text


def test_readiness_reports_redis_without_depending_on_it(client, monkeypatch):
    assert client.get("/readyz").json()["checks"]["broker"]["message"] == "Redis is available."
    with Celery(broker="redis+socket:///nonexistent", set_as_current=False, fixups=[]) as unreachable:
        unreachable.conf.broker_transport_options = {"max_retries": 0}
        monkeypatch.setattr(workqueue, "current_app", unreachable)
        response = client.get("/readyz")
    assert response.status_code == 200
    assert "Redis is unavailable" in response.json()["checks"]["broker"]["message"]


def test_metrics_require_the_configured_token(client: WebClient, settings: Settings) -> None:
    settings.METRICS_TOKEN = "m" * 20
    assert client.get("/metrics").status_code == 403
    assert client.get("/metrics", headers={"Authorization": "Bearer wrong"}).status_code == 403
    response = client.get("/metrics", headers={"Authorization": f"Bearer {'m' * 20}"}, REMOTE_ADDR="192.0.2.7")
    assert response.status_code == 200


def test_request_metrics_name_routes_and_never_objects(client: WebClient, cluster: Cluster) -> None:
    client.get(f"/api/v1/clusters/{cluster.pk}")
    text = client.get("/metrics").content.decode()
    assert 'route="api/v1/clusters/<uuid:cluster_id>"' in text
    assert str(cluster.pk) not in text
