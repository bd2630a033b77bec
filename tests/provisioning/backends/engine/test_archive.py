"""Reading an archive: its range, the restore point for a time, and pinning a time as a backup."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from traceback import format_exception
from typing import Any
from uuid import uuid4

import pytest

from common.errors import Temporary
from provisioning.backends.engine.stores.archive import (
    ArchiveRange,
    DamagedManifest,
    LogArchive,
    NearestTimes,
    RestorePoint,
)
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.backends.conftest import served_store
from tests.provisioning.fake_bucket import FakeBucket, chain_of, long_archive, manifest_of, point_key, write_point

CLUSTER = uuid4()
START = datetime(2026, 12, 24, 23, 0, tzinfo=UTC)
LONG_AGO = START - timedelta(days=30)
SECRET = "card 4111"


def minute(number: float) -> datetime:
    return START + timedelta(minutes=number)


@pytest.fixture
def bucket() -> FakeBucket:
    """Minutes 0 to 70 cross midnight. After a gap of days, minutes 5000 to 5010 follow."""
    bucket = FakeBucket()
    counts = [(minute(1), {"instances": 1}), (minute(5), {"instances": 5, "jobs": 2}), (minute(65), {"instances": 65})]
    write_point(bucket, CLUSTER, minute(10), since=minute(0), counts=counts[:2])
    write_point(bucket, CLUSTER, minute(70), since=minute(0), counts=counts)
    write_point(bucket, CLUSTER, minute(5010), since=minute(5000), release=LATER_RELEASE, partitions=3, counts=[])
    bucket.objects[f"{CLUSTER}/points/2026-12-24/notes.txt"] = b""
    bucket.objects[f"{CLUSTER}/points/2026-13-45/000000.000_{chain_of(START)}.json"] = b""
    return bucket


def find(bucket: FakeBucket, at: datetime, not_before: datetime = LONG_AGO) -> Any:
    return LogArchive(bucket, CLUSTER).find(at, not_before=not_before)


@pytest.mark.parametrize(
    ("not_before", "earliest"), [(-100, 0), (7, 7), (70, 70), (71, 5000), (5010, 5010), (5011, None)]
)
def test_the_range_begins_with_the_archive_or_the_retention(bucket, not_before, earliest):
    found = LogArchive(bucket, CLUSTER).range(not_before=minute(not_before))
    assert found == (None if earliest is None else ArchiveRange(minute(earliest), minute(5010)))


@pytest.mark.parametrize(("at", "instances"), [(0, 1), (1, 1), (4.9, 1), (5, 5), (10, 5), (11, 5), (65, 65), (70, 65)])
def test_a_time_has_the_counts_of_the_last_entry_before_it(bucket, at, instances):
    point = find(bucket, minute(at).astimezone(timezone(timedelta(hours=-9))))
    assert (point.at, point.release, point.partitions, point.counts.instances) == (
        minute(at),
        CURRENT_RELEASE,
        1,
        instances,
    )
    assert "instances" not in repr(point)


def test_a_point_gives_the_layout_of_its_time(bucket):
    point = find(bucket, minute(5000))
    assert (point.release, point.partitions, point.counts) == (LATER_RELEASE, 3, None)


@pytest.mark.parametrize(
    ("at", "not_before", "before", "after"),
    [
        (-1, -100, None, 0),
        (3, 7, None, 7),
        (71, -100, 70, 5000),
        (4999, -100, 70, 5000),
        (4999, 71, None, 5000),
        (5011, -100, 5010, None),
        (6000, 5011, None, None),
    ],
)
def test_a_time_without_a_point_gives_the_nearest_that_have_one(bucket, at, not_before, before, after):
    nearest = [None if number is None else minute(number) for number in (before, after)]
    assert find(bucket, minute(at), minute(not_before)) == NearestTimes(*nearest)
    assert all(isinstance(find(bucket, time, minute(not_before)), RestorePoint) for time in nearest if time)


def test_an_archive_of_50000_points_takes_few_requests():
    bucket = long_archive(CLUSTER, START, days=35)
    assert sum("/points/" in key for key in bucket.objects) > 50_000
    reader = LogArchive(bucket, CLUSTER)
    not_before = START - timedelta(days=34)
    for at in (not_before, START - timedelta(days=17)):
        write_point(bucket, CLUSTER, at, since=at - timedelta(minutes=1))
    bucket.requests = 0
    assert reader.range(not_before=not_before) == ArchiveRange(not_before, START)
    assert bucket.requests <= 6
    bucket.requests = 0
    assert isinstance(reader.find(START - timedelta(days=17, seconds=20), not_before=not_before), RestorePoint)
    assert bucket.requests <= 4


def changed(**members: Any) -> bytes:
    return json.dumps(json.loads(manifest_of(minute(10), since=minute(0))) | members).encode()


ARCHIVE = json.loads(changed())["archive"]
COUNTS = json.loads(changed())["counts"][0]
DAMAGE = {
    "not JSON": (SECRET.encode(), "is not JSON"),
    "not text": (b"\xff\xfe\xfd" + SECRET.encode(), "is not JSON"),
    "nested": (b"[" * 100_000, "is not JSON"),
    "a list": (json.dumps([SECRET]).encode(), "`format` is missing"),
    "large": (changed(padding=" " * 2**20), "larger than 1 MiB"),
    "later format": (changed(format=6), "format 6 is unknown"),
    "earlier format": (b'{"format": 2}', "does not match its name"),
    "release": (changed(release=SECRET), "`release` is missing or invalid"),
    "time": (changed(taken_at=10**30), "`taken_at` is out of range"),
    "other time": (changed(taken_at=5), "does not match its name"),
    "chain": (changed(archive=ARCHIVE | {"chain": SECRET}), "`chain` is missing or invalid"),
    "since": (changed(archive=ARCHIVE | {"since": 10**14}), "begins after it ends"),
    "no segment": (changed(archive=ARCHIVE | {"segments": 0}), "names no segment"),
    "text count": (changed(counts=[COUNTS | {"jobs": SECRET}]), "`jobs` is missing or invalid"),
    "true count": (changed(counts=[COUNTS | {"jobs": True}]), "`jobs` is missing or invalid"),
    "negative count": (changed(counts=[COUNTS | {"jobs": -1}]), "`jobs` is out of range"),
}


@pytest.mark.parametrize(("content", "problem"), DAMAGE.values(), ids=DAMAGE)
def test_a_damaged_point_is_named_and_never_quoted(bucket, content, problem):
    bucket.objects[point_key(CLUSTER, minute(10), chain_of(START))] = content
    with pytest.raises(DamagedManifest, match=f"restore point of 2026-12-24 23:10:00 UTC .*{problem}") as caught:
        find(bucket, minute(3))
    assert SECRET not in "".join(format_exception(caught.value)) + caught.value.internal
    assert caught.value.__context__ is None
    found = LogArchive(bucket, CLUSTER).range(not_before=LONG_AGO)
    assert found is not None
    assert isinstance(find(bucket, found.earliest), RestorePoint), "the rest of the archive is still offered"


@pytest.fixture
def fresh_store(tmp_path: Path) -> Iterator[BackupStore]:
    """A store that has not yet listed its folder, so that files can be put there directly."""
    with served_store(tmp_path) as store:
        yield store


def test_a_time_is_found_and_pinned_on_a_real_store(fresh_store: BackupStore, tmp_path: Path):
    store, cluster_id, midnight = StoreClient(fresh_store), uuid4(), minute(60)
    # More than a page, written latest first: some stores list by the time of writing.
    for number in range(1200, 0, -1):
        at = midnight + timedelta(minutes=number)
        path = tmp_path / "store" / fresh_store.bucket / point_key(cluster_id, at, chain_of(START))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(manifest_of(at, since=START))
    reader = LogArchive(store, cluster_id)
    assert reader.range(not_before=LONG_AGO) == ArchiveRange(START, minute(1260))
    assert LogArchive(store, uuid4()).range(not_before=LONG_AGO) is None

    point = reader.find(minute(1200.5), not_before=LONG_AGO)
    assert isinstance(point, RestorePoint)
    reader.pin(point, 77)

    pinned = store.read(f"{cluster_id}/1/77/manifest.json", max_bytes=10_000) or b""
    until = int(minute(1200.5).timestamp() * 1000)
    assert json.loads(pinned) == json.loads(manifest_of(minute(1201), since=START)) | {"until": until}
    store.delete([version for version in store.versions(f"{cluster_id}/points/") if version.key == point.source.key])
    with pytest.raises(Temporary, match="no longer has the restore point"):
        reader.pin(point, 78)
