"""What is stored under one prefix: chains of segments, and the backups and restore points that refer to them."""

from __future__ import annotations

import hashlib
import itertools
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial, reduce
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.backup import segments
from flowplane_engine.node.backup.bucket import PARALLEL_REQUESTS
from flowplane_engine.node.backup.contents import (
    DAMAGED_BACKUPS,
    ERASURES_FILE,
    MANIFEST,
    NO_DIGEST,
    Manifest,
    Reason,
    TransferFailed,
)
from flowplane_engine.storage.backup_location import Keys, parse_owner
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.files import sync_tree

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from flowplane_engine.node.backup.bucket import Bucket
    from flowplane_engine.node.backup.contents import Chain
    from flowplane_engine.storage.backup_location import Source

_MAX_ERASURES_BYTES: Final = 64 * 1024 * 1024
_MAX_MANIFEST_BYTES: Final = 1024 * 1024
# A manifest from further in the future had a wrong clock, and is not the newest.
_MAX_CLOCK_DIFFERENCE_MS: Final = 60_000
# Headers make a small segment larger than its files.
_SEGMENT_OVERHEAD_BYTES: Final = 1024 * 1024
# The download, plus the two snapshots that a restore creates from it.
_COPIES_IN_A_RESTORE: Final = 3


class Archive:
    """Copies between the store and a folder. Every method raises `TransferFailed`, and the errors of `Bucket`."""

    def __init__(self, bucket: Bucket, prefix: str, folder: Path, placement: int | None = None, cell: int = 1) -> None:
        self._cell = cell
        self._placement = placement
        self._bucket = bucket
        self._keys = Keys(prefix)
        self._folder = folder
        self._segment_digests: dict[str, str] = {}
        self._listed_chains: dict[str, list[str]] = {}

    # Writing ----------------------------------------------------------------------------------------------------------

    def find_newest(self, *, reads_content: bool) -> None:
        """Write the newest manifest into the folder, unless there is none or its chain is damaged."""
        try:
            latest = read_wall_ms() + _MAX_CLOCK_DIFFERENCE_MS
            candidates = []
            for keys in (self._newest_points(), self._newest_backups()):
                for manifest in self._read_manifests(keys):
                    if manifest.taken_at <= latest:
                        candidates.append(manifest)
                        break
            newest = max(candidates, key=lambda manifest: manifest.taken_at, default=None)
            if newest is None or newest.archive is None:
                return
            if not self._is_intact(newest, reads_content=reads_content):
                self._note_damaged_backups(newest.archive, reads_content=reads_content)
                return
        except TransferFailed as error:
            # The chain may be intact. A new one would leave the time since its last restore point uncovered.
            if error.reason not in (Reason.BACKUP_DAMAGED, Reason.NEWER_FORMAT):
                raise
            return
        newest.write(self._folder)

    def _is_intact(self, manifest: Manifest, *, reads_content: bool) -> bool:
        """Each cell reads only its own content, but any node can list the segments of all."""
        try:
            if reads_content:
                for chain in _list_chains(manifest.list_needed(self._cell)):
                    self._read_chain(chain, None)
            else:
                for chain in _list_chains([manifest, *manifest.cells]):
                    self._trace(chain)
        except TransferFailed as error:
            if error.reason is not Reason.BACKUP_DAMAGED:
                raise
            return False
        return True

    def _note_damaged_backups(self, damaged: Chain, *, reads_content: bool) -> None:
        """Write which backups need the damaged part of a chain. Those that end before it can still be restored."""
        stored = self._list_backups()
        with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
            backups = list(pool.map(partial(self._find_backup_in, damaged), stored))
        numbers = []
        for number, backup in zip(stored, backups, strict=True):
            with suppress(TransferFailed):
                if backup and not self._is_intact(backup, reads_content=reads_content):
                    numbers.append(number)
        (self._folder / DAMAGED_BACKUPS).write_text(" ".join(map(str, numbers)))

    def _find_backup_in(self, chain: Chain, number: int) -> Manifest | None:
        """Return a backup's manifest if it can be read and refers to this chain."""
        with suppress(TransferFailed):
            backup = self._find_backup(number)
            if backup.archive and backup.archive.chain == chain.chain:
                return backup
        return None

    def append(self, number: int | None, *, writes_point: bool) -> None:
        """Add the folder's files to the chain that its manifest names, and store that as a backup or restore point."""
        self._check_number(number)
        manifest = Manifest.read(self._folder)
        chain = manifest.archive
        assert chain is not None
        if chain.segments:
            self._trace(chain)
        files = [self._folder / name for name in manifest.file_names if (self._folder / name).exists()]
        if size := sum(file.stat().st_size for file in files):
            chain.digest = self._upload_segment(chain, files)
            chain.segments += 1
            chain.size += size
        # Manifests come last, so that they refer only to what is there.
        self._check_owner()
        # This node may have been silent for so long that another one has written the backup.
        self._check_number(number)
        if writes_point:
            self._bucket.write(self._keys.point(manifest.taken_at, chain.name), manifest.encode())
        if number is not None:
            self._bucket.write(self._keys.backup(number) + MANIFEST, manifest.encode())
        manifest.write(self._folder)

    def store_erasures(self) -> None:
        """Replace the erasures. Without any backup nothing needs them, and no cleanup would delete them."""
        if self._bucket.list_folder(f"{self._keys.prefix}/"):
            self._check_owner()
            self._bucket.upload(self._keys.erasures(self._cell), self._folder / ERASURES_FILE)

    def download_erasures(self, *, needs_backup: bool = False) -> None:
        """Copy the erasures into the folder, if the store has any."""
        if needs_backup and not self._bucket.list_folder(f"{self._keys.prefix}/"):
            raise TransferFailed(Reason.BACKUP_MISSING)
        if erasures := self._bucket.read(self._keys.erasures(self._cell), _MAX_ERASURES_BYTES):
            (self._folder / ERASURES_FILE).write_bytes(erasures)

    def _check_number(self, number: int | None) -> None:
        if number is not None and self._read_manifest(self._keys.backup(number) + MANIFEST) is not None:
            raise TransferFailed(Reason.NUMBER_TAKEN)

    def _check_owner(self) -> None:
        """Fail if this engine has been replaced, because its restore points would mix with those of its successor."""
        if self._placement is not None:
            owner = parse_owner(self._bucket.read(self._keys.owner, _MAX_MANIFEST_BYTES) or b"")
            if (owner or 0) > self._placement:
                raise TransferFailed(Reason.REPLACED)

    def _upload_segment(self, chain: Chain, files: list[Path]) -> str:
        path = self._folder / "segment"
        segments.pack(files, path)
        with path.open("rb") as file:
            digest = segments.chain_digest(chain.digest, hashlib.file_digest(file, "sha256").hexdigest())
        name = segments.name_segment(chain.segments, chain.digest, digest)
        self._bucket.upload(self._keys.chain(chain.chain) + name, path)
        self._listed_chains.clear()
        return digest

    def _newest_points(self) -> Iterator[str]:
        for day in reversed(self._bucket.list_folder(self._keys.points)):
            yield from reversed(self._list_points(day))

    def _list_backups(self) -> list[int]:
        names = (name.removesuffix("/") for name in self._bucket.list_folder(self._keys.backups))
        return sorted((int(name) for name in names if name.isdecimal()), reverse=True)

    def _newest_backups(self) -> Iterator[str]:
        for number in self._list_backups():
            yield self._keys.backup(number) + MANIFEST

    def _read_manifests(self, keys: Iterator[str]) -> Iterator[Manifest]:
        """Leave out backups that were made from a restore point, whose numbers say nothing about their age."""
        for key in keys:
            manifest = self._read_manifest(key)
            if manifest and manifest.until is None:
                yield manifest

    # Reading ----------------------------------------------------------------------------------------------------------

    def has_backup(self, number: int) -> bool:
        """Return whether a manifest is there. Some stores show an empty one while it is written."""
        return bool(self._bucket.read(self._keys.backup(number) + MANIFEST, _MAX_MANIFEST_BYTES))

    def download(self, source: Source, spare_bytes: int) -> None:
        """Download a manifest and the files that this cell needs, and verify them. The folder may have some already."""
        if source.time is None:
            manifest = self._find_backup(source.number)
        else:
            manifest = self._find_time(source.time)
        needed = manifest.list_needed(self._cell)
        chains = _list_chains(needed)
        # The view's checkpoint is only unpacked, which takes half as many copies.
        size = sum(chain.size - chain.checkpoint_size // 2 for chain in chains)
        size += sum(file.size for part in needed for file in part.files.values())
        present = self._keep_starts_of(chains)
        available_bytes = shutil.disk_usage(self._folder).free + sum(chain.size for chain in present.values())
        if available_bytes < _COPIES_IN_A_RESTORE * size + spare_bytes:
            raise TransferFailed(Reason.DISK_FULL)
        for part in needed:
            if part.archive is None:
                self._download_own_files(part, source.number)
            else:
                self._download_chain(part.archive, part.file_names, present.get(part.archive.chain))
        manifest.write(self._folder)
        self.download_erasures()
        sync_tree(self._folder)

    def _keep_starts_of(self, chains: list[Chain]) -> dict[str, Chain]:
        """Return the chains in the folder if these continue them. Otherwise empty the folder."""
        if chains and (self._folder / MANIFEST).exists():
            present = _list_chains(Manifest.read(self._folder).list_needed(self._cell))
            with suppress(TransferFailed):
                if len(present) == len(chains) and all(map(self._is_start_of, present, chains, strict=True)):
                    return {chain.chain: chain for chain in present}
        for file in self._folder.iterdir():
            file.unlink()
        return {}

    def _is_start_of(self, start: Chain, chain: Chain) -> bool:
        return start.chain == chain.chain and self._trace(chain)[: start.segments] == self._trace(start)

    def _find_backup(self, number: int) -> Manifest:
        if (manifest := self._read_manifest(self._keys.backup(number) + MANIFEST)) is None:
            raise TransferFailed(Reason.BACKUP_MISSING)
        return manifest

    def _find_time(self, time: int) -> Manifest:
        """Return the first restore point from this time on, cut back to it."""
        start = self._keys.points_from(time)
        first_day = start.removeprefix(self._keys.points).partition("/")[0]
        days = (day for day in self._bucket.list_folder(self._keys.points) if day >= first_day)
        keys = itertools.chain.from_iterable(map(self._list_points, days))
        later = (key for key in keys if key >= start)
        point = next(self._read_manifests(later), None)
        if point is None or point.archive is None or point.archive.since > time:
            raise TransferFailed(Reason.TIME_NOT_ARCHIVED)
        point.until = time
        return point

    def _download_chain(self, chain: Chain, file_names: list[str], present: Chain | None) -> None:
        packed = self._folder / "segments"
        packed.mkdir()
        left_bytes = chain.size
        if present:
            left_bytes -= present.size
        for name in self._read_chain(chain, packed, present):
            left_bytes -= segments.unpack(packed / name, self._folder, file_names, left_bytes)
            (packed / name).unlink()
        packed.rmdir()

    def _download_own_files(self, manifest: Manifest, number: int) -> None:
        """Download a backup of format 1 or 2, which has its files beside its manifest."""
        for name in manifest.file_names:
            key = self._keys.backup(number) + name
            expected = manifest.files.get(name)
            if expected is None or self._bucket.download(key, self._folder / name, expected.size) != expected.sha256:
                raise TransferFailed(Reason.BACKUP_DAMAGED)

    def _read_chain(self, chain: Chain, target: Path | None, present: Chain | None = None) -> list[str]:
        """Verify a chain's segments after those `present`, keep them in any `target`, and return their names."""
        if present:
            skipped = present.segments
            digest = present.digest
        else:
            skipped = 0
            digest = NO_DIGEST
        names = self._trace(chain)[skipped:]
        folder = self._keys.chain(chain.chain)
        max_bytes = 2 * chain.size + _SEGMENT_OVERHEAD_BYTES

        def download(name: str) -> str:
            key = folder + name
            # Backups share segments, so checking several of them reads each segment once.
            if target or key not in self._segment_digests:
                file = target / name if target else None
                self._segment_digests[key] = self._bucket.download(key, file, max_bytes)
            return self._segment_digests[key]

        with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
            if reduce(segments.chain_digest, pool.map(download, names), digest) != chain.digest:
                raise TransferFailed(Reason.BACKUP_DAMAGED)
        return names

    def _trace(self, chain: Chain) -> list[str]:
        if chain.chain not in self._listed_chains:
            self._listed_chains[chain.chain] = self._bucket.list_folder(self._keys.chain(chain.chain))
        return segments.trace(chain, self._listed_chains[chain.chain])

    def _list_points(self, day: str) -> list[str]:
        folder = self._keys.points + day
        return [folder + name for name in self._bucket.list_folder(folder) if name.endswith(".json")]

    def _read_manifest(self, key: str) -> Manifest | None:
        content = self._bucket.read(key, _MAX_MANIFEST_BYTES)
        if content is None:
            return None
        # It may name segments that were stored after those listings.
        self._listed_chains.clear()
        return Manifest.decode(content)


def _list_chains(manifests: list[Manifest]) -> list[Chain]:
    return [manifest.archive for manifest in manifests if manifest.archive]
