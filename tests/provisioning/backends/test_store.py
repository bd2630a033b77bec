"""The regions' backup store: a real S3 server out of a wheel."""

from __future__ import annotations

import io
import threading
from dataclasses import replace
from uuid import uuid4
from wsgiref.simple_server import make_server

import pytest
from minio import Minio

from common.errors import Permanent, Temporary
from provisioning.backends.engine import store
from provisioning.backends.engine.store import BackupStore, Store
from provisioning.backends.local import LocalBackend
from provisioning.spec import BackupRef
from tests.provisioning.backends.conftest import LocalStage, free_port


@pytest.fixture
def backend(stage: LocalStage, backup_store: BackupStore) -> LocalBackend:
    """A region with a store."""
    Store(backup_store).provide_bucket()
    return stage.with_settings(store=backup_store)


def client_of(settings: BackupStore) -> Minio:
    address = settings.endpoint.removeprefix("http://")
    return Minio(address, settings.access_key, settings.secret_key, secure=False, region=settings.region)


def put(settings: BackupStore, name: str) -> None:
    client_of(settings).put_object(settings.bucket, name, io.BytesIO(b"x"), 1)


def names_in(settings: BackupStore) -> set[str]:
    return {one.object_name or "" for one in client_of(settings).list_objects(settings.bucket, recursive=True)}


def test_dropping_takes_a_bounded_number_at_a_time_and_nothing_of_any_other_backup(
    backend: LocalBackend, backup_store: BackupStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "MAX_REMOVALS", 3)
    mine, other = BackupRef(uuid4(), 12), BackupRef(uuid4(), 12)
    doomed = {
        f"{mine.cluster_id}/{partition}/12/0/{name}"
        for partition in (1, 2, 12)
        for name in ("manifest.json", "segments/a.log", "snapshot/b.sst")
    }
    kept = {
        f"{mine.cluster_id}/1/123/0/manifest.json",
        f"{mine.cluster_id}/12/1/0/manifest.json",
        f"{mine.cluster_id}/1/1/12/manifest.json",
        f"{other.cluster_id}/1/12/0/manifest.json",
    }
    for name in doomed | kept:
        put(backup_store, name)
    before = names_in(backup_store)

    assert [backend.drop_backup(mine) for _ in range(4)] == [False, False, True, True]
    assert before - names_in(backup_store) == doomed


def test_a_store_that_refuses_or_is_silent_or_not_there_is_told_apart(
    stage: LocalStage, backend: LocalBackend, backup_store: BackupStore
) -> None:
    def drop(**overrides: str) -> bool:
        return stage.with_settings(store=replace(backup_store, **overrides)).drop_backup(BackupRef(uuid4(), 1))

    with pytest.raises(Temporary, match=r"refuses us\. Check FLOWPLANE_BACKUP_S3_ACCESS_KEY"):
        drop(secret_key="another-secret")
    with pytest.raises(Temporary, match=r"does not answer\. Check that it runs"):
        drop(endpoint=f"http://127.0.0.1:{free_port()}")
    with pytest.raises(Temporary, match="TLS with the backup store failed"):
        drop(endpoint=backup_store.endpoint.replace("http:", "https:"))
    with pytest.raises(Temporary, match=r"no such bucket\. Check FLOWPLANE_BACKUP_S3_BUCKET"):
        drop(bucket="not-made-yet")
    with pytest.raises(Permanent, match="The region has no backup store"):
        stage.backend.drop_backup(BackupRef(uuid4(), 1))
    Store(replace(backup_store, bucket="not-made-yet")).provide_bucket()
    assert drop(bucket="not-made-yet")


def test_backups_of_which_nothing_else_is_left_are_in_the_inventory_and_a_silent_store_hides_nothing(
    stage: LocalStage, backend: LocalBackend, backup_store: BackupStore
) -> None:
    ref, cluster = BackupRef(uuid4(), 1), stage.desired()
    put(backup_store, f"{ref.cluster_id}/1/1/0/manifest.json")
    put(backup_store, "not-a-cluster/1/1/0/manifest.json")
    stage.start(cluster)
    silent = replace(backup_store, endpoint=f"http://127.0.0.1:{free_port()}")

    found = {one.cluster_id: one for one in backend.inventory()}
    without = {one.cluster_id for one in stage.with_settings(store=silent).inventory()}

    assert found[ref.cluster_id].parts == ("Backups in the region's store.",)
    assert found[ref.cluster_id].since is None
    assert without == {cluster.cluster_id}


@pytest.mark.parametrize(
    ("status", "body"),
    [(503, "<Error><Code>SlowDown</Code></Error>"), (500, "<Error><Code>InternalError</Code></Error>"), (502, "")],
)
def test_a_busy_store_is_not_blamed_on_our_keys(status, body):
    def answer(_environ, start):
        start(f"{status} Busy", [("Content-Type", "application/xml")])
        return [body.encode()]

    with make_server("127.0.0.1", 0, answer) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        busy = BackupStore(f"http://127.0.0.1:{server.server_port}", "here", "backups", "key", "secret")
        with pytest.raises(Temporary, match=f"overloaded or failing .HTTP {status}"):
            Store(busy).cluster_ids()


def test_engines_get_the_stores_address_without_a_path(backup_store: BackupStore) -> None:
    assert replace(backup_store, endpoint="https://s3.example:9000/backups/").endpoint == "https://s3.example:9000"


def test_the_stores_keys_are_in_no_representation(stage: LocalStage, backup_store: BackupStore) -> None:
    settings = replace(stage.settings, store=backup_store)
    assert backup_store.secret_key not in repr(settings)
