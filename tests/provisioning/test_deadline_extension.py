"""How a region's maintenance or outage affects the deadlines of rollouts and restore tests."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models import F
from django.db.models.functions import Now

from provisioning import selectors, services
from provisioning.domain.enums import OperationState
from provisioning.errors import InMaintenance
from provisioning.models import Cluster, Region
from provisioning.policy.kinds import ROLLOUT_TIMEOUT
from provisioning.services import regions
from provisioning.services.cluster import schedules
from tenants.actor import SYSTEM
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import reconcile_until_idle
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("fake_local_region")]


def update_region(**fields: object) -> None:
    """Set region fields, as an operator or the clock process would."""
    Region.objects.filter(pk="pretend").update(**fields)


@pytest.fixture
def rolling_out(alice: Person, region: FakeRegion) -> Cluster:
    """A cluster whose rollout had one minute left when its region became unavailable, an hour ago."""
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    Cluster.objects.filter(pk=cluster.pk).update(is_rolling_out=True, rollout_deadline=Now() - timedelta(minutes=59))
    return cluster


def has_minutes_left(cluster: Cluster, minutes: int) -> bool:
    """Return whether the time until the rollout deadline rounds up to `minutes`."""
    latest = Now() + timedelta(minutes=minutes)
    bounds = {"rollout_deadline__gt": latest - timedelta(minutes=1), "rollout_deadline__lte": latest}
    return Cluster.objects.filter(pk=cluster.pk, **bounds).exists()


def test_maintenance_extends_the_rollout_deadline(rolling_out: Cluster) -> None:
    regions.start_maintenance(actor=SYSTEM, slug="pretend")
    update_region(maintenance_since=F("maintenance_since") - timedelta(hours=1))
    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    assert has_minutes_left(rolling_out, 1)


def test_an_outage_extends_the_rollout_deadline_once(rolling_out: Cluster) -> None:
    update_region(unreachable_since=Now() - timedelta(hours=1), unreachable_reason="No response.")
    snapshot = Region.objects.get(pk="pretend")
    regions.record_reachable(snapshot)
    regions.record_reachable(snapshot)
    assert has_minutes_left(rolling_out, 1)


def test_a_rollout_started_during_an_outage_is_extended_only_by_its_elapsed_time(rolling_out: Cluster) -> None:
    Cluster.objects.filter(pk=rolling_out.pk).update(rollout_deadline=Now() + ROLLOUT_TIMEOUT - timedelta(minutes=10))
    update_region(unreachable_since=Now() - timedelta(days=2), unreachable_reason="No response.")
    regions.record_reachable(Region.objects.get(pk="pretend"))
    assert has_minutes_left(rolling_out, 15)


@pytest.mark.parametrize(("outage", "maintenance"), [(60, 30), (30, 60)])
@pytest.mark.parametrize("responds_first", [True, False])
def test_the_overlap_of_an_outage_and_maintenance_counts_once(
    rolling_out: Cluster, outage: int, maintenance: int, *, responds_first: bool
) -> None:
    update_region(
        unreachable_since=Now() - timedelta(minutes=outage), maintenance_since=Now() - timedelta(minutes=maintenance)
    )
    if responds_first:
        regions.record_reachable(Region.objects.get(pk="pretend"))
    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    if not responds_first:
        regions.record_reachable(Region.objects.get(pk="pretend"))
    assert has_minutes_left(rolling_out, 1)


def test_maintenance_cancels_a_drill_instead_of_failing_it(alice: Person, region: FakeRegion) -> None:
    cluster = make_healthy(services.create_cluster(actor=alice.actor, request=cluster_request()).cluster)
    Cluster.objects.filter(pk=cluster.pk).update(drill_every_days=7, drill_due_at=Now() + timedelta(days=7))
    backup = make_backup(cluster)
    operation = services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    copy = operation.cluster
    regions.start_maintenance(actor=SYSTEM, slug="pretend")
    with pytest.raises(InMaintenance, match=r"is in maintenance, .* Run the restore test after the maintenance"):
        services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    Cluster.objects.filter(pk=copy.pk).update(created_at=Now() - timedelta(hours=2))
    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    assert schedules.fail_timed_out_drills() == 0
    backup.refresh_from_db()
    assert backup.error_message == ""
    view = selectors.operation(alice.actor, operation.pk)
    assert (view.state, view.error_code) == (OperationState.CANCELLED, "cancelled")
    reconcile_until_idle(copy)
    assert Cluster.objects.get(pk=copy.pk).deleted_at is not None
    assert schedules.start_due_drills() == 1, "the schedule repeats the test once the copy is deleted"
