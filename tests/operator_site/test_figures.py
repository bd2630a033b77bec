"""The nodes' figures and logs, the regions' capacity, and the pages that show them."""

from __future__ import annotations

from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.db import ProgrammingError, transaction
from django.db.models.functions import Now
from django.urls import reverse

from common.errors import Permanent, Temporary
from provisioning.backends.engine.figures import NodeFigures, read_figures
from provisioning.backends.engine.node import NodeStatus
from provisioning.models import Cluster, ClusterReading, KeptFigures, Region, RegionDay, SelfTest
from provisioning.monitoring import capacity, readings
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.monitoring.survey import keep_survey
from tenants.admin.display import page_of
from tenants.db_time import database_now
from tenants.models import AuditEvent
from tests.conftest import web_role
from tests.operator_site.pages import page
from tests.periodic_jobs import JOBS
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.helpers import create_healthy

pytestmark = pytest.mark.django_db


def report(region, cluster, **figures):
    region.clusters[cluster.pk].nodes[0].figures = NodeFigures(NodeStatus.SERVING, **figures)
    ClusterReading.objects.filter(cluster=cluster).update(read_at=Now() - timedelta(hours=1))
    readings.read_due()
    return ClusterReading.objects.get(cluster=cluster)


def test_the_busiest_cluster_has_used_most_cpu_since_the_reading_before(site, alice, region):
    calm, busy = (create_healthy(alice, cluster_request(name=name)) for name in ("calm", "busy"))
    report(region, calm, cpu_ms=90_000, uptime_ms=100_000)
    report(region, calm, cpu_ms=90_600, uptime_ms=160_000)
    report(region, busy, cpu_ms=1_000, uptime_ms=100_000, position=1)
    reading = report(region, busy, cpu_ms=31_000, uptime_ms=160_000, position=601, memory_bytes=123 << 20)

    assert reading.records_per_minute == 10
    listed = site.get(reverse("admin:busiest")).context["busiest"]
    assert [(row.cluster, used) for row, used, _ in listed] == [(busy, "0.50 cores"), (calm, "0.01 cores")]
    assert ">123 MiB<" in site.get(page_of(busy)).text
    assert report(region, busy, cpu_ms=400, uptime_ms=2_000).cpu_millis == 200, "it has restarted"

    Cluster.objects.update(lifecycle="suspended")
    readings.read_due()
    assert not ClusterReading.objects.exists()


@pytest.mark.parametrize(
    ("status", "version", "message"),
    [
        ({"log_server_version": "2.15.1", "is_log_server_outdated": True}, "2.15.1", "is nats-server 2.15.1, which"),
        ({"log_server_version": "2.15.4", "is_log_server_outdated": False}, "2.15.4", ""),
        ({"log_server_version": "2.15.4 free text", "is_log_server_outdated": False}, "-", ""),
        ({"version": "1.7.0"}, "-", "Its release came with a log server that"),
    ],
)
def test_the_overview_lists_clusters_with_an_outdated_log_server(site, alice, region, status, version, message):
    cluster = create_healthy(alice, cluster_request())
    response = SimpleNamespace(content={"state": "serving", "reason": "", **status})
    client = SimpleNamespace(request=lambda *_, **__: response)
    region.clusters[cluster.pk].nodes[0].figures = read_figures(client)

    readings.read_due()

    assert (f"{message} can lose acknowledged commands" in page(site, "index")) is bool(message)
    assert f'"Log server">{version}<' in site.get(page_of(cluster)).text


def test_changes_that_wait_for_the_audit_trail_make_a_cluster_due(alice, region):
    cluster = create_healthy(alice, cluster_request())
    for count in (0, 1):
        report(region, cluster, unaudited_changes=count)
        assert Cluster.objects.filter(due_at__lte=Now()).count() == count


def test_a_pass_asks_few_nodes_and_a_failing_cluster_blocks_no_other(acorn, region, monkeypatch):
    monkeypatch.setattr(readings, "NODES_PER_PASS", 2)
    make_clusters(acorn, 4)
    Cluster.objects.update(was_healthy=True)
    region.faults["read_figures"] = [Temporary("Not now.")]
    for count in (2, 4):
        readings.read_due()
        assert ClusterReading.objects.count() == count


@pytest.mark.parametrize(("seconds", "count"), [(3600, 15), (0, 1)])
def test_a_pass_grows_with_the_region_while_it_has_time(acorn, region, monkeypatch, seconds, count):
    monkeypatch.setattr(readings, "PASSES_PER_ROTATION", 2)
    monkeypatch.setattr(readings, "PASS_SECONDS", seconds)
    make_clusters(acorn, 30)
    Cluster.objects.update(was_healthy=True)
    readings.read_due()
    assert ClusterReading.objects.count() == count


def test_logs_are_read_on_request_and_discarded_later(site, alice, region):
    cluster = create_healthy(alice, cluster_request(size="resilient"))
    region.faults["read_log"] = [Permanent("No <permission>.")]
    assert (
        "Waiting for the clock"
        in site.post(reverse("admin:provisioning_cluster_logs", args=[cluster.pk]), follow=True).text
    )
    assert AuditEvent.objects.filter(action="operator.cluster.logs_read", organization=alice.organization).exists()

    readings.read_requested()
    readings.read_due()
    text = site.get(page_of(cluster)).text
    assert "could not be read. No &lt;permission&gt;." in text
    assert "node_seen node=2" in text
    assert not JOBS["requested_logs"].is_due()

    ClusterReading.objects.update(logs_read_at=Now() - readings.LOGS_KEPT)
    readings.read_due()
    assert ClusterReading.objects.get().logs == []


def test_a_region_shows_its_capacity_and_when_it_is_full(site, alice, region):
    cluster = create_healthy(alice, cluster_request())
    Region.objects.filter(pk="pretend").update(total_memory_gib=2)
    for days, mib in ((90, 0), (2, 384), (1, 512)):
        RegionDay.objects.create(region_id="pretend", day=database_now().date() - timedelta(days), memory_mib=mib)
    for used_mib in (400, 205):
        report(region, cluster, memory_bytes=used_mib << 20)
        keep_survey()

    assert [day.used_memory_mib for day in RegionDay.objects.filter(region="pretend").order_by("day")] == [0, 0, 400]
    for text in (page(site, "provisioning_region_changelist"), page(site, "provisioning_region_change", "pretend")):
        assert all(part in text for part in ("2.0 GiB", "0.6 GiB", "0.2 GiB", "0.20 cores", "Full in about 11 days"))


@pytest.mark.parametrize("model", [ClusterReading, KeptFigures, RegionDay, SelfTest])
def test_a_customers_request_cannot_read_the_figures(model):
    with web_role(), pytest.raises(ProgrammingError, match="permission denied"), transaction.atomic():
        model.objects.exists()


@pytest.mark.parametrize("is_used", [True, False])
def test_an_unneeded_node_is_ready_for_a_request_to_sleep_while_it_is_billed(is_used):
    status = {"state": "serving", "reason": "", "sleep": "dozing", "is_unneeded": True, "is_used": is_used}
    client = SimpleNamespace(request=lambda *_, **__: SimpleNamespace(content=status))

    assert read_figures(client).is_ready_to_sleep is is_used


def test_a_sleeper_stays_in_every_check_and_uses_nothing(site, alice, region):
    cluster = create_healthy(alice, cluster_request())
    report(region, cluster, is_log_server_outdated=True, memory_bytes=123 << 20)
    Cluster.objects.update(sleeps_when_unused=True, backup_every_hours=0)

    def list_checks():
        checks = {name: it for name, it in OPERATOR_ALERTS.items() if it.model is Cluster}
        return {name for name, it in checks.items() if it.select(Cluster.objects.all()).exists()}

    awake = list_checks()
    Cluster.objects.update(is_asleep=True)
    readings.read_due()

    assert "log_server" in awake
    assert list_checks() == awake
    assert capacity.sum_regions()[cluster.region_id]["used_memory_mib"] == 0
    assert site.get(reverse("admin:busiest")).context["busiest"] == []
    assert "Asleep since this reading" in site.get(page_of(cluster)).text


@pytest.mark.parametrize("is_outdated", [True, False])
@pytest.mark.parametrize("was_read", [True, False])
def test_a_sleeper_is_judged_by_the_newest_reading_of_its_release(alice, region, is_outdated, was_read):
    awake, sleeper = (create_healthy(alice, cluster_request(name=name)) for name in ("awake", "sleeper"))
    if was_read:
        report(region, sleeper, is_log_server_outdated=not is_outdated)
    Cluster.objects.filter(pk=sleeper.pk).update(is_asleep=True)
    ClusterReading.objects.update(read_at=Now() - timedelta(hours=1))

    report(region, awake, is_log_server_outdated=is_outdated)

    listed = OPERATOR_ALERTS["log_server"].select(Cluster.objects.all())
    assert set(listed) == ({awake, sleeper} if is_outdated else set())


def test_a_sleeper_is_listed_as_unknown_until_a_cluster_of_its_release_is_read(site, alice, region):
    awake, sleeper = (create_healthy(alice, cluster_request(name=name)) for name in ("awake", "sleeper"))
    Cluster.objects.filter(pk=sleeper.pk).update(is_asleep=True)
    ClusterReading.objects.all().delete()

    assert list(OPERATOR_ALERTS["log_server"].select(Cluster.objects.all())) == [sleeper]
    assert "Its log server is unknown" in page(site, "index")

    report(region, awake, is_log_server_outdated=False)

    assert not OPERATOR_ALERTS["log_server"].select(Cluster.objects.all())


def test_a_local_region_shows_the_load_of_its_whole_machine(site, region, monkeypatch):
    Region.objects.update(backend="local")
    monkeypatch.setattr("os.getloadavg", lambda: (30.04, 9.0, 1.0))

    assert "Load of the whole machine: 30.0" in page(site, "index")
