"""Backups that a restored database has lost return to their cluster's list, and keep an erasure from being clean."""

import json
from datetime import UTC, datetime, timedelta
from importlib import import_module
from uuid import uuid4

import pytest
from django.db import connection, transaction
from django.db.models.functions import Now

from provisioning import selectors, services
from provisioning.domain.enums import BackupReason, BackupState
from provisioning.models import LOST_RECORD, PINNED_NUMBERS, Backup, Cluster, ClusterKeys, Installation
from provisioning.reconciler import periodic
from provisioning.selectors.erased_backups import StoredBackups
from provisioning.services import orphans, stale_database
from provisioning.workflows.erasures import add_backups
from tenants.db_time import database_now
from tenants.models import AuditEvent, Departure, Organization
from tests.periodic_jobs import run_jobs
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_bucket import manifest_of
from tests.provisioning.helpers import OPERATOR, create_healthy, reloaded
from tests.provisioning.rows import make_backup

TAKEN_AT = datetime.now(UTC).replace(microsecond=0) - timedelta(days=20)
NUMBER = int(TAKEN_AT.timestamp())
ERASED_AT = TAKEN_AT + timedelta(days=1)


@pytest.fixture
def cluster(alice, region):
    row = create_healthy(alice, cluster_request())
    Cluster.objects.update(cleanup_due_at=None)
    region.store.write(f"{row.pk}/1/{NUMBER}/manifest.json", manifest_of(TAKEN_AT, since=TAKEN_AT, release="1.8.0"))
    return reloaded(row)


def clean_up(cluster):
    orphans.request_cleanup(cluster.pk)
    periodic.clean_up_store()


def find_remains(alice, cluster):
    return StoredBackups(alice.actor, reloaded(cluster)).find_before(ERASED_AT)


def test_the_cleanup_records_a_lost_backup(cluster):
    clean_up(cluster)

    backup = Backup.objects.get(cluster=cluster)
    assert backup.number == NUMBER
    assert backup.state == BackupState.COMPLETED
    assert backup.reason == BackupReason.MANUAL
    assert backup.taken_at == TAKEN_AT
    assert backup.release_id == "1.8.0"


def test_a_lost_backup_is_recorded_once(cluster):
    clean_up(cluster)

    clean_up(cluster)

    assert AuditEvent.objects.filter(action="backup.found").count() == 1


def test_a_found_backup_can_be_deleted_from_the_store(alice, cluster, region):
    clean_up(cluster)

    services.delete_backup(actor=alice.actor, backup_id=Backup.objects.get(cluster=cluster).pk)
    run_jobs("removals")
    clean_up(cluster)

    assert Backup.objects.get(cluster=cluster).state == BackupState.REMOVED
    assert not region.archive(cluster.pk).list_backups()


def test_a_backup_with_a_damaged_manifest_is_recorded_too(cluster, region):
    region.store.write(f"{cluster.pk}/1/{NUMBER}/manifest.json", b"{")

    clean_up(cluster)

    assert Backup.objects.get(cluster=cluster).release_id == cluster.release_id


@pytest.mark.parametrize("name", ["1700000000/snapshot", f"{10**17}/manifest.json", "7/manifest.json"])
def test_an_unfinished_backup_and_an_impossible_number_are_not_recorded(cluster, region, name):
    region.store.write(f"{cluster.pk}/1/{name}", manifest_of(TAKEN_AT, since=TAKEN_AT))

    clean_up(cluster)

    assert [it.number for it in Backup.objects.filter(cluster=cluster)] == [NUMBER]


@pytest.mark.parametrize(
    ("message", "expected"), [(LOST_RECORD, BackupState.COMPLETED), ("It was cancelled.", BackupState.FAILED)]
)
def test_only_a_backup_that_failed_for_lack_of_its_record_is_completed(cluster, message, expected):
    make_backup(cluster, number=NUMBER, state=BackupState.FAILED, error_message=message)

    clean_up(cluster)

    assert Backup.objects.get(cluster=cluster).state == expected


@pytest.mark.parametrize("archive_days", [0, 7])
def test_an_erasure_is_not_clean_between_a_restore_of_the_database_and_the_cleanup(alice, cluster, archive_days):
    Cluster.objects.filter(pk=cluster.pk).update(archive_days=archive_days)
    stale_database.mark_stale()
    stale_database.acknowledge(actor=OPERATOR)
    report = {"state": "clean", "log_clean_at": ERASED_AT.isoformat(), "evaluation_count": 0, "notes": []}

    add_backups(alice.actor, selectors.cluster(alice.actor, cluster.pk), report)

    assert not report["backups"]["is_clean"]
    assert report["backups"]["clean_at"] is None
    assert "does not list all backups" in report["notes"][0]


def test_an_erasure_names_a_found_backup(alice, cluster):
    clean_up(cluster)

    assert find_remains(alice, cluster).to_delete == [Backup.objects.get(cluster=cluster).pk]


def test_a_found_backup_is_checked_for_its_keys(cluster):
    ClusterKeys.objects.update_or_create(cluster=cluster, defaults={"checked_at": Now(), "due_at": ERASED_AT})

    clean_up(cluster)

    keys = ClusterKeys.objects.get(cluster=cluster)
    assert keys.checked_at is None
    assert ERASED_AT < keys.due_at <= database_now()


def find_lost_restore(cluster, region, number):
    """The cluster was restored to `TAKEN_AT` after the database's copy."""
    Organization.objects.filter(pk=cluster.organization_id).update(created_at=TAKEN_AT - timedelta(days=100))
    manifest = json.loads(manifest_of(ERASED_AT, since=TAKEN_AT)) | {"until": NUMBER * 1000}
    region.store.write(f"{cluster.pk}/1/{number}/manifest.json", json.dumps(manifest).encode())
    with transaction.atomic():
        orphans.follow_manifest(reloaded(cluster), {"data_epoch": 9, "data_source": f"{cluster.pk}/{number}"})
    return Backup.objects.get(cluster=cluster, number=number)


SOURCES = pytest.mark.parametrize("number", [1_700_000_000, PINNED_NUMBERS[7]], ids=["backup", "point in time"])


@SOURCES
def test_a_lost_restore_reopens_the_departures_after_its_data(alice, cluster, region, number):
    Departure.objects.create(pk=uuid4(), organization=alice.organization, email="d@example.com", settled_at=ERASED_AT)

    find_lost_restore(cluster, region, number)

    assert Departure.objects.get(organization=alice.organization).settled_at is None


@SOURCES
def test_an_erasure_names_the_source_of_a_lost_restore(alice, cluster, region, number):
    source = find_lost_restore(cluster, region, number)

    assert find_remains(alice, cluster).to_delete == [source.pk]


def test_the_cleanup_finds_the_time_of_a_lost_point_in_time(cluster, region):
    source = find_lost_restore(cluster, region, PINNED_NUMBERS[7])

    clean_up(cluster)

    source.refresh_from_db()
    assert source.state == BackupState.COMPLETED
    assert source.as_of == TAKEN_AT


@pytest.mark.parametrize(("report", "is_due"), [({"credentials": []}, True), ({}, False)], ids=["restored", "never"])
def test_the_upgrade_requests_a_cleanup_only_if_the_database_was_ever_restored(cluster, report, is_due):
    Installation.objects.update_or_create(pk=1, defaults={"report": report})
    Cluster.objects.filter(pk=cluster.pk).update(archive_days=0)
    (operation,) = import_module("provisioning.migrations.0076_lost_backups").Migration.operations

    with connection.cursor() as cursor:
        cursor.execute(operation.sql)

    assert (reloaded(cluster).cleanup_due_at is not None) == is_due
