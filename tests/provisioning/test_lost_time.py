"""How a region's maintenance or outage affects the deadlines of rollouts and restore tests."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models import F
from django.db.models.functions import Now

from provisioning import selectors, services
from provisioning.errors import InMaintenance
from provisioning.models import Cluster, Region
from provisioning.services import regions, schedules
from provisioning.services.trials import TRIAL
from provisioning.states import OperationState
from tenants.actor import SYSTEM
from tests.factories import Person
from tests.provisioning.conftest import ask
from tests.provisioning.helpers import turn_until_rest
from tests.provisioning.pretend import PretendRegion
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("nothing_else")]


def say(**fields: object) -> None:
    """Set region fields, as an operator or the clock process would."""
    Region.objects.filter(pk="pretend").update(**fields)


@pytest.fixture
def on_trial(alice: Person, region: PretendRegion) -> Cluster:
    """A cluster whose rollout had one minute left when its region became unavailable, an hour ago."""
    cluster = services.create_cluster(actor=alice.actor, request=ask()).cluster
    Cluster.objects.filter(pk=cluster.pk).update(is_on_trial=True, trial_ends_at=Now() - timedelta(minutes=59))
    return cluster


def has_minutes(cluster: Cluster, minutes: int) -> bool:
    """Return whether the time until the rollout deadline rounds up to `minutes`."""
    latest = Now() + timedelta(minutes=minutes)
    bounds = {"trial_ends_at__gt": latest - timedelta(minutes=1), "trial_ends_at__lte": latest}
    return Cluster.objects.filter(pk=cluster.pk, **bounds).exists()


def test_maintenance_extends_the_rollout_deadline(on_trial: Cluster) -> None:
    regions.begin_maintenance(actor=SYSTEM, slug="pretend")
    say(maintenance_since=F("maintenance_since") - timedelta(hours=1))
    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    assert has_minutes(on_trial, 1)


def test_an_outage_extends_the_rollout_deadline_once(on_trial: Cluster) -> None:
    say(silent_since=Now() - timedelta(hours=1), silence="No answer.")
    snapshot = Region.objects.get(pk="pretend")
    regions.note_answer(snapshot)
    regions.note_answer(snapshot)
    assert has_minutes(on_trial, 1)


def test_a_rollout_started_during_an_outage_is_extended_only_by_its_elapsed_time(on_trial: Cluster) -> None:
    Cluster.objects.filter(pk=on_trial.pk).update(trial_ends_at=Now() + TRIAL - timedelta(minutes=10))
    say(silent_since=Now() - timedelta(days=2), silence="No answer.")
    regions.note_answer(Region.objects.get(pk="pretend"))
    assert has_minutes(on_trial, 15)


@pytest.mark.parametrize(("outage", "maintenance"), [(60, 30), (30, 60)])
@pytest.mark.parametrize("responds_first", [True, False])
def test_the_overlap_of_an_outage_and_maintenance_counts_once(
    on_trial: Cluster, outage: int, maintenance: int, *, responds_first: bool
) -> None:
    say(silent_since=Now() - timedelta(minutes=outage), maintenance_since=Now() - timedelta(minutes=maintenance))
    if responds_first:
        regions.note_answer(Region.objects.get(pk="pretend"))
    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    if not responds_first:
        regions.note_answer(Region.objects.get(pk="pretend"))
    assert has_minutes(on_trial, 1)


def test_maintenance_cancels_a_drill_instead_of_failing_it(alice: Person, region: PretendRegion) -> None:
    cluster = make_healthy(services.create_cluster(actor=alice.actor, request=ask()).cluster)
    Cluster.objects.filter(pk=cluster.pk).update(drill_every_days=7, drill_due_at=Now() + timedelta(days=7))
    backup = make_backup(cluster)
    operation = services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    copy = operation.cluster
    regions.begin_maintenance(actor=SYSTEM, slug="pretend")
    with pytest.raises(InMaintenance, match=r"is in maintenance, .* Prove the backup afterwards"):
        services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    Cluster.objects.filter(pk=copy.pk).update(created_at=Now() - timedelta(hours=2))
    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    assert schedules.end_stale_drills() == 0
    backup.refresh_from_db()
    assert backup.error_message == ""
    view = selectors.operation(alice.actor, operation.pk)
    assert (view.state, view.error_code) == (OperationState.CANCELLED, "cancelled")
    turn_until_rest(copy)
    assert Cluster.objects.get(pk=copy.pk).deleted_at is not None
    assert schedules.start_due_drills() == 1, "the schedule repeats the test once the copy is deleted"
