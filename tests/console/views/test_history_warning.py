"""What a node says about lost history reaches the cluster's conditions, its page and the operators."""

import time
from datetime import timedelta

import pytest
from django.utils import timezone

from provisioning import executor
from provisioning.backends.engine.losses import read_history
from provisioning.models import Cluster
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from tests.console.conftest import REGION
from tests.console.pages import page, text_of
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import create_healthy, reconcile_repeatedly, reloaded


@pytest.fixture
def fake(monkeypatch):
    region = FakeRegion()
    monkeypatch.setitem(executor.BACKENDS, "pretend", lambda _slug: region)
    executor.backend_of.cache_clear()
    yield region
    executor.backend_of.cache_clear()


def loss(cause, kind="instances", count=1200):
    return {"kind": kind, "cause": cause, "count": count, "last_at": int(1000 * time.time())}


def observe(fake, cluster, **status):
    """Return the condition's message, and whether operators are alerted."""
    fake.history = read_history(status)
    reconcile_repeatedly(cluster, 1)
    messages = [it["message"] for it in reloaded(cluster).conditions if it["type"] == "HistoryKept"]
    return "".join(messages), OPERATOR_ALERTS["history"].select(Cluster.objects.all()).exists()


@pytest.mark.parametrize(
    ("cause", "is_alerted"), [("disk_shortage", True), ("size_limit", False), ("document_quota", False)]
)
def test_a_loss_is_shown_for_as_long_as_the_engine_reports_it(browser, alice, fake, cause, is_alerted):
    cluster = create_healthy(alice, cluster_request(region=REGION))

    reported = observe(fake, cluster, history_losses=[loss(cause)])

    assert ("1,200 instances" in reported[0], reported[1]) == (True, is_alerted)
    assert text_of(browser(alice), page("cluster", cluster.pk)).count("1,200 instances") == 1
    assert observe(fake, cluster, view="starting", history_losses=None) == reported
    assert observe(fake, cluster, history_losses=[]) == ("", False)


def test_what_an_earlier_release_has_dropped_is_remembered_for_a_week(alice, fake):
    cluster = create_healthy(alice, cluster_request(region=REGION))
    message, _ = observe(fake, cluster, view="no_space")
    assert "has deleted the history" in message

    for days, expected in ((0, (message, True)), (2, (message, False)), (8, ("", False))):
        since = {"last_transition_at": (timezone.now() - timedelta(days=days)).isoformat()}
        Cluster.objects.filter(pk=cluster.pk).update(conditions=[it | since for it in reloaded(cluster).conditions])
        assert observe(fake, cluster, view="current") == expected


def test_no_text_of_a_node_is_passed_on():
    _, message = read_history({"history_losses": [loss("canary", "canary"), loss("damage", count="canary"), "canary"]})
    assert ("1,200 other items" in message, "canary" in message) == (True, False)


@pytest.mark.parametrize("reported", [("lost_data", "log_ends", 3), ("log_truncated", "records", 6 * 10**10)])
def test_continuing_without_lost_data_is_named_as_the_cause_without_a_number(reported):
    _, message = read_history({"history_losses": [loss(*reported)]})

    assert "retention: an unknown number of changes. The cluster has continued without data" in message
