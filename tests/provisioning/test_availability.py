"""A cluster counts as down if clients cannot use it, whatever operation is open. One that serves does not."""

from datetime import timedelta

import pytest
from django.db.models import F
from django.db.models.functions import Now

from common.errors import Temporary
from provisioning import selectors, services
from provisioning.backends.engine.node import NodeStatus
from provisioning.models import Cluster, Operation
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.services.cluster.clusters import restart_cluster
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import create_healthy, reconcile_now, reconcile_until_idle, reloaded


@pytest.fixture
def create(alice, region):
    put_on_plan(alice, "team")
    return lambda size="small": create_healthy(alice, cluster_request(size=size))


def report_of(cluster):
    """Return the phase, and the concerns that an operator is alerted to."""
    rows = Cluster.objects.filter(pk=cluster.pk)
    raised = [name for name in ("unhealthy", "degraded", "failing") if OPERATOR_ALERTS[name].select(rows)]
    return selectors.phase_of(selectors.with_operation(rows).get()), raised


def let_pass(**duration):
    Cluster.objects.update(unavailable_since=F("unavailable_since") - timedelta(**duration))
    Operation.objects.update(created_at=F("created_at") - timedelta(**duration))


def test_an_attempt_at_a_cure_does_not_end_the_alert(alice, region, create):
    cluster = create()
    region.clusters[cluster.pk].blocked = {0: NodeStatus.DISK_FULL}
    reconcile_now(cluster)

    services.resize_cluster(actor=alice.actor, cluster_id=cluster.pk, size="medium")

    for _ in range(4):
        assert report_of(cluster) == ("unhealthy", ["unhealthy"])
        reconcile_now(cluster)
    region.clusters[cluster.pk].blocked = {}
    reconcile_until_idle(cluster)
    assert report_of(cluster) == ("healthy", [])


def test_a_planned_pause_becomes_an_outage_even_if_another_operation_follows(alice, region, create):
    cluster = create()
    region.slow = True
    restart_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_now(cluster, 2)
    assert report_of(cluster) == ("updating", [])

    let_pass(minutes=1)
    restart_cluster(actor=alice.actor, cluster_id=cluster.pk)

    assert report_of(cluster) == ("unhealthy", ["unhealthy"])
    reconcile_now(cluster)
    assert reloaded(cluster).is_announced_unhealthy


def test_the_time_of_a_suspension_does_not_count(alice, region, create):
    cluster = create()
    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)
    let_pass(days=1)
    assert report_of(cluster) == ("suspended", [])

    region.slow = True
    services.resume_cluster(actor=alice.actor, cluster_id=cluster.pk)
    for _ in range(2):
        assert report_of(cluster) == ("resuming", [])
        reconcile_now(cluster)
    let_pass(minutes=1)
    assert report_of(cluster) == ("unhealthy", ["unhealthy"])


def test_a_waiting_backup_hides_neither_failures_nor_an_unhealthy_node(alice, region, create):
    cluster = create("resilient")
    services.back_up_cluster(actor=alice.actor, cluster_id=cluster.pk)
    region.faults["back_up"] = [Temporary("Not ready.")] * 3
    reconcile_now(cluster, 3)
    assert report_of(cluster) == ("updating", ["failing"])

    region.clusters[cluster.pk].blocked = {2: NodeStatus.DISK_FULL}
    reconcile_now(cluster)
    assert report_of(cluster) == ("degraded", ["degraded"])


def test_a_rolling_restart_that_does_not_end_lacks_a_node(alice, region, create):
    cluster = create("resilient")
    region.slow = True
    restart_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_now(cluster, 2)
    assert report_of(cluster) == ("updating", [])
    Cluster.objects.update(observed_at=Now() - timedelta(minutes=1))
    reconcile_now(cluster)
    assert report_of(cluster) == ("degraded", ["degraded"])


@pytest.mark.parametrize("sign", [("has_leaders", False), ("client_failure", "Refused.")])
def test_a_failover_is_an_outage_only_if_it_lasts(region, create, sign):
    cluster = create("resilient")
    region.kill(cluster.pk, 1)
    region.faults["start"] = [Temporary("No machine.", retry_after_seconds=300)] * 2
    setattr(region, *sign)

    reconcile_now(cluster)
    assert report_of(cluster) == ("degraded", ["degraded"])
    assert Cluster.objects.filter(pk=cluster.pk, due_at__lt=Now() + timedelta(seconds=10), is_announced_unhealthy=False)

    let_pass(seconds=10)
    reconcile_now(cluster)
    assert report_of(cluster) == ("unhealthy", ["unhealthy"])


def test_a_cluster_whose_nodes_all_reject_new_work_is_unhealthy(alice, region, create):
    cluster = create("resilient")
    region.fill_memory(cluster.pk)
    reconcile_now(cluster)

    assert report_of(cluster) == ("unhealthy", ["unhealthy"])
    shown = selectors.cluster(alice.actor, cluster.pk)
    assert ("NewWorkRejected", NodeStatus.MEMORY_LOW.message) in [(it.reason, it.message) for it in shown.conditions]
    # The console still shows its problems, and the API still accepts the changes of a healthy engine.
    assert (shown.is_available, shown.is_answering, shown.situation.health.serves) == (False, True, True)

    region.clusters[cluster.pk].blocked = {}
    reconcile_now(cluster)
    assert report_of(cluster) == ("healthy", [])


def test_the_loss_of_a_majority_is_reported_at_once(region, create):
    cluster = create("resilient")
    region.kill(cluster.pk, 1)
    region.kill(cluster.pk, 2)
    reconcile_now(cluster)
    assert report_of(cluster) == ("unhealthy", ["unhealthy"])
