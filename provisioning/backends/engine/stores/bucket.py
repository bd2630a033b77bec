"""What archives and their cleanup need from a bucket. `store.StoreClient` provides it for S3."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol
from uuid import UUID

# Keeps each backend call short.
MAX_REMOVALS = 500
# S3 allows 10,000 parts, so an object may have 78 GiB.
PART_BYTES = 8 * 2**20


@dataclass(frozen=True, slots=True)
class Version:
    """One stored version of an object, or a delete marker. `version_id` is None in a bucket without versioning."""

    key: str
    version_id: str | None = None
    is_delete_marker: bool = False
    modified_at: datetime | None = None
    size_bytes: int = 0


class Bucket(Protocol):
    """Objects by key. Every method raises `Temporary` if the store fails."""

    def keys(self, prefix: str) -> Iterator[str]:
        """Yield the keys of the readable objects under a prefix, in any order. One request per thousand."""

    def sizes(self, prefix: str, *, after: str = "") -> Iterator[tuple[str, int]]:
        """Yield the keys that sort after `after` as `keys` does, each with its size."""

    def versions(self, prefix: str) -> Iterator[Version]:
        """Yield everything under a prefix, including old versions and delete markers. One request per thousand."""

    def folders(self, prefix: str, *, with_versions: bool = False) -> list[str]:
        """Return the sorted names of the folders directly under a prefix. A folder may turn out to be empty.

        `with_versions` includes the folders that hold only old versions and delete markers.
        """

    def cluster_ids(self) -> set[UUID]:
        """Return the ids of the clusters that have anything in the store."""

    def find_tag(self, prefix: str) -> str:
        """Return a text that changes when any object under a prefix does, or "" if there is none. One small request."""

    def read(self, key: str, *, max_bytes: int, offset: int = 0) -> bytes | None:
        """Return at most `max_bytes` of an object from `offset` on, or None if there is no such object."""

    def write(self, key: str, content: bytes) -> None:
        """Store an object."""

    def write_parts(self, key: str, size: int, read_part: Callable[[int], bytes], is_late: Callable[[], bool]) -> bool:
        """Store a large object that never changes. `read_part` takes an offset, and returns up to `PART_BYTES`.

        Return False if it has stopped because it is late. The next call then continues the upload.
        """

    def delete(self, versions: Sequence[Version]) -> None:
        """Delete these versions permanently.

        Raises:
            Permanent: the key lacks a right, or Object Lock holds a version. Others may have been deleted.
        """

    def abort_uploads(self, prefix: str, *, before: datetime | None = None) -> None:
        """Delete the parts of unfinished uploads under a prefix: all, or those that began before a time.

        No listing of objects shows them. This does nothing if the store, or its key, cannot list uploads.

        Raises:
            Permanent: the key may list uploads, but may not abort them.
        """
