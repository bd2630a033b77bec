"""Deletions from a bucket with versioning or Object Lock, and from one without."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest
from minio.retention import Retention

from common.errors import Permanent
from provisioning.backends.engine.stores.cleanup import StoreFolder
from provisioning.backends.engine.stores.expiry import ExpiryRules
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from provisioning.domain.spec import BackupRef
from tests.provisioning.fake_bucket import write_point
from tests.provisioning.versioned_store import VersionedStore, versioned_store

BACKUP = BackupRef(uuid4(), 12)
KEY = f"{BACKUP.cluster_id}/1/12/manifest.json"
OTHER = f"{BACKUP.cluster_id}/1/123/manifest.json"


@pytest.fixture
def s3() -> Iterator[VersionedStore]:
    with versioned_store() as store:
        yield store


def write(s3: VersionedStore, *keys: str) -> None:
    for key in keys:
        StoreClient(s3.settings).write(key, b"{}")


def remove(s3: VersionedStore) -> bool:
    return StoreClient(s3.settings).remove(BACKUP)


def test_a_backup_is_deleted_with_all_versions_and_delete_markers(s3: VersionedStore) -> None:
    hidden = f"{BACKUP.cluster_id}/2/12/snapshot"
    s3.create(versioning="")
    write(s3, KEY)
    s3.set_versioning("Enabled")
    write(s3, KEY, KEY, hidden, OTHER)
    s3.hide(hidden)
    s3.set_versioning("Suspended")
    assert len(list(StoreClient(s3.settings).versions(f"{BACKUP.cluster_id}/"))) == 6, "old versions still count"
    s3.set_versioning("Enabled")  # moto fails to delete versions from a suspended bucket
    assert remove(s3)
    assert s3.versions() == [OTHER]


def test_hidden_objects_count_until_a_cleanup_has_deleted_them(s3: VersionedStore) -> None:
    s3.create()
    store, now = StoreClient(s3.settings), datetime.now(UTC)
    write(s3, KEY)
    write_point(store, BACKUP.cluster_id, now, segments=2)
    for key in s3.versions():
        s3.hide(key)
    folder = StoreFolder(store, BACKUP.cluster_id)
    assert (list(store.keys("")), store.cluster_ids(), folder.is_empty()) == ([], {BACKUP.cluster_id}, False)
    for _ in range(2):
        folder.delete(folder.plan_cleanup(ExpiryRules(now, removed=frozenset({12}))).expired)
    assert (s3.versions(), store.cluster_ids(), folder.is_empty()) == ([], set(), True)


def test_object_lock_is_named_and_the_deletion_succeeds_after_it(s3: VersionedStore) -> None:
    s3.create(object_lock=True)
    write(s3, KEY)
    (version,) = StoreClient(s3.settings).versions(f"{BACKUP.cluster_id}/")
    s3.client.enable_object_legal_hold(s3.settings.bucket, KEY, version.version_id)
    s3.hide(KEY)
    with pytest.raises(Permanent, match=r"Object Lock .* under a legal hold"):
        remove(s3)
    assert s3.versions() == [KEY, KEY], "without its marker, the object would be readable again"
    s3.client.disable_object_legal_hold(s3.settings.bucket, KEY, version.version_id)
    assert remove(s3)
    assert s3.versions() == []


def test_a_retention_period_is_reported_with_its_end(s3: VersionedStore) -> None:
    s3.create(object_lock=True)
    write(s3, KEY)
    until = datetime.now(UTC) + timedelta(days=3)
    s3.client.set_object_retention(s3.settings.bucket, KEY, Retention("COMPLIANCE", until))
    with pytest.raises(Permanent, match=f"Object Lock .* until {until:%Y-%m-%d %H:%M} UTC"):
        remove(s3)


@pytest.mark.parametrize(
    ("versioning", "denied", "right"),
    [
        ("Enabled", {"delete"}, "s3:DeleteObjectVersion"),
        ("Enabled", {"versions"}, "s3:ListBucketVersions"),
        ("Enabled", {"versions", "versioning"}, "s3:ListBucketVersions"),
        ("Enabled", {"versioning"}, ""),
        ("", {"delete"}, r"s3:DeleteObject\."),
        ("", {"versioning"}, ""),
        ("", {"versions", "versioning"}, ""),
    ],
)
def test_a_missing_right_is_named_if_it_is_needed(
    s3: VersionedStore, versioning: str, denied: set[str], right: str
) -> None:
    s3.create(versioning)
    write(s3, KEY)
    s3.denied.update(denied)
    assert StoreClient(s3.settings).cluster_ids() == {BACKUP.cluster_id}, "inventories keep working"
    if right:
        with pytest.raises(Permanent, match=right):
            remove(s3)
    else:
        assert remove(s3)
    s3.denied.clear()
    assert s3.versions() == ([KEY] if right else []), "nothing is merely hidden"


def test_unfinished_uploads_are_deleted_with_their_cluster(s3: VersionedStore) -> None:
    s3.create()
    bucket, neighbour = s3.settings.bucket, f"{uuid4()}/archive/segment"
    for key in (KEY, neighbour):
        s3.client._create_multipart_upload(bucket, key, {})

    def uploads() -> set[str]:
        return {upload.object_name for upload in s3.client._list_multipart_uploads(bucket).uploads}

    folder = StoreFolder(StoreClient(s3.settings), BACKUP.cluster_id)
    folder.abort_uploads(before=datetime(2000, 1, 1, tzinfo=UTC))
    assert uploads() == {KEY, neighbour}
    assert folder.delete_all()
    assert uploads() == {neighbour}


def test_a_store_without_versioning_is_cleaned_up_and_emptied(backup_store: BackupStore) -> None:
    store, cluster_id, now = StoreClient(backup_store), uuid4(), datetime.now(UTC)
    write_point(store, cluster_id, now - timedelta(days=3), segments=2)
    kept = write_point(store, cluster_id, now)
    folder = StoreFolder(store, cluster_id)
    for _ in range(2):
        folder.delete(folder.plan_cleanup(ExpiryRules(now, points_from=now - timedelta(days=1))).expired)
    assert [key for key in store.keys(f"{cluster_id}/") if "/archive/" not in key] == [kept]
    assert [folder.delete_all(1), folder.is_empty(), folder.delete_all(1), folder.is_empty()] == [
        False,
        False,
        True,
        True,
    ]
    assert cluster_id not in store.cluster_ids()
