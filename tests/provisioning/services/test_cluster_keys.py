"""Flowplane knows what still needs an earlier master key, and notices when that key is removed."""

from datetime import timedelta

import pytest
from cryptography.fernet import Fernet
from django.core.management import CommandError, call_command
from django.db.models import F
from django.db.models.functions import Now
from django.utils import timezone

from billing.models import Plan
from provisioning import services
from provisioning.backends.engine.figures import NodeFigures
from provisioning.backends.engine.node import NodeStatus, explain_failed_restore
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.encryption import derive_key_id
from provisioning.domain.enums import BackupState
from provisioning.errors import StoreUnavailable
from provisioning.models import Backup, Cluster, ClusterKeys, Region, StoredFolder
from provisioning.monitoring import keys
from provisioning.monitoring.keys import KeyState
from provisioning.monitoring.stores import StoreWatch
from provisioning.services.cluster import automatic_restarts
from provisioning.services.stores import cluster_keys, store_keys
from tenants import tokens
from tenants.tokens.fingerprints import fingerprint_of
from tenants.tokens.secret_values import reencrypt_all
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_bucket import manifest_of, write_point
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_until_idle

NEW = Fernet.generate_key().decode()


@pytest.fixture
def old(settings):
    settings.BACKUP_STORE = {"endpoint": "https://store.invalid", "region": "here", "bucket": "backups"}
    return settings.MASTER_KEYS[0]


@pytest.fixture
def cluster(alice, region, old, settings):
    """A cluster that was checked before the new key came first."""
    row = create_healthy(alice, cluster_request())
    check()
    settings.MASTER_KEYS = (NEW, old)
    reencrypt_all()
    set_figures(region, row, sealing_key_ids=[derive_key_id(NEW, row.pk)])
    return row


@pytest.fixture
def backup(alice, cluster, region, old):
    row = create_backup(alice, cluster)
    manifest = manifest_of(row.created_at, since=row.created_at, key_id=derive_key_id(old, cluster.pk))
    region.store.write(f"{cluster.pk}/1/{row.number}/manifest.json", manifest)
    return row


def set_figures(region, cluster, **figures):
    region.clusters[cluster.pk].nodes[0].figures = NodeFigures(NodeStatus.SERVING, **figures)


def check():
    ClusterKeys.objects.update(due_at=Now())
    cluster_keys.check_due()


def report_of(key):
    return next(report for report in keys.report_keys() if report.fingerprint == fingerprint_of(key))


def list_alerting():
    return list(keys.select_lacking_key(Cluster.objects.all()))


def test_a_key_is_not_needed_once_the_nodes_have_changed(cluster, old):
    cluster_keys.check_due()

    assert report_of(old).state is KeyState.UNUSED


def test_a_key_counts_as_needed_while_the_store_cannot_be_asked(cluster, region, old):
    region.faults["store"] = [StoreUnavailable("The store is down.")]

    check()

    assert "not checked with these keys yet: 1" in report_of(old).needs[0]


def test_a_suspended_cluster_keeps_its_need(cluster, old):
    Cluster.objects.update(lifecycle="suspended")

    check()

    assert report_of(old).needs == [f"Cluster {cluster.pk}: node 0. Keep the key until the cluster has been resumed."]


@pytest.mark.parametrize(("started_with", "needs_restart"), [("old", True), ("unknown", True), ("new", False)])
def test_an_earlier_release_has_the_key_that_its_region_gave_it(cluster, region, old, started_with, needs_restart):
    Cluster.objects.update(release="1.8.0")
    key_ids = {"old": derive_key_id(old, cluster.pk), "new": derive_key_id(NEW, cluster.pk), "unknown": ""}
    region.read_start_key = lambda *_: key_ids[started_with]
    set_figures(region, cluster, uptime_ms=0)

    check()

    assert ClusterKeys.objects.get().needs_restart is needs_restart


def test_a_backup_in_progress_may_need_any_key(backup, old):
    Backup.objects.update(state=BackupState.PENDING)

    check()

    assert report_of(old).state is KeyState.NEEDED


@pytest.mark.parametrize("content", [None, b"{"], ids=["missing", "damaged"])
def test_a_backup_may_need_any_key_until_its_manifest_is_back(alice, cluster, region, old, content):
    row = create_backup(alice, cluster)
    name = f"{cluster.pk}/1/{row.number}/manifest.json"
    if content:
        region.store.write(name, content)
    check()
    assert f"unread backup {row.number}." in report_of(old).needs[0]

    region.store.write(name, manifest_of(row.created_at, since=row.created_at, key_id=derive_key_id(NEW, cluster.pk)))
    check()

    assert report_of(old).state is KeyState.UNUSED


def test_removing_a_key_that_an_unread_backup_may_need_alerts_and_fails_its_test(alice, cluster, settings):
    row = create_backup(alice, cluster)
    check()

    settings.MASTER_KEYS = (NEW,)
    check()
    reconcile_until_idle(services.drill_backup(actor=alice.actor, backup_id=row.pk).cluster)

    assert list_alerting() == [cluster]
    assert "a master key that Flowplane no longer has" in Backup.objects.get().error_message


def test_the_first_check_after_an_upgrade_restarts_nothing(cluster, region, old):
    Cluster.objects.update(release="1.8.0")
    ClusterKeys.objects.all().delete()
    set_figures(region, cluster, uptime_ms=7_200_000)

    check()

    assert not ClusterKeys.objects.get().needs_restart
    assert "Restart the cluster" in report_of(old).needs[0]


def test_erasures_need_their_key(cluster, region, old):
    region.store.write(f"{cluster.pk}/erasures/sealed-2", bytes.fromhex(derive_key_id(old, cluster.pk)) + b"content")

    check()

    assert "the erasures" in report_of(old).needs[0]


@pytest.mark.parametrize(("days", "state"), [(3, KeyState.NEEDED), (1, KeyState.UNUSED)])
def test_restore_points_need_their_key_until_they_expire(cluster, region, old, days, state):
    time = timezone.now().replace(microsecond=0) - timedelta(days=2)
    write_point(region.store, cluster.pk, time, since=time, key_id=derive_key_id(old, cluster.pk))
    Cluster.objects.update(archive_days=days)

    check()

    assert report_of(old).state is state


def test_a_key_between_the_first_and_the_last_restore_point_is_found(cluster, region):
    times = [timezone.now().replace(microsecond=0) + timedelta(hours=hour) for hour in range(40)]
    for time, letter in zip(times, "a" * 30 + "b" + "c" * 9, strict=True):
        write_point(region.store, cluster.pk, time, since=times[0], key_id=letter * 16)

    found = LogArchive(region.store, cluster.pk).find_point_keys(not_before=times[0])

    assert found == {"a" * 16: times[29], "b" * 16: times[30], "c" * 16: times[39]}


def test_deleting_the_last_backup_frees_its_key(backup, old):
    check()
    Backup.objects.update(state=BackupState.REMOVED)

    cluster_keys.check_due()

    assert report_of(old).state is KeyState.UNUSED


def test_removing_a_needed_key_alerts_without_another_check(cluster, backup, settings, old):
    check()

    settings.MASTER_KEYS = (NEW,)

    assert list_alerting() == [cluster]
    assert f"backup {backup.number}." in report_of(old).needs[0]
    with pytest.raises(CommandError, match="A needed key is missing"):
        call_command("check_keys")


def test_putting_back_a_key_that_was_never_seen_ends_the_alert(cluster, backup, settings, old):
    ClusterKeys.objects.all().delete()
    settings.MASTER_KEYS = (NEW,)
    check()
    assert list_alerting() == [cluster]

    settings.MASTER_KEYS = (NEW, old)
    cluster_keys.check_due()

    assert list_alerting() == []


def test_a_missing_key_of_the_database_alerts(cluster, settings, old):
    tokens.ensure_signing_key()
    settings.MASTER_KEYS = (old,)

    keys.keep_database_check()

    assert keys.is_database_key_missing()


def test_a_restore_test_fails_without_the_key_of_the_settings(alice, backup, settings):
    settings.MASTER_KEYS = (NEW,)

    operation = services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    reconcile_until_idle(operation.cluster)

    backup.refresh_from_db()
    assert backup.verified_at is None
    assert "a master key that Flowplane no longer has" in backup.error_message
    assert backup.damage == ""
    assert Cluster.objects.get(pk=operation.cluster_id).deleted_at is not None


def test_a_missing_key_of_the_erasures_is_no_damage(alice, cluster, backup, region):
    region.store.write(f"{cluster.pk}/erasures/sealed", b"another key")
    region.failing.add("restore")
    region.restore_failure = explain_failed_restore(11)

    services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=backup.pk)
    reconcile_until_idle(cluster)

    backup.refresh_from_db()
    assert "a master key that Flowplane no longer has" in cluster.operations.get(state="failed").error_message
    assert backup.damage == ""


def test_a_replicated_cluster_that_cannot_read_new_keys_is_restarted(alice, region):
    Plan.objects.update(max_memory_mib=None)
    cluster = create_healthy(alice, cluster_request(size="resilient"))
    ClusterKeys.objects.create(cluster=cluster, needs_restart=True, checked_at=Now())

    automatic_restarts.restart_outdated()

    assert cluster.operations.filter(kind="restart").exists()


@pytest.mark.parametrize("is_asleep", [False, True])
def test_a_stores_earlier_key_is_needed_until_each_engine_was_given_the_new_one_twice(cluster, settings, is_asleep):
    Cluster.objects.update(is_asleep=is_asleep)

    def run_clock():
        watch()
        store_keys.renew_due()
        return keys.report_keys()[-1]

    def let_time_pass():
        StoredFolder.objects.update(
            poll_at=F("poll_at") - store_keys.CONFIRM_AFTER,
            key_changed_at=F("key_changed_at") - store_keys.CONFIRM_AFTER,
        )

    Region.objects.exclude(pk=cluster.region_id).delete()
    watch = StoreWatch()
    assert run_clock().state is KeyState.UNUSED

    settings.BACKUP_STORE = settings.BACKUP_STORE | {"access_key": "second", "secret_key": "new"}
    call_command("check_keys")
    assert keys.report_keys()[-1].state is KeyState.NEEDED
    Region.objects.update(unreachable_since=Now())
    assert str(cluster.pk) in run_clock().needs[0]
    let_time_pass()
    Region.objects.update(unreachable_since=None)
    assert run_clock().state is KeyState.NEEDED
    let_time_pass()
    assert run_clock().state is KeyState.UNUSED


def test_a_node_that_falls_asleep_before_the_next_check_is_known_to_have_the_new_key(cluster, region):
    cluster_keys.check_before_sleep(cluster)
    set_figures(region, cluster, sealing_key_ids=None)

    check()

    assert ClusterKeys.objects.get().fingerprints == [fingerprint_of(NEW)]
