"""An in-memory bucket, and the objects that an engine writes to a bucket."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from uuid import UUID

from provisioning.backends.engine.stores.bucket import PART_BYTES, Bucket, Version
from provisioning.backends.engine.stores.manifests import COUNTED, EPOCH, MILLISECOND
from tests.engine_releases import CURRENT_RELEASE

PAGE = 1000

CountsAt = Sequence[tuple[datetime, Mapping[str, int]]]


@dataclass
class FakeBucket:
    """A bucket without versioning. It counts requests as S3 would, and calls `on_request` before each."""

    objects: dict[str, bytes] = field(default_factory=dict)
    modified_at: dict[str, datetime] = field(default_factory=dict)
    on_request: Callable[[], None] | None = None
    requests: int = 0

    def ensure_bucket(self) -> None:
        self._request()

    def keys(self, prefix: str) -> Iterator[str]:
        self._request()
        for index, key in enumerate(sorted(key for key in self.objects if key.startswith(prefix))):
            if index and index % PAGE == 0:
                self._request()
            yield key

    def sizes(self, prefix: str, *, after: str = "") -> Iterator[tuple[str, int]]:
        return ((key, len(self.objects.get(key, b""))) for key in self.keys(prefix) if key > after)

    def versions(self, prefix: str) -> Iterator[Version]:
        for key in self.keys(prefix):
            yield Version(key, modified_at=self.modified_at.get(key), size_bytes=len(self.objects.get(key, b"")))

    def folders(self, prefix: str, *, with_versions: bool = False) -> list[str]:
        self._request()
        rests = (key.removeprefix(prefix) for key in self.objects if key.startswith(prefix))
        return sorted({rest.partition("/")[0] for rest in rests if "/" in rest})

    def cluster_ids(self) -> set[UUID]:
        return {UUID(name) for name in self.folders("")}

    def find_tag(self, prefix: str) -> str:
        return " ".join(str(hash(self.objects[key])) for key in self.keys(prefix))

    def read(self, key: str, *, max_bytes: int, offset: int = 0) -> bytes | None:
        self._request()
        return self.objects[key][offset : offset + max_bytes] if key in self.objects else None

    def write(self, key: str, content: bytes) -> None:
        self._request()
        self.objects[key], self.modified_at[key] = content, datetime.now(UTC)

    def write_parts(self, key: str, size: int, read_part: Callable[[int], bytes], is_late: Callable[[], bool]) -> bool:
        self.write(key, b"".join(map(read_part, range(0, size, PART_BYTES))))
        return True

    def delete(self, versions: Sequence[Version]) -> None:
        if versions:
            self._request()
        for version in versions:
            self.objects.pop(version.key, None)

    def abort_uploads(self, prefix: str, *, before: datetime | None = None) -> None:
        self._request()

    def _request(self) -> None:
        self.requests += 1
        if self.on_request is not None:
            self.on_request()


def chain_of(began_at: datetime) -> str:
    return f"{began_at.astimezone(UTC):%Y%m%dT%H%M%S}Z-9f3a11c2"


def point_key(cluster_id: UUID, taken_at: datetime, chain: str) -> str:
    at = taken_at.astimezone(UTC)
    return f"{cluster_id}/points/{at:%Y-%m-%d/%H%M%S}.{at.microsecond // 1000:03}_{chain}.json"


def segment_key(cluster_id: UUID, chain: str, number: int) -> str:
    return f"{cluster_id}/archive/{chain}/{number:06}-{'a' * 16}-{'b' * 16}.tar.gz"


def manifest_of(
    taken_at: datetime,
    *,
    since: datetime,
    segments: int = 1,
    release: str = CURRENT_RELEASE,
    partitions: int = 1,
    counts: CountsAt | None = None,
    key_id: str = "",
) -> bytes:
    """Return the manifest of a backup or point in the chain that began at `since`."""
    document = {
        "format": 3,
        "release": release,
        "taken_at": (taken_at - EPOCH) // MILLISECOND,
        "snapshot_position": 1,
        "position": 2,
        "archive": {
            "chain": chain_of(since),
            "since": (since - EPOCH) // MILLISECOND,
            "segments": segments,
            "documents": [f"bucket-{key_id}", 1] if key_id else None,
            # Flowplane must keep the members that only the engine reads.
            "unknown": {"position": 3},
        },
        "counts": [
            {"at": (at - EPOCH) // MILLISECOND, **dict.fromkeys(COUNTED, 0), **numbers}
            for at, numbers in ([(since, {})] if counts is None else counts)
        ],
    }
    return json.dumps(document | ({"further_partitions": [{}] * (partitions - 1)} if partitions > 1 else {})).encode()


def write_point(
    bucket: Bucket,
    cluster_id: UUID,
    taken_at: datetime,
    *,
    since: datetime | None = None,
    segments: int = 1,
    release: str = CURRENT_RELEASE,
    partitions: int = 1,
    counts: CountsAt | None = None,
    key_id: str = "",
) -> str:
    """Write a restore point and its segments, and return its key. By default its chain began an hour before."""
    since = since or taken_at - timedelta(hours=1)
    for number in range(segments):
        bucket.write(segment_key(cluster_id, chain_of(since), number), b"log")
    key = point_key(cluster_id, taken_at, chain_of(since))
    content = manifest_of(
        taken_at, since=since, segments=segments, release=release, partitions=partitions, counts=counts, key_id=key_id
    )
    bucket.write(key, content)
    return key


def long_archive(cluster_id: UUID, until: datetime, *, days: int, chain_minutes: int = 1440) -> FakeBucket:
    """Return a bucket with an empty point for every minute, and one segment for every chain."""
    bucket, first = FakeBucket(), until - timedelta(days=days)
    for number in range(days * 1440 + 1):
        at = first + timedelta(minutes=number)
        if number % chain_minutes == 0:
            chain = chain_of(at - timedelta(minutes=1))
            bucket.objects[segment_key(cluster_id, chain, 0)] = b"log"
        bucket.objects[point_key(cluster_id, at, chain)] = b""
    return bucket
