"""A copy between stores can be cut off anywhere, and the target never offers what it cannot restore."""

import os
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from provisioning.backends.engine.stores.bucket import PART_BYTES
from provisioning.backends.engine.stores.copying import FolderCopy, copy_backup, copy_cluster
from provisioning.backends.engine.stores.manifests import DamagedManifest, parse_manifest
from provisioning.backends.engine.stores.store import StoreClient
from provisioning.domain.spec import BackupRef
from tests.provisioning.fake_bucket import FakeBucket, chain_of, manifest_of, segment_key, write_point

ID, NOW = uuid4(), datetime(2026, 5, 5, 12, tzinfo=UTC)
SINCE = NOW - timedelta(days=3)


@pytest.fixture
def source():
    bucket = FakeBucket({f"{ID}/owner": b"1", f"{ID}/erasures/sealed": b"one"})
    for day in range(3):
        write_point(bucket, ID, NOW - timedelta(days=day), since=SINCE, segments=9 - day)
    bucket.write(f"{ID}/1/7/manifest.json", manifest_of(NOW, since=SINCE, segments=2))
    return bucket


def test_every_step_of_a_copy_can_be_restored(source):
    target = FakeBucket()
    for _ in range(20):
        is_complete = copy_cluster(source, target, ID, seconds=0)
        for key, content in target.objects.items():
            if key.endswith(".json") and (manifest := parse_manifest(content, of=key)):
                assert {segment_key(ID, manifest.chain, n) for n in range(manifest.segments)} <= target.objects.keys()
        assert is_complete == (source.objects.keys() - target.objects.keys() == {f"{ID}/owner"})
    assert is_complete


def test_a_backup_takes_only_its_segments_and_the_latest_erasures(source):
    target = FakeBucket({f"{ID}/erasures/sealed": b"old"})
    assert copy_backup(source, target, BackupRef(ID, 7), seconds=60)
    assert (len(target.objects), target.objects[f"{ID}/erasures/sealed"]) == (4, b"one")
    del source.objects[segment_key(ID, chain_of(SINCE), 0)]
    for number in (7, 8):
        with pytest.raises(DamagedManifest, match="is missing"):
            copy_backup(source, FakeBucket(), BackupRef(ID, number), seconds=60)


def test_a_large_segment_is_continued_in_a_real_store(backup_store):
    key, real, back = segment_key(ID, chain_of(NOW), 0), StoreClient(backup_store), FakeBucket()
    real.ensure_bucket()
    source = FakeBucket({key: os.urandom(2 * PART_BYTES + 5)})
    assert [copy_cluster(source, real, ID, seconds=0) for _ in range(3)] == [False, False, True]
    assert copy_cluster(real, back, ID, seconds=60)
    assert back.objects == source.objects


@pytest.mark.parametrize(("present", "expected"), [(b"lo", b"log"), (b"xy", b"xy"), (b"logs", b"logs")])
def test_only_the_start_of_an_upload_is_replaced(source, present, expected):
    target = FakeBucket({(key := segment_key(ID, chain_of(SINCE), 0)): present})
    assert copy_cluster(source, target, ID, seconds=60)
    assert target.objects[key] == expected


def test_erasures_replace_a_later_copy_but_not_an_engines_later_ones(source):
    copy, key = FolderCopy(source, target := FakeBucket(), ID, 60), f"{ID}/erasures/sealed"
    digest = copy.copy_later_erasures()
    source.objects[key] = b"two"
    digest = copy.copy_later_erasures(digest)
    assert target.objects[key] == b"two"
    target.write(key, b"three")
    copy.copy_later_erasures(digest)
    assert target.objects[key] == b"three"


def test_unchanged_erasures_are_not_read_again(backup_store):
    real, target, key, tag = StoreClient(backup_store), FakeBucket(), f"{(cluster_id := uuid4())}/erasures/sealed", ""
    real.ensure_bucket()
    copy = FolderCopy(real, target, cluster_id, 60)
    assert not copy.copy_changed_erasures(tag)
    for content in (b"one", b"two"):
        real.write(key, content)
        tag, target.requests = copy.copy_changed_erasures(tag), 0
        assert (copy.copy_changed_erasures(tag), target.requests, target.objects[key]) == (tag, 0, content)
