"""The operator site's overview page, and the lists and actions that it links to."""

from __future__ import annotations

import re
from datetime import timedelta

import pytest
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from embedded.setup import CHECKOUT
from provisioning import selectors, services
from provisioning.backends.engine.node import NodeStatus
from provisioning.domain.enums import PauseReason
from provisioning.models import Cluster, Region, Release
from provisioning.monitoring.survey import keep_survey
from provisioning.services.observed_state import MAX_EXITS
from tenants.admin.display import page_of
from tenants.models import AuditEvent
from tests.engine_releases import LATER_RELEASE
from tests.factories import make_organization
from tests.operator_site.pages import page
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.helpers import create_healthy, reconcile_now, reconcile_until_idle, reloaded

pytestmark = [pytest.mark.product, pytest.mark.django_db]


def sections(site):
    """Return the tiles that count any cluster or operation."""
    found = site.get("/operator/").context["sections"]
    return {it.title: it for it in found if it.count and re.search("/(cluster|operation)/", it.url)}


def test_idle_fleet_needs_no_attention(site, alice, region):
    suspended, deleted = (
        create_healthy(alice, cluster_request(name="a")),
        create_healthy(alice, cluster_request(name="b")),
    )
    services.suspend_cluster(actor=alice.actor, cluster_id=suspended.pk)
    services.request_deletion(actor=alice.actor, cluster_id=deleted.pk, purge=False)
    reconcile_until_idle(suspended)
    reconcile_now(deleted, 4)
    create_healthy(alice, cluster_request())

    assert not sections(site)
    assert not site.get("/operator/provisioning/operation/?unfinished=yes&_facets=1").context["cl"].result_count
    for text in (page(site, "index"), page(site, "tenants_organization_changelist")):
        assert ">0.6 GiB<" in text
        assert ">3.0 GiB<" in text
    assert ">Deletion scheduled<" in page(site, "provisioning_cluster_changelist")


def test_each_alert_counts_its_clusters_and_links_to_them(site, acorn, region):
    alerts = {
        "Unhealthy": {"was_healthy": True},
        "Paused": {"pause_reason": PauseReason.STALE_DATABASE},
        "Backup overdue": {"backup_every_hours": 1, "created_at": Now() - timedelta(hours=3)},
        "Behind their channel": {"channel": "next"},
        "On a former engine": {"release": Release.objects.create(version="8.5.8")},
    }
    *rows, ahead = make_clusters(acorn, 6)
    Cluster.objects.filter(pk=ahead.pk).update(release=LATER_RELEASE)
    for row, fields in zip(rows, alerts.values(), strict=True):
        Cluster.objects.filter(pk=row.pk).update(**fields)
    Region.objects.filter(pk="pretend").update(max_clusters=6, maintenance_since=Now(), unreachable_since=Now())

    found = sections(site)

    assert {title: section.count for title, section in found.items()} == dict.fromkeys(alerts, 1)
    for row, title in zip(rows, alerts, strict=True):
        listed = site.get(found[title].url)
        assert list(listed.context["cl"].result_list) == [row]
        assert "Region in maintenance" in listed.text
    assert "Backup overdue (1)" in site.get("/operator/provisioning/cluster/?_facets=1").text
    assert {"Maintenance", "Unreachable", "Full", "6 of 6"} <= set(re.findall(r">([^<]+)<", page(site, "index")))


@pytest.mark.parametrize(
    ("blocked", "title", "heading"),
    [
        ({1: NodeStatus.LOG_LOST_RECORDS}, "Unhealthy", "The log has lost records"),
        (dict.fromkeys(range(3), NodeStatus.LOG_UNAVAILABLE), "Unhealthy", "The log is unavailable"),
        ({1: NodeStatus.LOG_UNAVAILABLE}, "Serving with an unhealthy node", "The log is unavailable"),
    ],
)
def test_a_fault_of_the_log_is_shown_with_its_section_of_the_runbook(site, alice, region, blocked, title, heading):
    cluster = create_healthy(alice, cluster_request(size="resilient"))
    region.clusters[cluster.pk].blocked = blocked
    reconcile_now(cluster)

    assert list(sections(site)) == [title]
    for text in (page(site, "index"), site.get(page_of(cluster)).text):
        assert f"runbook: “{heading}”" in text
    assert f"[{heading}](runbook/" in (CHECKOUT / "docs/runbook.md").read_text()
    assert any(f"\n## {heading}\n" in part.read_text() for part in (CHECKOUT / "docs/runbook").glob("*.md"))


def test_operation_verdict_matches_the_console_and_uses_the_organizations_history(site, alice, cluster):
    operation, started = cluster.operations.get(), Now() - timedelta(hours=5)
    cluster.operations.update(created_at=started)
    operation.steps.filter(kind="await_healthy").update(state="running", started_at=started, waits_for="A volume.")
    for text in (page(site, "index"), page(site, "provisioning_operation_changelist")):
        assert all(part in text for part in (">Stuck<", "5\N{NO-BREAK SPACE}hours", "A volume."))

    usual = {"kind": "await_healthy", "state": "done", "started_at": Now() - timedelta(hours=2), "finished_at": Now()}
    for position in range(10, 15):
        operation.steps.create(organization=alice.organization, position=position, **usual)
    assert selectors.operation(alice.actor, operation.pk).verdict == "slow"
    assert ">Slower than usual<" in page(site, "index")


def test_query_count_does_not_grow_with_clusters(site, region):
    def grow(organizations):
        for _ in range(organizations):
            first, *_ = make_clusters(make_organization(), 3)
            first.operations.create(organization=first.organization, kind="resize", spec_generation=1, error_code="x")
        Cluster.objects.update(was_healthy=True, pause_reason=PauseReason.STALE_DATABASE, channel="next")
        keep_survey()
        with CaptureQueriesContext(connection) as queries:
            for name in ("index", "upgrades", "busiest"):
                page(site, name)
            for name in ("provisioning_operation", "provisioning_cluster", "tenants_organization"):
                page(site, f"{name}_changelist")
        return len(queries)

    grow(0)  # a session's first request writes its row
    assert grow(1) == grow(12)


def test_operator_retries_and_cancels_on_behalf_of_the_owner(site, operator, cluster):
    operation = cluster.operations.get()
    retry, cancel = (
        reverse(f"admin:provisioning_operation_{name}", args=[operation.pk]) for name in ("retry", "cancel")
    )
    assert "nothing to retry" in site.post(retry).text
    cluster.operations.update(state="failed")
    assert "Waiting for operator" in page(site, "index")
    assert retry in site.get(page_of(operation)).text

    site.post(retry)
    assert cluster.operations.get().state == "running"
    event = AuditEvent.objects.get(action="operation.retry_requested", organization=cluster.organization)
    assert event.actor_label == operator.email

    assert "permanently deleted" in site.get(cancel).text
    assert reloaded(cluster).lifecycle == "running"
    site.post(cancel)
    assert cluster.operations.get(kind="delete").actor_kind == "operator"


def test_cluster_page_links_to_owner_and_related_rows(site, alice, cluster):
    create_healthy(alice, cluster_request(name="other"))
    text = site.get(page_of(cluster)).text
    assert alice.user.email in text
    lists = re.findall(rf'href="([^"]+={cluster.pk})"', text)
    assert [site.get(url).context["cl"].result_count for url in lists] == [1, 1, 1, 1]


def test_preview_shows_last_recorded_action_without_kubernetes_permissions(site, alice, region, settings, tmp_path):
    cluster = create_healthy(alice, cluster_request())
    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    Cluster.objects.update(pause_reason=PauseReason.STALE_DATABASE)
    reconcile_now(cluster)
    settings.KUBECONFIG_DIR = tmp_path
    Region.objects.filter(pk="pretend").update(backend="kubernetes")

    text = page(site, "provisioning_cluster_preview", cluster.pk)
    assert "no permissions in Kubernetes" in text
    assert "<strong>Stop the engine, keeping its data</strong>" in text

    services.resume_cluster(actor=alice.actor, cluster_id=cluster.pk)
    assert "no worker has observed" in page(site, "provisioning_cluster_preview", cluster.pk)
    reconcile_now(cluster)
    assert "could not observe the cluster either" in page(site, "provisioning_cluster_preview", cluster.pk)


def test_a_clusters_page_lists_each_of_its_latest_exits_once(site, region, cluster):
    reconcile_until_idle(cluster)
    for kills, listed in ((2, 2), (MAX_EXITS, MAX_EXITS)):
        for _ in range(kills):
            region.kill(cluster.pk)
            reconcile_now(cluster, 2)
        assert page(site, "provisioning_cluster_change", cluster.pk).count("It was killed.") == listed
