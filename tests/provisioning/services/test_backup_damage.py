"""A backup that cannot be restored is marked, whoever finds that out."""

from datetime import UTC, datetime

import pytest
from django.db.models.functions import Now

from console.labels import label_for
from provisioning import selectors, services
from provisioning.api.schemas.backups import BackupSchema
from provisioning.backends.engine.node import explain_failed_restore
from provisioning.errors import StoreUnavailable
from provisioning.models import Backup
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.selectors.backups import surplus_backups
from provisioning.services.stores import backup_damage
from tests.periodic_jobs import JOBS
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_bucket import chain_of, manifest_of, segment_key
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_now, reconcile_until_idle

SINCE = datetime(2026, 1, 1, tzinfo=UTC)


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request())


@pytest.fixture
def backups(alice, cluster, region):
    """Three backups on one chain, of which each adds a segment."""
    rows = [create_backup(alice, cluster) for _ in range(3)]
    for index, row in enumerate(rows):
        region.store.write(segment_key(cluster.pk, chain_of(SINCE), index), b"log")
        region.store.write(manifest_key(row), manifest_of(SINCE, since=SINCE, segments=index + 1))
    return rows


def manifest_key(backup):
    return f"{backup.cluster_id}/1/{backup.number}/manifest.json"


def list_damaged():
    return list(OPERATOR_ALERTS["backup_damaged"].select(Backup.objects.order_by("number")))


def check_store():
    Backup.objects.update(check_due_at=Now())
    backup_damage.check_due()
    return list_damaged()


def test_a_missing_object_marks_the_backups_that_need_it_until_it_is_back(alice, cluster, region, backups):
    whole = dict(region.store.objects)
    del region.store.objects[segment_key(cluster.pk, chain_of(SINCE), 1)]
    region.faults["store"] = [StoreUnavailable("The store is down.")]
    assert check_store() == []

    assert check_store() == backups[1:]
    detail = selectors.backup(alice.actor, backups[1].pk)
    shown = BackupSchema(detail).data
    assert (shown["is_damaged"], "is damaged" in shown["error_message"]) == (True, True)
    assert "Damaged" in str(label_for(detail))
    Backup.objects.update(reason="scheduled")
    assert surplus_backups(cluster, kept=1) == set()

    region.store.objects |= whole
    region.store.write(manifest_key(backups[0]), b"{")
    assert check_store() == backups[:1]
    assert surplus_backups(cluster, kept=2) == {backups[0].pk}
    assert not JOBS["backup_checks"].is_due()


@pytest.mark.parametrize(("exit_status", "is_marked"), [(10, False), (11, True)], ids=["outage", "damage"])
def test_a_failed_restore_marks_its_backup_if_that_is_the_cause(
    alice, cluster, region, backups, exit_status, is_marked
):
    region.failing.add("restore")
    region.restore_failure = explain_failed_restore(exit_status)

    services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=backups[0].pk)
    reconcile_until_idle(cluster)

    assert (backups[0] in check_store()) == is_marked


def test_what_an_engine_has_found_is_kept_until_a_restore_test_passes(alice, cluster, region, backups):
    region.damaged_backups = ((backups[2].number, 1000),)
    reconcile_now(cluster)
    assert check_store() == backups[2:]

    reconcile_until_idle(services.drill_backup(actor=alice.actor, backup_id=backups[2].pk).cluster)
    reconcile_now(cluster)

    assert list_damaged() == []
