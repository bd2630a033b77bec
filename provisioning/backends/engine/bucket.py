"""What archives and their cleanup need from a bucket. `store.StoreClient` provides it for S3."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

# Keeps each backend call short.
MAX_REMOVALS = 500


@dataclass(frozen=True, slots=True)
class Version:
    """One stored version of an object, or a delete marker. `version_id` is None in a bucket without versioning."""

    key: str
    version_id: str | None = None
    is_delete_marker: bool = False
    modified_at: datetime | None = None
    size_bytes: int = 0


class Bucket(Protocol):
    """Objects by key. Prefixes end with a slash. Every method raises `Temporary` if the store fails."""

    def keys(self, prefix: str) -> Iterator[str]:
        """Yield the keys of the readable objects under a prefix, in any order. One request per thousand."""

    def versions(self, prefix: str) -> Iterator[Version]:
        """Yield everything under a prefix, including old versions and delete markers. One request per thousand."""

    def folders(self, prefix: str, *, with_versions: bool = False) -> list[str]:
        """Return the sorted names of the folders directly under a prefix. A folder may turn out to be empty.

        `with_versions` includes the folders that hold only old versions and delete markers.
        """

    def read(self, key: str, *, max_bytes: int) -> bytes | None:
        """Return at most the first `max_bytes` of an object, or None if there is no such object."""

    def write(self, key: str, content: bytes) -> None:
        """Store an object."""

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
