"""When the database clock jumps backwards, existing deadlines move with it."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models import DurationField, ExpressionWrapper, F
from django.db.models.functions import Now

from provisioning.models import Cluster, Installation, Orphan
from provisioning.services import stale_database
from tests.factories import Person
from tests.provisioning.conftest import make_clusters

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("fake_local_region")]

HOUR = timedelta(hours=1)


@pytest.fixture
def leased(alice: Person) -> Cluster:
    """A cluster claimed an hour in the future. Its lease, due time and start delay all end 20 s after that."""
    (row,) = make_clusters(alice.organization, 1)
    ends = Now() + HOUR + timedelta(seconds=20)
    Cluster.objects.filter(pk=row.pk).update(
        claimed_at=Now() + HOUR, lease_expires_at=ends, due_at=ends, start_after=ends
    )
    return row


def seconds_until(row: Cluster, name: str) -> float:
    wait = ExpressionWrapper(F(name) - Now(), output_field=DurationField())
    seconds: timedelta = Cluster.objects.filter(pk=row.pk).values_list(wait, flat=True).get()
    return seconds.total_seconds()


def advance_sequence_after(seconds_from_now: float) -> None:
    """Advance the sequence, with its previous timestamp at this offset from now."""
    Installation.objects.get_or_create(pk=1)
    Installation.objects.update(sequence_at=Now() + timedelta(seconds=seconds_from_now))
    stale_database.advance_sequence()


def test_a_backward_jump_shifts_deadlines_once(leased: Cluster) -> None:
    advance_sequence_after(3600)
    seconds = {"claimed_at": 0, "lease_expires_at": 20, "due_at": 20, "start_after": 20}
    for name in seconds:
        assert seconds_until(leased, name) == pytest.approx(seconds[name], abs=10)
    before = Cluster.objects.values(*seconds).get(pk=leased.pk)
    stale_database.advance_sequence()
    assert Cluster.objects.values(*seconds).get(pk=leased.pk) == before


@pytest.mark.parametrize("last_check", [-10, 1800])
def test_a_jump_forwards_and_back_between_two_checks_shifts_deadlines(leased: Cluster, last_check: float) -> None:
    advance_sequence_after(last_check)
    assert seconds_until(leased, "lease_expires_at") == pytest.approx(20, abs=10)


@pytest.mark.parametrize("seconds", [-10.0, -3600.0, 30.0])
def test_normal_time_forward_jumps_and_small_corrections_shift_nothing(leased: Cluster, seconds: float) -> None:
    Cluster.objects.filter(pk=leased.pk).update(claimed_at=Now() + timedelta(seconds=seconds))
    advance_sequence_after(seconds)
    assert seconds_until(leased, "due_at") == pytest.approx(3620, abs=10)


def test_a_backward_jump_does_not_delay_an_orphan_retry(alice: Person) -> None:
    (row,) = make_clusters(alice.organization, 1)
    entry = Orphan.objects.create(
        region_id="pretend", cluster_id=row.pk, kind="cluster", state="removing", due_at=Now() + HOUR
    )
    advance_sequence_after(3600)
    assert Orphan.objects.filter(pk=entry.pk, due_at__lt=Now() + timedelta(seconds=10)).exists()


def test_unset_deadlines_stay_unset(alice: Person) -> None:
    (row,) = make_clusters(alice.organization, 1, due_seconds_ago=None)
    Cluster.objects.filter(pk=row.pk).update(claimed_at=Now() + HOUR, lease_expires_at=None)
    advance_sequence_after(3600)
    row.refresh_from_db()
    assert (row.due_at, row.lease_expires_at) == (None, None)
    assert seconds_until(row, "claimed_at") < 10
