"""Teams and operators learn of a node that takes clients while Flowplane cannot reach it."""

from datetime import timedelta

import pytest
from django.db.models import F
from django.db.models.functions import Now

from common.errors import Temporary
from provisioning import reconciler, services
from provisioning.backends.engine.figures import NodeFigures
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.kubernetes.observation import MANAGEMENT_FAILURE
from provisioning.models import Cluster
from provisioning.monitoring import readings
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.reconciler import engine_access
from tenants.models import Audience
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeNode
from tests.provisioning.helpers import create_healthy, latest_operation, reconcile_now, reconcile_until_idle, reloaded


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request())


@pytest.fixture
def silent_nodes(region, monkeypatch):
    monkeypatch.setattr(region, "reach_node", lambda *_: FakeNode())


def report_of(cluster):
    """Reconcile the cluster if it is due. Return its unusual conditions and its alerts."""
    reconciler.reconcile_once(cluster.pk)
    false = {condition["type"] for condition in reloaded(cluster).conditions if condition["status"] == "False"}
    rows = Cluster.objects.filter(pk=cluster.pk)
    raised = {name for name in ("unhealthy", "management", "revocation") if OPERATOR_ALERTS[name].select(rows)}
    return (false - {"Stalled", "Deleting"}) | raised


def revoke(cluster):
    Audience.objects.filter(pk=cluster.audience_id).update(revocation_number=1, delivery_due_at=Now())
    engine_access.deliver_due()


def let_pass(**duration):
    Cluster.objects.update(revocation_undelivered_since=F("revocation_undelivered_since") - timedelta(**duration))
    Audience.objects.update(delivery_due_at=F("delivery_due_at") - timedelta(**duration))
    engine_access.deliver_due()


def test_an_unreachable_port_is_noticed_and_shown(alice, region, cluster, client):
    region.management_failure = MANAGEMENT_FAILURE
    region.clusters[cluster.pk].nodes[0].figures = NodeFigures(NodeStatus.NO_RESPONSE)
    readings.read_due()
    assert report_of(cluster) == {"Manageable", "management"}

    services.back_up_cluster(actor=alice.actor, cluster_id=cluster.pk)
    region.faults["back_up"] = [Temporary("The engine is not responding or is not ready.")]
    reconcile_now(cluster)
    assert "management port" in latest_operation(cluster, alice).waits_for

    reconcile_until_idle(cluster)
    client.force_login(alice.user)
    page = client.get(f"/clusters/{cluster.pk}", follow=True).text
    assert "cannot reach its management port" in page
    assert "managementFrom" not in page


def test_a_revocation_is_reported_and_sent_until_it_arrives(cluster, silent_nodes, monkeypatch):
    revoke(cluster)
    assert report_of(cluster) == set()
    for minutes in (1, 120, 1):
        let_pass(minutes=minutes)
        assert report_of(cluster) == {"RevocationsDelivered", "revocation"}

    monkeypatch.setattr(engine_access, "send_revocations", lambda *_: None)
    let_pass(minutes=1)
    assert report_of(cluster) == set()


def test_a_revocation_during_a_suspension_is_due_after_it(alice, cluster, silent_nodes):
    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)
    revoke(cluster)
    let_pass(hours=2)
    assert report_of(cluster) == {"Available"}

    services.resume_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)
    assert report_of(cluster) == set()
    let_pass(minutes=1)
    assert report_of(cluster) == {"RevocationsDelivered", "revocation"}
