"""Copy a cluster's objects from one store to another.

Erasures go first, then segments, and last what refers to them. So all that the target offers can be restored, wherever
a copy is cut off. A call stops `seconds` after its first write, and the next one goes on from what the target has.
The object CLUSTER/owner belongs to its store, and is never copied. Neither is CLUSTER/imports/.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from itertools import islice
from uuid import UUID

from provisioning.backends.engine.stores.archive import day_of
from provisioning.backends.engine.stores.bucket import PART_BYTES, Bucket
from provisioning.backends.engine.stores.manifests import (
    EPOCH,
    ERASURES_KEY,
    MAX_MANIFEST_BYTES,
    DamagedManifest,
    Manifest,
    damaged,
    parse_manifest,
    parse_point,
    parse_segment,
)
from provisioning.domain.spec import BackupRef

PARALLEL_COPIES = 4
POINTS_PER_CALL = 100
# As much as an engine reads.
MAX_ERASURES_BYTES = 64 * 2**20
ERASURES = "erasures/sealed"
MANIFEST = "/manifest.json"


def copy_backup(source: Bucket, target: Bucket, backup: BackupRef, *, seconds: float, into: str = "") -> bool:
    """Copy one backup with all that it needs, with `into` before its keys. Return True once the target has it.

    Raises:
        DamagedManifest: the source lacks the backup or a part of it.
        Temporary: a store has failed.
    """
    copy = FolderCopy(source, target, backup.cluster_id, seconds, into)
    with suppress(CopyUnfinished):
        copy.copy_erasures()
        copy.copy_backup(backup.number)
        return True
    return False


def copy_cluster(source: Bucket, target: Bucket, cluster_id: UUID, *, seconds: float) -> bool:
    """Copy a cluster's folder. Return True once the target has all that the source had when the call began.

    That last call lists the whole folder in both stores. Raises `Temporary` if a store fails.
    """
    copy = FolderCopy(source, target, cluster_id, seconds)
    with suppress(CopyUnfinished):
        copy.copy_erasures()
        copy.copy_data()
        return True
    return False


class CopyUnfinished(Exception):
    """The time is up, or a listed object has changed. Another call goes on."""


class FolderCopy:
    """One call's work on a cluster's folder. The methods raise `CopyUnfinished`, and what `Bucket` raises."""

    def __init__(self, source: Bucket, target: Bucket, cluster_id: UUID, seconds: float, into: str = "") -> None:
        self._source, self._target, self._prefix = source, target, f"{cluster_id}/"
        self._seconds, self._into = seconds, into
        self._deadline: float | None = None
        # The keys that were not copied, because the target may have the only intact object.
        self.conflicts: set[str] = set()

    def copy_erasures(self) -> None:
        """Copy the erasures of each cell, which are the only objects that an engine overwrites."""
        for key in filter(ERASURES_KEY.fullmatch, self._source.keys(f"{self._prefix}erasures/")):
            self._copy_erasures_at(key)

    def _copy_erasures_at(self, key: str) -> str:
        """Copy one cell's erasures, unless they were cut short. Return the copy's digest, or ""."""
        if (content := self._source.read(key, max_bytes=MAX_ERASURES_BYTES)) is None:
            return ""
        if content != (present := self._target.read(self._into + key, max_bytes=MAX_ERASURES_BYTES)):
            if present and present.startswith(content):
                self.conflicts.add(key)
                return ""
            self._target.write(self._into + key, content)
        return sha256(content).hexdigest()

    def copy_changed_erasures(self, last_tag: str) -> str:
        """Copy the erasures unless the source's still have this tag. Return their tag."""
        if (tag := self._source.find_tag(self._prefix + ERASURES)) != last_tag:
            self.copy_erasures()
        return tag

    def copy_later_erasures(self, last_digests: str = "") -> str:
        """Copy each cell's erasures unless an engine has written later ones to the target.

        Return the digests of the copies that the target has now, for the next call.
        """
        written_at = self._list_erasures(self._target)
        digests = []
        for key, changed_at in self._list_erasures(self._source).items():
            present = self._target.read(self._into + key, max_bytes=MAX_ERASURES_BYTES) if last_digests else None
            digest = sha256(present or b"").hexdigest()
            # The time of a copy says nothing about the age of its content.
            if digest in last_digests.split():
                digests.append(self._copy_erasures_at(key) or digest)
            elif changed_at >= written_at.get(key, EPOCH):
                digests.append(self._copy_erasures_at(key))
        return " ".join(filter(None, digests))

    def _list_erasures(self, bucket: Bucket) -> dict[str, datetime]:
        """Return when each cell's erasures were last written, by their key."""
        times: dict[str, datetime] = {}
        for version in bucket.versions(f"{self._prefix}erasures/"):
            if ERASURES_KEY.fullmatch(version.key):
                times[version.key] = max(version.modified_at or EPOCH, times.get(version.key, EPOCH))
        return times

    def copy_points_after(self, last: str) -> str:
        """Copy the restore points after the one with this key, and return the newest key.

        Its cost does not grow with the archive. Without that point in the target, it copies only the newest one.
        """
        folder = f"{self._prefix}points/"
        days = [] if last else self._source.folders(folder)
        start = last or folder + max((day for day in days if day < day_of(datetime.now(UTC))), default="")
        # A point from a wrong clock would hide all that follow.
        latest = datetime.now(UTC) + timedelta(minutes=1)
        found = islice(self._source.sizes(folder, after=start), POINTS_PER_CALL if last else None)
        sizes = {key: size for key, size in found if (point := parse_point(key)) and point.taken_at <= latest}
        if not sizes:
            return last
        known = read_manifest(self._target, last) if last else None
        sizes = sizes if known else dict([max(sizes.items())])
        for chain in {point.chain for key in sizes if (point := parse_point(key))}:
            copied = known.needed_segments if known and known.chain == chain else {chain: 1}
            for name, count in copied.items():
                self._copy(self._find_missing(f"archive/{name}/", after=f"{count - 1:06}"))
        for key in sorted(sizes if known else self._select_missing(sizes, folder, start.removeprefix(folder))):
            self._copy_object(key, sizes[key])
        return max(sizes)

    def copy_backup(self, number: int) -> None:
        """Copy a backup's segments or own files, and then its manifest."""
        name = f"backup {number}"
        content = self._source.read(f"{self._prefix}1/{number}{MANIFEST}", max_bytes=MAX_MANIFEST_BYTES + 1)
        if content is None:
            raise damaged(name, "it is missing")
        if (manifest := parse_manifest(content, of=name)) and not self._copy_segments(manifest):
            raise damaged(name, "a segment is missing")
        self._copy_manifests_last(self._find_missing(f"1/{number}/"))

    def copy_data(self) -> None:
        """Copy all but the erasures."""
        top = self._source.folders(self._prefix)
        for name in top:
            if name not in ("points", "archive", "erasures", "imports"):
                self.copy_backups(name)
        if "points" in top:
            present = set(self._target.folders(f"{self._prefix}points/"))
            # The newest matter most. Days that are probably complete come last, so that most calls never list them.
            days = reversed(self._source.folders(f"{self._prefix}points/"))
            for day in sorted(days, key=present.__contains__):
                points = self._find_missing(f"points/{day}/")
                self._copy_chains({point.chain for key in points if (point := parse_point(key))})
                self._copy(points)
        if "archive" in top:
            self._copy_chains(self._source.folders(f"{self._prefix}archive/"))

    def copy_backups(self, partition: str = "1") -> None:
        """Copy all backups. A damaged one is copied as it is, so that it does not hold up the others."""
        missing = self._find_missing(f"{partition}/")
        for folder in sorted({key.rpartition("/")[0] for key in missing}, reverse=True):
            if folder + MANIFEST in missing and (manifest := read_manifest(self._source, folder + MANIFEST)):
                self._copy_segments(manifest)
            self._copy_manifests_last({key: size for key, size in missing.items() if key.rpartition("/")[0] == folder})

    def _copy_segments(self, manifest: Manifest) -> bool:
        """Copy the segments that a manifest needs. Return whether the source has them all."""
        folder = f"{self._prefix}archive/{manifest.chain}/"
        sizes = dict(self._source.sizes(folder))
        needed = manifest.needed_segments
        segments = {key: found for key in sizes if (found := parse_segment(key)) and found[1] < needed.get(found[0], 0)}
        self._copy(self._select_missing({key: sizes[key] for key in segments}, folder))
        return len(set(segments.values())) == sum(needed.values())

    def _copy_chains(self, chains: Iterable[str]) -> None:
        for chain in chains:
            self._copy(self._find_missing(f"archive/{chain}/"))

    def _copy_manifests_last(self, sizes: Mapping[str, int]) -> None:
        for is_manifest in (False, True):
            self._copy({key: size for key, size in sizes.items() if key.endswith(MANIFEST) == is_manifest})

    def _find_missing(self, path: str, *, after: str = "") -> dict[str, int]:
        folder = self._prefix + path
        return self._select_missing(dict(self._source.sizes(folder, after=after and folder + after)), folder, after)

    def _select_missing(self, sizes: Mapping[str, int], folder: str, after: str = "") -> dict[str, int]:
        found = self._target.sizes(self._into + folder, after=after and self._into + folder + after) if sizes else ()
        present = {key.removeprefix(self._into): size for key, size in found}
        differing = {key: size for key, size in sizes.items() if present.get(key) != size}
        self.conflicts.update(
            key for key, size in differing.items() if key in present and not self._may_replace(key, size, present[key])
        )
        return {key: size for key, size in differing.items() if key not in self.conflicts}

    def _may_replace(self, key: str, size: int, present_size: int) -> bool:
        """A backup that is tried again gets another manifest, and some stores keep the start of a broken upload."""
        if key.endswith(MANIFEST) and read_manifest(self._source, key):
            return True
        return present_size < size and all(
            (self._source.read(key, max_bytes=PART_BYTES, offset=offset) or b"").startswith(
                self._target.read(self._into + key, max_bytes=PART_BYTES, offset=offset) or b""
            )
            for offset in range(0, present_size, PART_BYTES)
        )

    def _copy(self, sizes: Mapping[str, int]) -> None:
        keys = sorted(sizes)
        with ThreadPoolExecutor(PARALLEL_COPIES) as pool:
            for start in range(0, len(keys), PARALLEL_COPIES):
                if self._is_late():
                    raise CopyUnfinished
                self._deadline = self._deadline or time.monotonic() + self._seconds
                list(pool.map(lambda key: self._copy_object(key, sizes[key]), keys[start : start + PARALLEL_COPIES]))

    def _copy_object(self, key: str, size: int) -> None:
        def read_part(offset: int) -> bytes:
            part = self._source.read(key, max_bytes=PART_BYTES, offset=offset)
            if part is None or len(part) != min(PART_BYTES, size - offset):
                raise CopyUnfinished
            return part

        if size <= PART_BYTES:
            self._target.write(self._into + key, read_part(0))
        elif not self._target.write_parts(self._into + key, size, read_part, self._is_late):
            raise CopyUnfinished

    def _is_late(self) -> bool:
        return self._deadline is not None and time.monotonic() >= self._deadline


def read_manifest(bucket: Bucket, key: str) -> Manifest | None:
    """Return the manifest of a backup or point, or None if it is missing, damaged or refers to no chain."""
    with suppress(DamagedManifest):
        return parse_manifest(bucket.read(key, max_bytes=MAX_MANIFEST_BYTES + 1) or b"", of="a backup")
    return None
