"""A restore test passes only if its copy has the whole history."""

import json
import time
from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.db.models.functions import Now

from common.errors import Temporary
from provisioning import services
from provisioning.backends.engine.figures import read_figures
from provisioning.domain.releases import CURRENT_RELEASE
from provisioning.errors import NoRegionAvailable
from provisioning.models import Backup, Cluster, Release, WaveMember
from provisioning.services.cluster import schedules
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_bucket import manifest_of
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_until_idle
from tests.provisioning.rows import offer_release
from tests.provisioning.waves.fleet import Fleet, start

STORE = {"endpoint": "https://store.invalid", "region": "here", "bucket": "backups"}
STATUS = {"state": "serving", "reason": "", "node_id": 0, "view_node": 0, "view": "current", "history_losses": []}


@pytest.fixture
def operation(alice, region, settings):
    settings.BACKUP_STORE = STORE
    backup = create_backup(alice, create_healthy(alice, cluster_request()))
    return services.drill_backup(actor=alice.actor, backup_id=backup.pk)


def reconcile(operation):
    reconcile_until_idle(operation.cluster, limit=8)
    operation.refresh_from_db()


def report(region, **status):
    node = SimpleNamespace(request=lambda *_, **__: SimpleNamespace(content=STATUS | status))
    region.read_figures = lambda *_: read_figures(node)


def make_loss(cause, *, in_seconds):
    return {"kind": "records", "cause": cause, "count": 3, "last_at": int(1000 * (time.time() + in_seconds))}


@pytest.mark.parametrize("status", [{"view": "starting"}, {"history_losses": None}, {"state": "unheard of"}])
def test_it_waits_until_the_active_view_has_read_the_history(region, operation, status):
    report(region, **status)
    reconcile(operation)
    assert operation.steps.get(state="running").waits_for == "The temporary copy is restoring its history."

    report(region)
    reconcile(operation)

    assert operation.state == "succeeded"


def test_a_copy_that_cannot_be_asked_for_an_hour_leaves_the_earlier_result(region, operation):
    region.faults["read_figures"] = [Temporary("The region is down.")] * 8
    Backup.objects.update(verified_at=Now(), recovery_seconds=1, loss_seconds=1)
    reconcile(operation)
    Cluster.objects.update(created_at=Now() - timedelta(hours=2))

    schedules.fail_timed_out_drills()

    assert Backup.objects.get().verified_at is not None
    assert "history was not checked within an hour. The region is down." in Backup.objects.get().error_message


def test_it_fails_if_the_restore_has_lost_history(region, operation):
    report(region, history_losses=[make_loss("damage", in_seconds=60)])

    reconcile(operation)

    backup = operation.cluster.drill_of
    assert operation.state == "failed"
    assert backup.verified_at is None
    assert backup.damage == ""
    assert "lacks a part of the history" in backup.error_message


@pytest.mark.parametrize(
    ("release", "tested_on"), [("1.6.0", "1.6.0"), ("1.7.0", CURRENT_RELEASE), ("1.8.0", CURRENT_RELEASE)]
)
def test_a_backup_with_history_is_tested_on_a_release_that_counts_losses(alice, region, settings, release, tested_on):
    settings.BACKUP_STORE = STORE
    offer_release(release)
    backup = create_backup(alice, create_healthy(alice, cluster_request(release=release)))

    operation = services.drill_backup(actor=alice.actor, backup_id=backup.pk)

    assert operation.cluster.release_id == tested_on


def test_it_fails_if_the_history_does_not_fit(region, operation):
    report(region, view="no_space")

    reconcile(operation)

    assert "no disk space for its history" in operation.error_message


def test_earlier_losses_and_the_size_limit_do_not_count(region, operation):
    report(region, history_losses=[make_loss("damage", in_seconds=-3600), make_loss("size_limit", in_seconds=60)])

    reconcile(operation)

    assert operation.state == "succeeded"


@pytest.mark.parametrize(("has_gap", "status"), [(True, "excluded"), (False, "failed")])
def test_a_rehearsal_blames_the_release_unless_the_backup_admits_its_gap(region, has_gap, status):
    fleet = Fleet(region, 1)
    start()
    fleet.tick()
    copy = Cluster.objects.exclude(drill_of=None).get()
    backup = copy.drill_of
    manifest = json.loads(manifest_of(backup.created_at, since=backup.created_at))
    manifest["archive"]["has_gap"] = has_gap
    region.store.write(f"{backup.cluster_id}/1/{backup.number}/manifest.json", json.dumps(manifest).encode())
    report(region, history_losses=[make_loss("damage", in_seconds=60)])

    reconcile_until_idle(copy)
    fleet.tick()

    backup.refresh_from_db()
    assert WaveMember.objects.get(rehearsal__cluster=copy).status == status
    assert bool(backup.error_message) is has_gap


@pytest.fixture
def older_backup(alice, region, settings):
    """A backup of release 1.8.0, with a test from before Flowplane's upgrade."""
    settings.BACKUP_STORE = STORE
    offer_release("1.8.0")
    backup = create_backup(alice, create_healthy(alice, cluster_request(release="1.8.0")))
    Backup.objects.update(verified_at=Now(), recovery_seconds=1, loss_seconds=1)
    return backup


def test_a_stopped_release_tests_no_older_backup(alice, older_backup):
    Release.objects.filter(pk=CURRENT_RELEASE).update(is_stopped=True)

    with pytest.raises(NoRegionAvailable, match=f"needs release {CURRENT_RELEASE}"):
        services.drill_backup(actor=alice.actor, backup_id=older_backup.pk)


def test_a_later_release_that_does_not_start_leaves_the_earlier_result(alice, older_backup):
    services.drill_backup(actor=alice.actor, backup_id=older_backup.pk)
    Cluster.objects.update(created_at=Now() - timedelta(hours=2))

    assert schedules.fail_timed_out_drills() == 1
    assert Backup.objects.get().verified_at is not None


def test_an_older_backup_without_its_history_loses_its_earlier_result(alice, region, older_backup):
    report(region, history_losses=[make_loss("damage", in_seconds=60)])

    reconcile(services.drill_backup(actor=alice.actor, backup_id=older_backup.pk))

    assert Backup.objects.get().verified_at is None


def test_the_page_tells_an_earlier_test_from_one_that_has_checked_the_history(alice, region, older_backup, browser):
    page = f"/backups/{older_backup.pk}"
    assert "has not checked the history" in browser(alice).get(page).text
    report(region)

    reconcile(services.drill_backup(actor=alice.actor, backup_id=older_backup.pk))

    assert "has not checked the history" not in browser(alice).get(page).text
