"""Decide which of a cluster's objects in the backup store have expired. Pure.

Backups and restore points share segments, so a segment expires only when nothing in the store refers to it any more.
What refers to it goes first, and the segment goes with a later listing. A request that has just read a restore point
therefore has time to store its pinned backup, and an interrupted cleanup never leaves a manifest without its segments.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from provisioning.backends.engine.stores.bucket import Version
from provisioning.backends.engine.stores.manifests import (
    Manifest,
    Point,
    chain_began_at,
    chain_of_folder,
    count_needed_segments,
    parse_point,
    parse_segment,
)

# Points outlast the offered times by this much, so that a time cannot expire while it is being pinned.
RETENTION_MARGIN = timedelta(hours=1)
# A new chain has no point until its snapshots are uploaded.
NEW_CHAIN_GRACE = timedelta(hours=1)
# A pinned backup's manifest is stored before its row is committed.
PIN_GRACE = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class ExpiryRules:
    """What the database says about a cluster's objects.

    Attributes:
        points_from: the time of the oldest restore point to keep, or None to keep none.
        is_archiving: an engine may be writing the archive, or will continue it when it is resumed.
        is_backing_up: an engine may be writing segments for a manifest that is not stored yet.
        is_restoring: an engine may still read a backup that was imported from another cluster.
        is_final: the cluster is gone, with every engine that its owner record could stop.
        kept: the numbers of the backups that are not removed.
        removed: the numbers of the removed backups. Any other number is unknown, and is kept.
        pinned_numbers: the numbers that pinned backups get. An unknown one is from a request that failed.
    """

    now: datetime
    points_from: datetime | None = None
    is_archiving: bool = False
    is_backing_up: bool = False
    is_restoring: bool = False
    is_final: bool = False
    kept: frozenset[int] = frozenset()
    removed: frozenset[int] = frozenset()
    pinned_numbers: Container[int] = ()

    def keeps_point(self, point: Point) -> bool:
        """Return whether a point is within the retention."""
        return self.points_from is not None and point.taken_at >= self.points_from

    def keeps_new_chain(self, chain: str) -> bool:
        """Return whether a chain may still be waiting for its first point."""
        began_at = chain_began_at(chain)
        return self.is_archiving and began_at is not None and began_at > self.now - NEW_CHAIN_GRACE

    def is_abandoned_pin(self, number: int) -> bool:
        """Return whether this is the number of a pinned backup that has no row."""
        return number in self.pinned_numbers and number not in self.kept and number not in self.removed


@dataclass(frozen=True, slots=True)
class FolderListing:
    """Objects of one cluster. Any may be left out, but a listing with segments needs all points and manifests.

    Attributes:
        backups: the objects in each backup's folder, by number.
        manifests: those of the backups that refer to a chain.
        has_unreadable_manifest: a backup's manifest is damaged or missing, so the segments that it needs are unknown.
    """

    points: Sequence[Version] = ()
    backups: Mapping[int, Sequence[Version]] = field(default_factory=dict)
    segments: Sequence[Version] = ()
    manifests: Sequence[Manifest] = ()
    has_unreadable_manifest: bool = False


def expired_objects(listing: FolderListing, rules: ExpiryRules) -> list[Version]:
    """Return what may be deleted now, points first. A key of an unknown form is never returned."""
    return [*expired_points(listing, rules), *expired_backups(listing, rules), *expired_segments(listing, rules)]


def expired_points(listing: FolderListing, rules: ExpiryRules) -> list[Version]:
    """Return the points before the retention, oldest first. An engine continues from the newest, so that one stays."""
    points = [(point, version) for version in listing.points if (point := parse_point(version.key))]
    points.sort(key=lambda pair: pair[0])
    newest_at = points[-1][0].taken_at if points and rules.is_archiving else None
    return [version for point, version in points if not rules.keeps_point(point) and point.taken_at != newest_at]


def expired_backups(listing: FolderListing, rules: ExpiryRules) -> list[Version]:
    """Return what is left of removed backups, such as their old versions, and abandoned pins."""

    def is_expired(number: int, version: Version) -> bool:
        is_old = version.modified_at is not None and version.modified_at < rules.now - PIN_GRACE
        return number in rules.removed or (rules.is_abandoned_pin(number) and is_old)

    return [version for number, found in listing.backups.items() for version in found if is_expired(number, version)]


def expired_segments(listing: FolderListing, rules: ExpiryRules) -> list[Version]:
    """Return the segments that no listed point or manifest needs."""
    if listing.has_unreadable_manifest or rules.is_backing_up:
        return []
    named = chains_of(listing.points)
    needed = count_needed_segments(listing.manifests)

    def is_expired(folder: str, number: int) -> bool:
        chain = chain_of_folder(folder)
        return chain not in named and number >= needed.get(folder, 0) and not rules.keeps_new_chain(chain)

    return [version for version in listing.segments if (found := parse_segment(version.key)) and is_expired(*found)]


def chains_of(points: Sequence[Version]) -> set[str]:
    """Return the chains that these points name."""
    return {point.chain for version in points if (point := parse_point(version.key))}
