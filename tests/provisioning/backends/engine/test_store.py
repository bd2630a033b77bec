"""The backup store client, tested against a real S3 server installed from a wheel."""

from __future__ import annotations

import io
import threading
from dataclasses import replace
from uuid import uuid4
from wsgiref.simple_server import make_server

import pytest
from minio import Minio

from common.errors import Permanent, Temporary
from provisioning.backends.engine.stores import store
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from provisioning.backends.local import LocalBackend
from provisioning.domain.spec import BackupRef
from tests.provisioning.backends.conftest import LocalHarness, free_port


@pytest.fixture
def backend(harness: LocalHarness, backup_store: BackupStore) -> LocalBackend:
    """A region with a store."""
    StoreClient(backup_store).ensure_bucket()
    return harness.with_settings(store=backup_store)


def client_of(settings: BackupStore) -> Minio:
    address = settings.endpoint.removeprefix("http://")
    return Minio(address, settings.access_key, settings.secret_key, secure=False, region=settings.region)


def put(settings: BackupStore, name: str) -> None:
    client_of(settings).put_object(settings.bucket, name, io.BytesIO(b"x"), 1)


def names_in(settings: BackupStore) -> set[str]:
    return {entry.object_name or "" for entry in client_of(settings).list_objects(settings.bucket, recursive=True)}


def test_a_backup_is_deleted_in_batches_without_touching_others(
    backend: LocalBackend, backup_store: BackupStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "MAX_REMOVALS", 3)
    backup, other = BackupRef(uuid4(), 12), BackupRef(uuid4(), 12)
    deleted = {
        f"{backup.cluster_id}/{partition}/12/0/{name}"
        for partition in (1, 2, 12)
        for name in ("manifest.json", "segments/a.log", "snapshot/b.sst")
    }
    kept = {
        f"{backup.cluster_id}/1/123/0/manifest.json",
        f"{backup.cluster_id}/12/1/0/manifest.json",
        f"{backup.cluster_id}/1/1/12/manifest.json",
        f"{other.cluster_id}/1/12/0/manifest.json",
    }
    for name in deleted | kept:
        put(backup_store, name)
    before = names_in(backup_store)

    assert [backend.delete_backup(backup) for _ in range(4)] == [False, False, True, True]
    assert before - names_in(backup_store) == deleted


def test_each_store_failure_has_its_own_message(
    harness: LocalHarness, backend: LocalBackend, backup_store: BackupStore
) -> None:
    def drop(**overrides: str) -> bool:
        return harness.with_settings(store=replace(backup_store, **overrides)).delete_backup(BackupRef(uuid4(), 1))

    with pytest.raises(Temporary, match=r"denied access\. Check FLOWPLANE_BACKUP_S3_ACCESS_KEY"):
        drop(secret_key="another-secret")
    with pytest.raises(Temporary, match=r"is not responding\. Check FLOWPLANE_BACKUP_S3_ENDPOINT"):
        drop(endpoint=f"http://127.0.0.1:{free_port()}")
    with pytest.raises(Temporary, match="TLS with the backup store failed"):
        drop(endpoint=backup_store.endpoint.replace("http:", "https:"))
    with pytest.raises(Temporary, match=r"no such bucket\. Check FLOWPLANE_BACKUP_S3_BUCKET"):
        drop(bucket="not-made-yet")
    with pytest.raises(Permanent, match="The region has no backup store"):
        harness.backend.delete_backup(BackupRef(uuid4(), 1))
    StoreClient(replace(backup_store, bucket="not-made-yet")).ensure_bucket()
    assert drop(bucket="not-made-yet")


def test_the_store_lists_its_clusters_and_no_other_folders(backend: LocalBackend, backup_store: BackupStore) -> None:
    before, cluster_id = backend.bucket().cluster_ids(), uuid4()
    put(backup_store, f"{cluster_id}/1/1/0/manifest.json")
    put(backup_store, "not-a-cluster/1/1/0/manifest.json")
    assert backend.bucket().cluster_ids() == before | {cluster_id}


def test_an_unreachable_store_is_not_listed_as_empty(backup_store: BackupStore) -> None:
    with pytest.raises(Temporary, match="is not responding"):
        StoreClient(replace(backup_store, endpoint=f"http://127.0.0.1:{free_port()}")).cluster_ids()


@pytest.mark.parametrize(
    ("status", "body"),
    [(503, "<Error><Code>SlowDown</Code></Error>"), (500, "<Error><Code>InternalError</Code></Error>"), (502, "")],
)
def test_a_busy_store_is_not_reported_as_an_access_error(status, body):
    def respond(_environ, start):
        start(f"{status} Busy", [("Content-Type", "application/xml")])
        return [body.encode()]

    with make_server("127.0.0.1", 0, respond) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        busy = BackupStore(f"http://127.0.0.1:{server.server_port}", "here", "backups", "key", "secret")
        with pytest.raises(Temporary, match=f"overloaded or failing .HTTP {status}"):
            StoreClient(busy).cluster_ids()


def test_engines_get_the_stores_address_without_a_path(backup_store: BackupStore) -> None:
    assert replace(backup_store, endpoint="https://s3.example:9000/backups/").endpoint == "https://s3.example:9000"


def test_the_stores_secret_key_is_not_in_repr(harness: LocalHarness, backup_store: BackupStore) -> None:
    settings = replace(harness.settings, store=backup_store)
    assert backup_store.secret_key not in repr(settings)
