"""Read a cluster's archive: which times can be restored, and what was running then. Pin a time as a backup.

Restore points are in one folder per day. A lookup lists the folders and at most a few days, so its cost does not
depend on the length of the archive.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from uuid import UUID

from common.errors import Temporary
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.encryption import KEY_ID_BYTES
from provisioning.backends.engine.stores.manifests import (
    BACKUP_KEY,
    DAY,
    EPOCH,
    ERASURES_KEY,
    MAX_MANIFEST_BYTES,
    MILLISECOND,
    Counts,
    DamagedManifest,
    Manifest,
    Point,
    chain_began_at,
    damaged,
    parse_manifest,
    parse_point,
)

__all__ = ["ArchiveRange", "Counts", "DamagedManifest", "LogArchive", "NearestTimes", "RestorePoint"]


@dataclass(frozen=True, slots=True)
class ArchiveRange:
    """The first and last time that can be restored. There may be gaps in between."""

    earliest: datetime
    latest: datetime


@dataclass(frozen=True, slots=True)
class RestorePoint:
    """A time that can be restored, with the layout that this needs. `counts` is None if the engine recorded none."""

    at: datetime
    release: str
    partitions: int
    counts: Counts | None = field(repr=False)
    source: Point = field(repr=False)
    cells: int = 1


@dataclass(frozen=True, slots=True)
class NearestTimes:
    """The times that can be restored on each side of one that cannot. None means that there is none on that side."""

    before: datetime | None
    after: datetime | None


class LogArchive:
    """One cluster's archive. `not_before` is the start of its retention; earlier times are never offered.

    The methods raise `Temporary` if the store fails, and `DamagedManifest` if the point that they need is damaged.
    """

    def __init__(self, bucket: Bucket, cluster_id: UUID) -> None:
        self._bucket, self._cluster_id = bucket, cluster_id

    def range(self, *, not_before: datetime) -> ArchiveRange | None:
        """Return the range of times that can be restored, or None if there is none. At most about eight requests."""
        points = _Points(self._bucket, self._cluster_id)
        first, last = points.first_from(not_before), points.last_before(None)
        if first is None or last is None:
            return None
        try:
            since = self._read(first)[1].since
        except DamagedManifest, _PointGone:
            # One point must not hide the whole archive. Asking for its time gives the error.
            since = min(first.taken_at + MILLISECOND, last.taken_at)
        return ArchiveRange(max(since, not_before), last.taken_at)

    def find(self, at: datetime, *, not_before: datetime) -> RestorePoint | NearestTimes:
        """Return the restore point for a time, or else the nearest times that have one. About as many requests."""
        points = _Points(self._bucket, self._cluster_id)
        after = None
        if point := points.first_from(_whole_milliseconds(max(at, not_before))):
            manifest = self._read(point)[1]
            after = max(manifest.since, not_before)
            if after <= at:
                counted = [counts for counts in manifest.counts if counts.at <= at] or manifest.counts[:1]
                counts = counted[-1] if counted else None
                return _describe_time(at, manifest, counts, point)
        previous = points.last_before(at) if at > not_before else None
        return NearestTimes(previous.taken_at if previous and previous.taken_at >= not_before else None, after)

    def extend_last(self, at: datetime, *, ends: object) -> RestorePoint | None:
        """Return the last restore point for a later time, if it has the logs up to `ends`, where they still end.

        With None, the caller knows in another way that it has everything.
        """
        if (point := _Points(self._bucket, self._cluster_id).last_before(at)) is None:
            return None
        manifest = self._read(point)[1]
        if ends is not None and list(manifest.ends) != ends:
            return None
        counts = manifest.counts[-1] if manifest.counts else None
        return _describe_time(at, manifest, counts, point)

    def find_last(self) -> RestorePoint | None:
        """Return the newest restore point that can be read, or None if there is none."""
        points = _Points(self._bucket, self._cluster_id)
        point = points.last_before(None)
        while point is not None:
            with suppress(DamagedManifest):
                manifest = self._read(point)[1]
                return _describe_time(point.taken_at, manifest, None, point)
            point = points.last_before(point.taken_at)
        return None

    def pin(self, point: RestorePoint, number: int) -> None:
        """Store a time as the backup with this new number. The cleanup then keeps its segments. Two requests."""
        document = json.loads(self._read(point.source)[0]) | {"until": (point.at - EPOCH) // MILLISECOND}
        content = json.dumps(document, separators=(",", ":")).encode()
        self._bucket.write(f"{self._cluster_id}/1/{number}/manifest.json", content)

    def delete_points_after(self, at: datetime) -> None:
        """Delete the later restore points. The cleanup then deletes their segments."""
        prefix = f"{self._cluster_id}/points/"
        days = (day for day in self._bucket.folders(prefix) if day >= day_of(at))
        found = (version for day in days for version in self._bucket.versions(f"{prefix}{day}/"))
        if later := [it for it in found if (point := parse_point(it.key)) and point.taken_at > at]:
            self._bucket.delete(later)

    def has_erasures(self) -> bool:
        """Return whether the engine has stored erasures, which every restore must apply. One request."""
        return any(self._bucket.keys(f"{self._cluster_id}/erasures/"))

    def find_oldest_start(self) -> datetime | None:
        """Return when the chain of the oldest restore point began, even an expired one. None if there is no point."""
        point = _Points(self._bucket, self._cluster_id).first_from(EPOCH)
        return (chain_began_at(point.chain) or EPOCH) if point else None

    def list_backups(self) -> set[int]:
        """Return the numbers of the backups that have a manifest. One request."""
        matches = map(BACKUP_KEY.fullmatch, self._bucket.keys(f"{self._cluster_id}/1/"))
        return {int(match[1]) for match in matches if match}

    def find_backup(self, number: int) -> Manifest | None:
        """Return a backup's manifest, unless it is missing, damaged or without a chain. One request."""
        with suppress(DamagedManifest):
            return self._read_backup(number)
        return None

    def find_backup_start(self, number: int) -> datetime:
        """Return when a backup's chain began, or `EPOCH` if its manifest does not say. One request."""
        if manifest := self.find_backup(number):
            return chain_began_at(manifest.chain) or EPOCH
        return EPOCH

    def list_backup_keys(self, number: int) -> frozenset[str] | None:
        """Return the ids of the keys that a backup's settings need, or None without its manifest. One request."""
        try:
            manifest = self._read_backup(number)
        except DamagedManifest:
            return None
        return manifest.key_ids if manifest else frozenset()

    def list_erasure_keys(self) -> frozenset[str]:
        """Return the ids of the keys that the erasures need, without which no backup can be restored."""
        names = filter(ERASURES_KEY.fullmatch, self._bucket.keys(f"{self._cluster_id}/erasures/"))
        beginnings = (self._bucket.read(name, max_bytes=KEY_ID_BYTES) for name in names)
        return frozenset(beginning.hex() for beginning in beginnings if beginning)

    def find_point_keys(self, *, not_before: datetime) -> dict[str, datetime]:
        """Return the time of the last restore point that needs each key.

        Keys change rarely, so this bisects: points between two that need the same keys are not read.
        """
        points = _Points(self._bucket, self._cluster_id)
        first, last = points.first_from(not_before), points.last_before(None)
        keys: dict[Point, frozenset[str]] = {}
        spans = [(first, last)] if first and last else []
        while spans:
            start, end = spans.pop()
            keys |= {point: self._list_point_keys(point) for point in {start, end} - keys.keys()}
            if keys[start] != keys[end] and (middle := points.between(start, end)):
                spans += [(start, middle), (middle, end)]
        return {key_id: point.taken_at for point in sorted(keys) for key_id in keys[point]}

    def _list_point_keys(self, point: Point) -> frozenset[str]:
        with suppress(DamagedManifest):
            return self._read(point)[1].key_ids
        return frozenset()

    def _read_backup(self, number: int) -> Manifest | None:
        content = self._bucket.read(f"{self._cluster_id}/1/{number}/manifest.json", max_bytes=MAX_MANIFEST_BYTES + 1)
        return parse_manifest(content or b"", of=f"backup {number}")

    def _read(self, point: Point) -> tuple[bytes, Manifest]:
        name = f"the restore point of {point.taken_at:%Y-%m-%d %H:%M:%S} UTC"
        content = self._bucket.read(point.key, max_bytes=MAX_MANIFEST_BYTES + 1)
        if content is None:
            raise _PointGone(f"The backup store no longer has {name}. Try again.")
        manifest = parse_manifest(content, of=name)
        if manifest is None or (manifest.taken_at, manifest.chain) != (point.taken_at, point.chain):
            raise damaged(name, "it does not match its name")
        if manifest.since > manifest.taken_at:
            raise damaged(name, "it begins after it ends")
        return content, manifest


class _PointGone(Temporary):
    """A point was deleted after it was listed."""


class _Points:
    """A cluster's restore points, listed day by day and each day once. Days are sorted here: not every store does."""

    def __init__(self, bucket: Bucket, cluster_id: UUID) -> None:
        self._bucket, self._prefix = bucket, f"{cluster_id}/points/"
        self._days = [name for name in bucket.folders(self._prefix) if DAY.fullmatch(name)]
        self._listed: dict[str, list[Point]] = {}

    def first_from(self, at: datetime) -> Point | None:
        days = (day for day in self._days if day >= day_of(at))
        return next((point for day in days for point in self._of_day(day) if point.taken_at >= at), None)

    def last_before(self, at: datetime | None) -> Point | None:
        days = (day for day in reversed(self._days) if at is None or day <= day_of(at))
        points = (point for day in days for point in reversed(self._of_day(day)))
        return next((point for point in points if at is None or point.taken_at < at), None)

    def between(self, start: Point, end: Point) -> Point | None:
        middle = start.taken_at + (end.taken_at - start.taken_at) / 2
        nearest = self.first_from(middle), self.last_before(middle)
        return next((point for point in nearest if point and start < point < end), None)

    def _of_day(self, day: str) -> list[Point]:
        if day not in self._listed:
            self._listed[day] = sorted(filter(None, map(parse_point, self._bucket.keys(f"{self._prefix}{day}/"))))
        return self._listed[day]


def day_of(at: datetime) -> str:
    """Return the name of the folder for the restore points of a time."""
    return at.astimezone(UTC).date().isoformat()


def _describe_time(at: datetime, manifest: Manifest, counts: Counts | None, point: Point) -> RestorePoint:
    return RestorePoint(_whole_milliseconds(at), manifest.release, manifest.partitions, counts, point, manifest.cells)


def _whole_milliseconds(at: datetime) -> datetime:
    return at.replace(microsecond=at.microsecond // 1000 * 1000)
