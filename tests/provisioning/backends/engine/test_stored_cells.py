"""The backups of several cells are checked, copied and deleted with the segments and erasures of every cell."""

import json
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.backup_check import BackupCheck
from provisioning.backends.engine.stores.cleanup import StoreFolder
from provisioning.backends.engine.stores.copying import FolderCopy, copy_backup
from provisioning.backends.engine.stores.expiry import ExpiryRules
from provisioning.backends.engine.stores.manifests import DamagedManifest, parse_manifest
from provisioning.domain.spec import BackupRef
from tests.provisioning.fake_bucket import FakeBucket, chain_of, manifest_of, point_key, segment_key

ID = uuid4()
NOW = datetime(2026, 5, 5, 12, tzinfo=UTC)
SINCE = NOW - timedelta(days=3)
CHAIN = chain_of(SINCE)
BACKUP = f"{ID}/1/7/manifest.json"
ERASURES = {f"{ID}/erasures/sealed": b"first", f"{ID}/erasures/sealed-2": b"second"}


def list_segments(*counts):
    folders = zip(("index", "cell-1", "cell-2"), counts, strict=True)
    return {segment_key(ID, f"{CHAIN}/{name}", number) for name, count in folders for number in range(count)}


def write_manifest(bucket, key, taken_at, index, *of_cells):
    document = json.loads(manifest_of(taken_at, since=SINCE, segments=index, partitions=2))
    document["archive"]["chain"] += "/index"
    document |= {"format": 5, "cells": [{"archive": {"segments": count}} for count in of_cells]}
    bucket.objects |= dict.fromkeys(list_segments(index, *of_cells), b"log")
    bucket.write(key, json.dumps(document).encode())


@pytest.fixture
def source():
    bucket = FakeBucket(dict(ERASURES))
    write_manifest(bucket, BACKUP, SINCE, 2, 1, 3)
    write_manifest(bucket, point_key(ID, NOW, CHAIN), NOW, 5, 2, 4)
    return bucket


def test_a_backup_is_copied_with_exactly_what_it_needs(source):
    target = FakeBucket()

    assert copy_backup(source, target, BackupRef(ID, 7), seconds=60)

    assert target.objects.keys() == {BACKUP, *ERASURES, *list_segments(2, 1, 3)}
    assert BackupCheck(target, ID).is_complete(7)


@pytest.mark.parametrize("folder", ["index", "cell-1", "cell-2"])
def test_a_backup_is_damaged_without_a_segment_of_any_folder(source, folder):
    del source.objects[segment_key(ID, f"{CHAIN}/{folder}", 0)]

    assert not BackupCheck(source, ID).is_complete(7)
    with pytest.raises(DamagedManifest, match="a segment is missing"):
        copy_backup(source, FakeBucket(), BackupRef(ID, 7), seconds=60)


@pytest.mark.parametrize("cells", [None, [], [{}, {}], [{"archive": {"segments": 0}}] * 2])
def test_a_manifest_must_name_the_segments_of_its_cells(source, cells):
    document = json.loads(source.objects[BACKUP]) | {"cells": cells}

    with pytest.raises(DamagedManifest):
        parse_manifest(json.dumps(document).encode(), of="a backup")


def test_a_cleanup_keeps_the_segments_of_each_cell_while_a_point_or_backup_needs_them(source):
    def clean_up(**rules):
        folder = StoreFolder(source, ID)
        while expired := folder.plan_cleanup(ExpiryRules(NOW, **rules)).expired:
            folder.delete(expired)
        return set(source.objects)

    assert clean_up(points_from=SINCE) >= list_segments(5, 2, 4)
    assert clean_up() == {BACKUP, *ERASURES, *list_segments(2, 1, 3)}
    assert clean_up(removed={7}) == set()


def test_a_second_site_follows_each_cell_and_can_pin_a_time(source):
    target = FakeBucket()
    copy = FolderCopy(source, target, ID, 60)
    last = copy.copy_points_after("")
    later = NOW + timedelta(minutes=1)
    write_manifest(source, point_key(ID, later, CHAIN), later, 6, 3, 5)

    copy.copy_points_after(last)

    archive = LogArchive(target, ID)
    point = archive.find_last()
    assert point is not None
    assert (point.at, point.cells, point.partitions) == (later, 2, 2)
    archive.pin(point, 8)
    assert BackupCheck(target, ID).is_complete(8)


def test_the_erasures_of_each_cell_are_followed_on_their_own(source):
    first, second = ERASURES
    target = FakeBucket()
    copy = FolderCopy(source, target, ID, 60)
    tag = copy.copy_changed_erasures("")
    source.objects[second] = b"changed"
    copy.copy_changed_erasures(tag)
    assert target.objects == {first: b"first", second: b"changed"}

    target.objects.clear()
    digests = copy.copy_later_erasures()
    target.write(first, b"by the new engine")
    source.objects[second] = b"by the old engine"
    copy.copy_later_erasures(digests)
    assert target.objects == {first: b"by the new engine", second: b"by the old engine"}
