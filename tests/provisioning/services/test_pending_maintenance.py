"""Pending maintenance becomes an ordinary operation: in the window, at the deadline, or when its team says so."""

from datetime import UTC, datetime, timedelta

import pytest
from django.db.models.functions import Now

from billing.pricing.hours import parse_window
from common.errors import Conflict
from provisioning import services
from provisioning.models import Cluster, PendingMaintenance, Region
from provisioning.policy.maintenance import GRACE, MaintenanceKind
from provisioning.services.maintenance import kinds, pending, requests
from provisioning.services.maintenance.periodic import run_maintenance
from tenants import mail
from tenants.models import OutgoingMail
from tests.engine_releases import CURRENT_RELEASE, PREVIOUS_RELEASE
from tests.factories import make_organization
from tests.periodic_jobs import JOBS
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.helpers import create_healthy, reconcile_until_idle, reloaded
from tests.provisioning.rows import offer_release

MINUTE, DAY, WEEK = timedelta(minutes=1), timedelta(days=1), timedelta(days=7)
MONDAY = datetime(2080, 1, 8, tzinfo=UTC)
WINDOW = datetime(2080, 1, 14, 1, tzinfo=UTC)


@pytest.fixture
def cluster(region, alice):
    offer_release(PREVIOUS_RELEASE)
    row = create_healthy(alice, cluster_request(release=PREVIOUS_RELEASE))
    set_window(alice, row, "sun")
    return row


def set_window(person, cluster, day):
    hours = parse_window([day], "2", "4", "Europe/Berlin")
    requests.save_window(actor=person.actor, cluster_id=cluster.pk, hours=hours, now=MONDAY)


def schedule(kind=MaintenanceKind.UPGRADE, target=CURRENT_RELEASE, deadline=MONDAY + GRACE):
    dates = {"not_before": MONDAY, "deadline": deadline}
    return pending.schedule(Cluster.objects.all(), kind, target=target, reason="A <fix>", **dates)


def state_at(now):
    run_maintenance(now)
    return PendingMaintenance.objects.get().state


def test_an_upgrade_is_mailed_twice_and_a_missed_window_waits_for_the_next(cluster):
    schedule()
    assert not schedule()
    for now, mails in ((MONDAY, 1), (WINDOW - DAY - MINUTE, 1), (WINDOW - DAY, 2), (WINDOW - MINUTE, 2)):
        assert (state_at(now), OutgoingMail.objects.count()) == ("waiting", mails)
    assert "A <fix>\nPlanned: 2080-01-14 02:00 Europe/Berlin" in mail.render(OutgoingMail.objects.first()).body

    assert state_at(WINDOW + 90 * MINUTE) == "waiting"
    assert state_at(WINDOW + WEEK) == "started"
    reconcile_until_idle(cluster)
    assert (state_at(WINDOW + WEEK), reloaded(cluster).release_id) == ("completed", CURRENT_RELEASE)
    assert cluster.operations.get(kind="upgrade").actor_label == "Maintenance"


def test_the_clock_watches_maintenance_that_could_start_and_does_not(cluster):
    schedule()
    job = JOBS["maintenance"]
    assert not job.query_due()
    PendingMaintenance.objects.update(not_before=Now(), deadline=Now(), due_at=Now())
    assert list(job.query_due()) == [PendingMaintenance.objects.get()]

    job.run()

    assert PendingMaintenance.objects.get().state == "started"
    assert not job.query_due()


def test_neither_postponing_nor_another_window_passes_the_deadline(alice, cluster):
    arguments = {"actor": alice.actor, "cluster_id": cluster.pk, "maintenance_id": schedule()[0].pk, "now": MONDAY}
    assert requests.postpone(**arguments).starts_at == WINDOW + WEEK
    with pytest.raises(Conflict, match="deadline"):
        requests.postpone(**arguments)
    set_window(alice, cluster, "fri")
    assert [state_at(now) for now in (WINDOW, WINDOW + WEEK, MONDAY + GRACE)] == ["waiting", "waiting", "started"]


def test_an_upgrade_waits_for_the_cluster_and_its_region(alice, cluster):
    schedule()
    for change in (services.suspend_cluster, services.resume_cluster, services.back_up_cluster):
        change(actor=alice.actor, cluster_id=cluster.pk)
        assert state_at(WINDOW) == "waiting"
        reconcile_until_idle(cluster)
    for field in ("unreachable_since", "maintenance_since"):
        assert Region.objects.update(**{field: Now()})
        assert state_at(WINDOW) == "waiting"
        Region.objects.update(**{field: None})
    assert state_at(WINDOW) == "started"


def test_a_cancelled_operation_is_planned_again_until_the_team_upgrades(alice, cluster):
    operation = requests.apply_now(actor=alice.actor, cluster_id=cluster.pk, maintenance_id=schedule()[0].pk)
    services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    reconcile_until_idle(cluster)
    assert state_at(WINDOW) == "waiting"
    services.upgrade_cluster(actor=alice.actor, cluster_id=cluster.pk, release=CURRENT_RELEASE)
    assert state_at(WINDOW + WEEK) == "waiting"
    reconcile_until_idle(cluster)
    assert state_at(WINDOW + WEEK) == "cancelled"


def test_five_start_in_a_region_and_one_in_an_organization(cluster):
    for _ in range(7):
        make_clusters(make_organization(), 3)
    Cluster.objects.update(conditions=cluster.conditions, release=PREVIOUS_RELEASE)
    schedule(deadline=MONDAY)
    for _ in range(2):
        run_maintenance(MONDAY)
    started = PendingMaintenance.objects.filter(state="started").values_list("organization")
    assert len(started) == len(set(started)) == 5


def test_a_suspended_cluster_moves_once_there_is_a_target(alice, cluster, monkeypatch):
    def start(actor, row):
        operation = services.resume_cluster(actor=actor, cluster_id=row.cluster_id)
        if not row.refusal:
            raise Conflict("No region has room.")
        row.target = "west"
        return operation

    monkeypatch.setitem(kinds.STARTERS, MaintenanceKind.MOVE, start)
    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)
    schedule(MaintenanceKind.MOVE, target="")
    assert [state_at(WINDOW + n * MINUTE) for n in (0, 1, 5)] == ["waiting", "waiting", "started"]
    assert str(PendingMaintenance.objects.get()) == "Move from the region pretend to west"
    assert not pending.cancel(PendingMaintenance.objects.all())
