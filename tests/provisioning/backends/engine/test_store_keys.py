"""Scoped and temporary keys, and a region's change of store, with real engines and a store that enforces policies."""

import configparser
import json
import os
import subprocess
import sys
import time
from dataclasses import asdict, replace
from datetime import timedelta
from uuid import uuid4

import pytest
import urllib3
from django.db.models.functions import Now

from common.errors import Permanent, Temporary
from embedded.setup import CHECKOUT
from provisioning import executor, selectors, services
from provisioning.backends.engine.stores import identity, key_scope
from provisioning.backends.engine.stores.bucket import PART_BYTES, Version
from provisioning.backends.engine.stores.copying import copy_cluster
from provisioning.backends.engine.stores.store import StoreClient
from provisioning.backends.engine.stores.store_access import profile_of
from provisioning.domain.enums import OPEN_STATES
from provisioning.domain.spec import Lifecycle
from provisioning.models import Region, StoredFolder
from provisioning.monitoring.stores import StoreWatch
from provisioning.reconciler import periodic
from provisioning.services.stores import store_keys, store_upkeep
from tests.provisioning.backends.contract_harnesses import LocalEngineHarness, client
from tests.provisioning.backends.minio_store import served_minio
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_bucket import FakeBucket
from tests.provisioning.helpers import reconcile_now, reloaded
from tools.scratch import free_port

pytestmark = pytest.mark.servers

FIND_OWNER = """
import asyncio, sys, msgspec
from flowplane_engine.node.backup.owner import OwnerLookup
from flowplane_engine.node.backup.transfer import Transfer
assert asyncio.run(OwnerLookup(msgspec.json.decode(sys.stdin.read(), type=Transfer).store, "").ask_store()) == 7
"""


@pytest.fixture(scope="module")
def minio(tmp_path_factory):
    with served_minio(tmp_path_factory.mktemp("minio")) as served:
        yield served


@pytest.fixture(autouse=True)
def no_identity(monkeypatch):
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(key_scope, "_probes", {})
    identity.shared_provider.cache_clear()


def key_in(file, store):
    (parser := configparser.ConfigParser()).read(file)
    key = parser[profile_of(store)]
    names = {"access_key": "access_key_id", "secret_key": "secret_access_key", "session_token": "session_token"}
    return replace(store, **{field: key[f"aws_{name}"] for field, name in names.items()})


def test_an_engines_key_reaches_only_its_folder_and_cannot_delete(harness, minio):
    desired, root = harness.desired(), StoreClient(minio.store)
    harness.with_settings(store=minio.store).start(desired, [0], fencing_token=1)
    key, own = key_in(harness.folder(desired).store_key, minio.store), f"{desired.cluster_id}/"

    def scoped():
        # MinIO may close a connection after a refusal, and how fast it refuses does not matter here.
        return StoreClient(key, timeout=urllib3.Timeout(60))

    root.write("other/object", b"theirs")
    scoped().write(own + "object", b"ours")
    assert scoped().read(own + "owner", max_bytes=9) is None
    for refused in (
        lambda: scoped().read("other/object", max_bytes=9),
        lambda: scoped().folders(""),
        lambda: scoped().write(own + "owner", b"9"),
        lambda: scoped().delete_as_given([Version(own + "object")]),
    ):
        with pytest.raises((Temporary, Permanent)) as refusal:
            refused()
        assert "AccessDenied" in refusal.value.internal
    assert (list(root.keys(own)), list(root.keys("probes/"))) == ([own + "object"], [])


def test_a_probe_finds_stores_that_do_not_scope(minio, backup_store, monkeypatch):
    assert "token service" in key_scope.find_scope(backup_store).reason
    with pytest.raises(Temporary, match="gives engines no key"):
        key_scope.find_scope(replace(backup_store, role_arn="arn:aws:iam::1:role/engines"))
    assert key_scope.find_scope(minio.store).hours
    with pytest.raises(Temporary, match="no longer gives"):
        key_scope.find_scope(replace(minio.store, sts_endpoint=backup_store.endpoint))
    StoreClient(minio.store).delete_as_given([Version(key_scope.SCOPED_MARK)])
    monkeypatch.setattr(key_scope, "_probes", {})
    monkeypatch.setattr(key_scope, "_policy_of", lambda *_, **__: "")
    assert "could read another folder" in key_scope.find_scope(minio.store).reason


def test_a_new_secret_of_the_same_access_key_renews_an_engines_key(harness, tmp_path):
    desired = harness.desired()
    port = free_port()
    with served_minio(tmp_path, port=port) as before:
        harness.with_settings(store=before.store).start(desired, [0], fencing_token=1)
    file = harness.folder(desired).store_key
    first = key_in(file, before.store)

    with served_minio(tmp_path, port=port, secret="the-new-secret") as after:
        harness.with_settings(store=after.store).store_access.renew_key(desired.cluster_id)

        assert key_in(file, after.store) != first
        StoreClient(key_in(file, after.store)).write(f"{desired.cluster_id}/object", b"ours")


def test_while_the_token_service_is_down_an_engine_starts_without_the_stores_own_key(harness, minio):
    desired, down = harness.desired(), replace(minio.store, sts_endpoint=f"http://127.0.0.1:{free_port()}")
    harness.with_settings(store=down).start(desired, [0], fencing_token=1)
    file, access = harness.folder(desired).store_key, harness.with_settings(store=minio.store).store_access
    assert not file.read_text().strip()
    access.renew_key(desired.cluster_id)
    first = key_in(file, minio.store)
    access.renew_key(desired.cluster_id)
    assert key_in(file, minio.store) == first
    with pytest.raises(Permanent, match=r"needs release 1\.7\.0"):
        harness.with_settings(store=replace(down, access_key="")).store_access.require_usable("1.6.0")


@pytest.mark.parametrize("kind", ["web identity", "session", "container", "file"])
def test_control_plane_and_engine_need_no_long_lived_key(minio, monkeypatch, tmp_path, kind):
    folder, keyless = uuid4().hex, replace(minio.store, access_key="", secret_key="")
    key, _ = key_scope.issue_key(minio.store, folder, 1)
    parts = key.access_key, key.secret_key, key.session_token
    answer = dict(zip(("AccessKeyId", "SecretAccessKey", "Token"), parts, strict=True))
    minio.documents["/container"] = answer | {"Expiration": "2999-01-01T00:00:00Z"}
    lines = "[default]\naws_access_key_id={}\naws_secret_access_key={}\naws_session_token={}"
    (tmp_path / "file").write_text(lines.format(*parts))
    variables = {
        "file": {"SHARED_CREDENTIALS_FILE": str(tmp_path / "file")},
        "web identity": {"WEB_IDENTITY_TOKEN_FILE": str(minio.token_file)},
        "session": dict(zip(("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"), parts, strict=True)),
        "container": {"CONTAINER_CREDENTIALS_FULL_URI": f"{minio.url}/container"},
    }
    for name, value in variables[kind].items():
        monkeypatch.setenv(f"AWS_{name}", value)
    StoreClient(keyless).write(f"{folder}/object", b"1")
    (tmp_path / "erasures").write_bytes(b"sealed")
    store = asdict(keyless) | {"prefix": folder, "is_path_style": True}
    task = {"type": "StoreErasures"}
    transfer = json.dumps({"task": task, "store": store, "folder": str(tmp_path), "cell": 1}).encode()
    command = [sys.executable, "-m", "flowplane_engine.node.backup.s3"]
    subprocess.run(command, input=transfer, cwd=CHECKOUT / "engine", check=True)
    assert StoreClient(keyless).read(f"{folder}/erasures/sealed", max_bytes=9) == b"sealed"
    StoreClient(minio.store).write(f"{folder}/owner", b"7")
    subprocess.run([sys.executable, "-c", FIND_OWNER], input=transfer, cwd=CHECKOUT / "engine", check=True)
    if kind == "web identity":
        assert key_scope.find_scope(keyless).hours == 168
        (tmp_path / "token").write_text("canary")
        monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
        with pytest.raises(Temporary) as refused:
            key_scope.issue_key(keyless, folder, 1)
        failed = subprocess.run(command, input=transfer, cwd=CHECKOUT / "engine", check=False, capture_output=True)
        assert failed.stdout == b"store_refused"
        assert "canary" not in f"{failed.stderr} {refused.value.message} {refused.value.internal}"


def test_a_large_copy_is_continued(minio):
    source = FakeBucket({f"{(cluster_id := uuid4())}/1/1/snapshot": bytes(PART_BYTES + 1)})
    assert [copy_cluster(source, StoreClient(minio.store), cluster_id, seconds=0) for _ in range(2)] == [False, True]


def finish(cluster):
    while cluster.operations.filter(state__in=OPEN_STATES).exists():
        time.sleep(0.2)
        reconcile_now(cluster)
    assert set(cluster.operations.values_list("state", "error_message")) == {("succeeded", "")}
    return selectors.desired_of(reloaded(cluster), lifecycle=Lifecycle.RUNNING)


def settings_of(store):
    return {name: getattr(store, name) for name in ("endpoint", "region", "bucket", "access_key", "secret_key")}


@pytest.mark.usefixtures("region")
def test_a_region_gets_its_own_store_and_loses_nothing(alice, harness, minio, backup_store, settings):
    engines = LocalEngineHarness(replace(harness.settings, releases=settings.ENGINE_RELEASES))
    executor.BACKENDS["pretend"] = lambda slug: engines.with_settings(store=executor.store_of(slug))
    Region.objects.exclude(pk="pretend").delete()
    settings.BACKUP_STORE, old, new = settings_of(backup_store), StoreClient(backup_store), StoreClient(minio.store)
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request(stage="prod")).cluster
    desired, prefix = finish(cluster), f"{cluster.pk}/"

    def back_up(number):
        with client(engines, desired) as engine:
            engine.deploy()
            engine.create(number)
        services.back_up_cluster(actor=alice.actor, cluster_id=cluster.pk)
        finish(cluster)
        return cluster.backups.latest("number")

    def run_clock():
        StoreWatch()()
        StoredFolder.objects.update(due_at=Now(), since=Now() - timedelta(hours=2))
        store_keys.renew_due()
        store_upkeep.work_due()
        assert set(StoredFolder.objects.values_list("error", "poll_error")) == {("", "")}

    settings.REGION_STORES = {"pretend": settings_of(minio.store)}
    executor.backend_of.cache_clear()
    StoreWatch()()
    store_keys.renew_due()
    first = back_up(1)
    run_clock()
    finish(cluster)
    written = set(old.keys(prefix))
    assert f"{prefix}1/{first.number}/manifest.json" in written
    run_clock()
    run_clock()
    assert (written - set(new.keys(prefix)), list(old.keys(prefix))) == (set(), [])

    file, process = engines.folder(desired).store_key, engines.record(desired).process
    assert backup_store.secret_key not in file.read_text()
    outdated = file.read_text().replace("renew_at = ", "renew_at = -").replace("key_id = ", "key_id = expired")
    file.unlink()
    file.write_text(outdated)
    run_clock()
    second = back_up(2)
    logs = [it.read_text() for it in engines.folder(desired).path.glob("log/*.log")]
    assert (engines.record(desired).process, len(new.folders(f"{prefix}archive/"))) == (process, 1), logs

    clone = services.create_cluster(actor=alice.actor, request=cluster_request(name="b", from_backup=first.pk)).cluster
    finish(clone)
    services.restore_backup(actor=alice.actor, cluster_id=clone.pk, backup_id=second.pk)
    with client(engines, finish(clone)) as engine:
        assert engine.list_waiting() == {1, 2}
    assert any(new.keys(f"{clone.pk}/imports/"))
    run_clock()
    periodic.clean_up_store()
    assert not any(new.keys(f"{clone.pk}/imports/"))
