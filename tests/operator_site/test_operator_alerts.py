"""Whatever calls for an operator has a tile, a filter, a metric and an alert rule."""

from __future__ import annotations

import ast
import json
import re
from datetime import timedelta

import pytest
import yaml
from django.db.models.functions import Now
from django.utils.html import escape
from prometheus_client.parser import text_string_to_metric_families

from billing.models import NumberSeries, Payer, Plan
from common.errors import Permanent
from embedded.setup import CHECKOUT
from provisioning import executor, workqueue
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.engine.tls import CERTIFICATE_DRIFT
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.enums import BackupState, OrphanState, PauseReason
from provisioning.models import (
    Announcement,
    Cluster,
    ClusterKeys,
    ClusterReading,
    Installation,
    KeptFigures,
    Region,
    Release,
    SanctionCase,
)
from provisioning.monitoring import kept, survey
from provisioning.monitoring.operator_alerts import FAILURES_IN_A_ROW, OPERATOR_ALERTS, RESTARTS_PER_HOUR
from tenants.admin.display import list_of
from tenants.models import MailKind, OutgoingMail
from tenants.services import sign_in_outages
from tests.billing.invoice_rows import make_draft
from tests.factories import make_closure
from tests.operator_site.pages import make_orphan, page
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.helpers import create_healthy, reconcile_now
from tests.provisioning.rows import make_backup, make_fleet_upgrade

pytestmark = pytest.mark.django_db

FILES = CHECKOUT / "charts/flowplane/files"
RULES = yaml.safe_load((FILES / "alerts.yaml").read_text())["groups"][0]["rules"]
EARLIER = Now() - timedelta(hours=3)

CALLS_FOR_OPERATOR = re.compile(r"\b(an operator (must|has to)|(until|when) an operator)\b", re.IGNORECASE)
# The modules with such messages, and the alerts under which an operator finds them.
MESSAGES = {
    "billing/pricing/holds.py": {"drafts"},
    "billing/services/invoicing/numbers.py": {"numbers"},
    "provisioning/backends/engine/endpoint.py": {"unhealthy"},
    "provisioning/backends/engine/node.py": {"unhealthy", "degraded", "backup_failed"},
    "provisioning/backends/engine/stores/store.py": {"cleanup", "removing"},
    "provisioning/backends/engine/tls.py": {"authority"},
    # Any other error of a backend is recorded in the cluster's conditions and in its operation.
    "provisioning/backends/": {"stalled", "failing", "operations"},
    "provisioning/conditions.py": {"archive", "revocation"},
    "provisioning/domain/data_loss.py": {"data_loss"},
    "provisioning/errors.py": {"held", "stalled"},
    "provisioning/monitoring/": {"held"},
    "provisioning/policy/": {"held", "stalled"},
    "provisioning/reconciler/deadlines.py": {"deadline"},
    "provisioning/reconciler/results.py": {"stalled"},
    "provisioning/services/access.py": {"authority"},
    "provisioning/services/stores/locked_backups.py": {"cluster_key"},
    # These answer one request to a view, of which nothing is stored.
    "provisioning/workflows/calls.py": set(),
}


def update(row, **fields):
    type(row).objects.filter(pk=row.pk).update(**fields)
    return row


def break_engines(person, region):
    """Return clusters in which the reconciler has found one fault each, by alert."""
    options = {"degraded": {"size": "resilient"}}
    rows = {
        name: create_healthy(person, cluster_request(name=name, **options.get(name, {})))
        for name in ("unhealthy", "degraded", "restarting", "certificate", "failing", "archive")
    }
    for name in ("unhealthy", "degraded"):
        region.clusters[rows[name].pk].blocked = {0: NodeStatus.LOG_UNAVAILABLE}
        reconcile_now(rows[name])
    for _ in range(RESTARTS_PER_HOUR):
        assert not OPERATOR_ALERTS["restarting"].select(Cluster.objects.all())
        region.kill(rows["restarting"].pk)
        reconcile_now(rows["restarting"], 2)
    for name, drift, times in (("certificate", CERTIFICATE_DRIFT, 1), ("failing", "a Service", FAILURES_IN_A_ROW)):
        region.clusters[rows[name].pk].drift, region.faults["repair"] = drift, [Permanent("No.")] * times
        reconcile_now(rows[name], times)
    region.archive_failure = "The store is away."
    reconcile_now(update(rows["archive"], archive_days=7), 4)
    return rows


def break_rows(person):
    """Return a row for each other alert."""
    draining = Region.objects.create(slug="old", backend="pretend", drain_deadline=EARLIER)
    fields = {
        "cleanup": {"cleanup_error": "Refused.", "lifecycle": "deleted", "deleted_at": Now()},
        "stalled": {"conditions": [{"type": "Stalled", "status": "True", "reason": "DataMissing"}]},
        "management": {"conditions": [{"type": "Manageable", "status": "False", "reason": "PortUnreachable"}]},
        "revocation": {"revocation_undelivered_since": EARLIER},
        "history": {"conditions": [{"type": "HistoryKept", "status": "False", "reason": "HistoryLost"}]},
        "data_loss": {"data_loss": DataLoss((0, 1), (2,)).to_json()},
        "small_disk": {"conditions": [{"type": "DisksSized", "status": "False", "reason": "DiskTooSmall"}]},
        "refusing": {"conditions": [{"type": "ClientsAdmitted", "status": "False", "reason": "ConnectionLimit"}]},
        "overdue": {"due_at": EARLIER},
        "held": {"pause_reason": PauseReason.STALE_DATABASE},
        "backup": {"backup_every_hours": 1, "created_at": EARLIER},
        "lost": {"is_lost": True},
        "undrained": {"region": draining},
        "behind": {"channel": "next"},
        "settings": {"conditions": [{"type": "Applied", "status": "True", "reason": "RegionSettingsChanged"}]},
        "settings_held": {"lacking_zone": "north-b"},
        "unsupported": {"release": Release.objects.create(version="1.99.0", supported_until="2020-01-01")},
        "former": {"release": Release.objects.create(version="8.5.8")},
    }
    other, *clusters = make_clusters(person.organization, len(fields) + 1)
    rows = {name: update(row, **fields[name]) for name, row in zip(fields, clusters, strict=True)}
    update(rows["revocation"].audience, delivery_due_at=Now())
    rows["operations"] = rows["upgrade_failed"] = other.operations.create(
        organization=person.organization, kind="upgrade", state="failed", spec_generation=1, finished_at=Now()
    )
    rows["deadline"] = rows["small_disk"].operations.create(
        organization=person.organization, kind="restart", state="running", spec_generation=1, deadline_at=EARLIER
    )
    other.folders.create(location=executor.shared_store().location, role="second_site", since=EARLIER, error="No.")
    rows["second_site"] = rows["store"] = other
    rows["move_failed"] = move = rows["lost"].operations.create(
        organization=person.organization,
        kind="move",
        state="failed",
        spec_generation=0,
        finished_at=Now(),
        changes={"region": ["pretend", "old"]},
    )
    remains = {"target": draining, "old_region": draining, "has_old_engine": True, "error_message": "No."}
    other.moves.create(organization=person.organization, operation=move, number=1, is_recovery=False, **remains)
    rows["move_remains"] = other
    ClusterReading.objects.create(cluster=other, nodes=[{"status": "serving", "is_log_server_outdated": True}])
    rows["log_server"] = other
    rows["fleet_upgrade"] = make_fleet_upgrade(other, "stopped")
    rows["backup_failed"] = update(make_backup(other), state=BackupState.FAILED)
    rows["backup_damaged"] = make_backup(other, damage="incomplete")
    rows["restore_test"] = make_backup(other, error_message="The last restore test failed.")
    states = {"missing": OrphanState.MISSING, "removing": OrphanState.REMOVING, "orphans": OrphanState.FOUND}
    rows |= {name: update(make_orphan(person), state=state) for name, state in states.items()}
    region = update(other.region, unreachable_since=Now(), total_memory_gib=1, settings_changed_at=EARLIER)
    rows |= dict.fromkeys(("unreachable", "unwatched", "full", "edge_down", "edge_crowded", "waker"), region)
    kept.keep("edges", {"down": [region.pk], "crowded": [region.pk], "lacks_waker": [region.pk]})
    installation = update(Installation.objects.get_or_create(pk=1)[0], stale_since=Now())
    rows |= dict.fromkeys(("stale", "own_backup", "authority", "database_key"), installation)
    kept.keep("lacks_key", figures=True)
    rows["cluster_key"] = ClusterKeys.objects.create(cluster=other, fingerprints=["removed"]).cluster
    rows["maintenance"] = update(draining, maintenance_since=Now() - timedelta(hours=13))
    rows["unverified"] = update(region, unverified_releases=["1.99.0"])
    rows["mail"] = OutgoingMail.objects.create(kind=MailKind.ALREADY_REGISTERED, created_at=EARLIER, due_at=Now())
    sign_in_outages.record_failure()
    rows["broker"] = rows["sign_in"] = rows["authority"]
    rows["closures"] = make_closure(expected_at=Now() - timedelta(days=2))
    rows["cases"] = SanctionCase.objects.create(
        organization=person.organization, waiting_since=Now() - timedelta(days=3)
    )
    rows["notice"] = Announcement.objects.create(text="Unreachable", is_draft=True, is_automatic=True)
    rows["payments"] = Payer.objects.create(organization=person.organization, customer_id="c", last_error="No.")
    rows["drafts"] = update(make_draft(person.organization), hold_reasons=["exchange_rate"])
    rows["numbers"] = NumberSeries.objects.update_or_create(kind="invoice", defaults={"is_held": True})[0]
    rows["invoice_files"] = rows["drafts"]
    update(rows["mail"], subject_id=str(rows["drafts"].pk), lacks_file=True)
    rows["misplaced"] = rows["undrained"]
    update(region, confined_organizations=[person.organization.pk])
    return rows


def scrape(client):
    families = text_string_to_metric_families(client.get("/metrics").text)
    return [sample for family in families for sample in family.samples]


@pytest.mark.product
def test_each_alert_has_a_tile_a_filter_and_a_metric(site, alice, region, settings, tmp_path, monkeypatch):
    monkeypatch.setattr(workqueue, "is_watched", lambda slug: slug == "old")
    monkeypatch.setattr(workqueue, "find_broker_problem", lambda: "Redis is unavailable")
    Plan.objects.update(max_clusters=20)
    Region.objects.exclude(pk="pretend").delete()
    rows = break_engines(alice, region) | break_rows(alice)
    settings.CA_CERT_FILE = tmp_path / "lost.pem"
    survey.keep_survey()

    tiles = {
        name: (url, count)
        for url, name, count in re.findall(r'"([^"]+concern=(\w+))"><strong>(\d+)', page(site, "index"))
    }
    samples = scrape(site)
    gauges = {(it.labels["concern"], it.labels["region"]): it.value for it in samples if "concern" in it.labels}
    assert rows.keys() == OPERATOR_ALERTS.keys(), "give each alert a row here"
    for name, row in rows.items():
        url, count = tiles[name]
        slug = "old" if name in ("undrained", "misplaced", "maintenance") else "pretend"
        assert (count, gauges[name, slug if OPERATOR_ALERTS[name].region_path else ""]) == ("1", 1), name
        listed = site.get(url)
        assert list(listed.context["cl"].result_list) == [row], name
        if explain := OPERATOR_ALERTS[name].explain:
            assert escape(explain(listed.context["cl"].result_list[0])) in listed.text, name
    panels = json.loads((FILES / "dashboard.json").read_text())["panels"]
    queries = " ".join(target["expr"] for panel in panels for target in panel["targets"])
    assert set(re.findall(r"flowplane_\w+", queries)) <= {sample.name for sample in samples}


@pytest.mark.parametrize(
    ("tried", "is_asleep", "reason"),
    [
        ("old", False, "No cluster has served with the new settings yet."),
        ("new", False, "have passed their trial, and apply from its next restart."),
        ("new", True, "have passed their trial, and arrive without a wake."),
    ],
)
def test_a_tiles_list_says_what_each_cluster_waits_for(site, acorn, region, tried, is_asleep, reason):
    (cluster,) = make_clusters(acorn, 1)
    outdated = [{"type": "Applied", "status": "True", "reason": "RegionSettingsChanged"}]
    update(cluster, conditions=outdated, is_asleep=is_asleep)
    Region.objects.update(settings_digest="new", settings_checked_for_zones="new", tried_settings=tried)

    listed = site.get(list_of(Cluster, concern="settings"))

    assert reason in listed.text


def test_the_installations_page_names_what_needs_a_missing_key(site, acorn, region):
    (cluster,) = make_clusters(acorn, 1)
    use = {"holder": "backup", "number": 7, "key_id": "0" * 16, "fingerprint": "0123abcd"}
    ClusterKeys.objects.create(cluster=cluster, uses=[use], fingerprints=["0123abcd"])
    Installation.objects.get_or_create(pk=1)

    shown = page(site, "provisioning_installation_change", 1)

    assert "<td>0123abcd</td><td>Missing</td>" in shown
    assert f"Cluster {cluster.pk}: backup 7." in shown


def test_each_alert_has_a_rule_and_each_rule_an_alert():
    rules = [rule for rule in RULES if not rule["expr"].startswith("absent(")]
    assert {rule["annotations"]["concern"] for rule in rules} == {*OPERATOR_ALERTS, "periodic_jobs"}
    for rule in rules:
        assert set(re.findall(r'concern="(\w+)"', rule["expr"])) <= {rule["annotations"]["concern"]}


def test_each_message_that_calls_for_an_operator_has_an_alert():
    assert set().union(*MESSAGES.values()) <= OPERATOR_ALERTS.keys()
    unknown = []
    for path in (*CHECKOUT.glob("provisioning/**/*.py"), *CHECKOUT.glob("billing/**/*.py")):
        name, source = str(path.relative_to(CHECKOUT)), path.read_text()
        if "operator" in source and not name.startswith(tuple(MESSAGES)):
            nodes = list(ast.walk(ast.parse(source)))
            docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
            texts = (str(node.value) for node in nodes if isinstance(node, ast.Constant) and node not in docstrings)
            unknown += [f"{name}: {text}" for text in texts if CALLS_FOR_OPERATOR.search(text)]
    assert unknown == []


@pytest.mark.parametrize("age", [survey.MAX_AGE, -survey.MAX_AGE], ids=["clock process down", "time gone back"])
def test_an_outdated_survey_is_not_used(acorn, region, age):
    make_clusters(acorn, 2)
    survey.keep_survey()
    Cluster.objects.update(was_healthy=True)
    assert survey.load_survey().count("unhealthy") == 0

    KeptFigures.objects.update(computed_at=Now() - age)
    assert survey.load_survey().count("unhealthy") == 2


def test_a_filter_lists_more_rows_than_the_survey_names(acorn, region, monkeypatch):
    monkeypatch.setattr(survey, "MAX_KEYS", 1)
    make_clusters(acorn, 2)
    Cluster.objects.update(was_healthy=True)
    survey.keep_survey()
    assert survey.select_alerting("unhealthy", Cluster.objects.all()).count() == 2
