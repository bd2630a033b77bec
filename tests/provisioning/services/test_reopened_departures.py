"""Data from before a settlement has a former member's tasks again, so the departure must be settled again."""

from dataclasses import replace
from uuid import uuid4

import pytest
from django.db.models.functions import Now

from billing.models import Plan
from provisioning import services
from tenants.models import Departure
from tenants.services.departures import departures_of
from tests.console.pages import text_of
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_now, reconcile_until_idle


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request())


@pytest.fixture
def backup(alice, cluster):
    """A backup between the settlements of two departures."""
    add_settled_departure(alice, "earlier@example.com")
    row = create_backup(alice, cluster)
    add_settled_departure(alice, "later@example.com")
    return row


def add_settled_departure(owner, email):
    Departure.objects.create(pk=uuid4(), organization=owner.organization, email=email, settled_at=Now())


def list_open(owner):
    return [it.email for it in departures_of(owner.actor)]


def test_a_restore_reopens_what_was_settled_after_its_backup(alice, cluster, backup, browser):
    services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=backup.pk)
    reconcile_until_idle(cluster)

    assert list_open(alice) == ["later@example.com"]
    assert "given tasks back to later@example.com" in text_of(browser(alice), "/notifications")


def test_a_copy_reopens_it_too(alice, backup):
    Plan.objects.update(max_clusters=2)

    create_healthy(alice, replace(cluster_request(), name="copy", from_backup=backup.pk))

    assert list_open(alice) == ["later@example.com"]


def test_a_restore_test_reopens_nothing(alice, backup):
    reconcile_until_idle(services.drill_backup(actor=alice.actor, backup_id=backup.pk).cluster)

    assert list_open(alice) == []


def test_a_copy_whose_creation_is_interrupted_reopens_it_too(alice, backup):
    Plan.objects.update(max_clusters=2)
    request = replace(cluster_request(), name="copy", from_backup=backup.pk)
    copy = services.create_cluster(actor=alice.actor, request=request).cluster

    services.suspend_cluster(actor=alice.actor, cluster_id=copy.pk)
    reconcile_until_idle(copy)
    services.resume_cluster(actor=alice.actor, cluster_id=copy.pk)
    reconcile_until_idle(copy)

    assert list_open(alice) == ["later@example.com"]


def test_a_finished_restore_leaves_a_later_settlement_alone(alice, cluster, backup):
    services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=backup.pk)
    reconcile_until_idle(cluster)
    Departure.objects.update(settled_at=Now())

    reconcile_now(cluster)

    assert list_open(alice) == []


def test_the_preview_of_a_restore_warns_of_it(alice, api, cluster, backup):
    path = f"/api/v1/clusters/{cluster.pk}/restore-backup?dry_run=true"

    preview = api(alice).post(path, {"backup": str(backup.pk)}, format="json")

    assert "departures are reopened" in preview.text
    assert list_open(alice) == []
