"""Check that the store has every object of a backup. Segments are only listed, because they hold workflow data."""

from __future__ import annotations

from uuid import UUID

from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.manifests import (
    MAX_MANIFEST_BYTES,
    DamagedManifest,
    parse_manifest,
    parse_segment,
)


class BackupCheck:
    """Checks the backups of one cluster, and lists each chain once. It raises what `Bucket` raises."""

    def __init__(self, bucket: Bucket, cluster_id: UUID) -> None:
        self._bucket = bucket
        self._cluster_id = cluster_id
        self._segments: dict[str, set[tuple[str, int]]] = {}

    def is_complete(self, number: int) -> bool:
        """Return whether a backup has a readable manifest, and the objects that this names."""
        folder = f"{self._cluster_id}/1/{number}/"
        content = self._bucket.read(f"{folder}manifest.json", max_bytes=MAX_MANIFEST_BYTES + 1)
        try:
            manifest = parse_manifest(content or b"", of=f"backup {number}")
        except DamagedManifest:
            return False
        if manifest is None:
            # The first releases keep their files beside the manifest.
            return {f"{folder}snapshot", f"{folder}log"} <= set(self._bucket.keys(folder))
        stored = self._list_segments(manifest.chain)
        needed = manifest.needed_segments.items()
        return all((name, segment) in stored for name, count in needed for segment in range(count))

    def _list_segments(self, chain: str) -> set[tuple[str, int]]:
        if chain not in self._segments:
            sizes = self._bucket.sizes(f"{self._cluster_id}/archive/{chain}/")
            self._segments[chain] = {found for key, size in sizes if size and (found := parse_segment(key))}
        return self._segments[chain]
