"""List as little of a cluster's folder in the store as `expiry` needs, and delete what has expired.

An archive may have 50,000 points and as many segments, and is cleaned up every hour. So the usual cleanup lists only
the oldest day of points. All points are listed only before segments are deleted, which happens about once a day.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import islice
from time import monotonic
from uuid import UUID

from provisioning.backends.engine.stores import expiry
from provisioning.backends.engine.stores.archive import day_of
from provisioning.backends.engine.stores.bucket import MAX_REMOVALS, Bucket, Version
from provisioning.backends.engine.stores.expiry import ExpiryRules, FolderListing
from provisioning.backends.engine.stores.manifests import (
    DAY,
    MAX_MANIFEST_BYTES,
    DamagedManifest,
    Manifest,
    chain_began_at,
    damaged,
    parse_manifest,
    parse_point,
)

# So that one large archive does not hold up other clusters.
MAX_EXPIRED = 10 * MAX_REMOVALS
MAX_SEARCH_SECONDS = 300
PARALLEL_REQUESTS = 16
_TOO_SLOW = (
    f"The backup store did not list this cluster’s backups and segments within {MAX_SEARCH_SECONDS // 60} minutes. "
    "Unused segments are kept until the store is faster, or the cluster has fewer backups."
)


@dataclass(frozen=True, slots=True)
class CleanupPlan:
    """What one cleanup deletes, and what it has seen.

    Attributes:
        has_more: more expires as soon as these objects are gone.
        has_points: restore points remain.
        has_chains: the folder had segments before this cleanup.
        has_recent: something remains only because an engine or a request may still be working on it.
        has_imports: another cluster's backup remains until it is restored.
        backup_numbers: the backups that had a folder before this cleanup.
        error_message: why no segment can be deleted, or "".
    """

    expired: Sequence[Version] = ()
    has_more: bool = False
    has_points: bool = False
    has_chains: bool = False
    has_recent: bool = False
    has_imports: bool = False
    backup_numbers: frozenset[int] = frozenset()
    error_message: str = ""


class StoreFolder:
    """One cluster's folder in the store. The methods raise what `Bucket` raises."""

    def __init__(self, bucket: Bucket, cluster_id: UUID) -> None:
        self._bucket, self._prefix = bucket, f"{cluster_id}/"

    def plan_cleanup(self, rules: ExpiryRules, *, completed: Collection[int] = ()) -> CleanupPlan:
        """List the folder, and return what has expired. The backups numbered in `completed` must have a manifest."""
        top = self._folders("")
        folders = self._backup_folders(top)
        doubtful = [number for number in folders if number in rules.removed or rules.is_abandoned_pin(number)]
        backups = dict(_ask_each(lambda number: (number, self._versions(*folders[number])), doubtful[:MAX_REMOVALS]))
        points, later_days = self._oldest_points(rules) if "points" in top else ([], [])
        listing = FolderListing(points=points, backups=backups)
        chains = [name for name in self._folders("archive/") if chain_began_at(name)] if "archive" in top else []
        error_message = ""
        if unused := _unused_chains(chains, listing, rules, has_later_points=bool(later_days)):
            deadline = monotonic() + MAX_SEARCH_SECONDS
            try:
                manifests = self._manifests({*folders, *completed}, completed, deadline)
                listing = self._with_segments(
                    replace(listing, manifests=manifests), rules, unused, later_days, deadline
                )
            except DamagedManifest as error:
                listing = replace(listing, has_unreadable_manifest=True)
                error_message = f"{error.message} Unused segments are kept until that backup is repaired or deleted."
            except _TooSlow:
                error_message = _TOO_SLOW
        expired = expiry.expired_objects(listing, rules)
        # Every restore needs the erasures, so they go with the last backup or restore point.
        if "erasures" in top and not (folders or points or later_days or rules.is_archiving or rules.is_backing_up):
            expired += self._versions("erasures/")
        if "imports" in top and not rules.is_restoring:
            expired += self._versions("imports/")
        if rules.is_final:
            expired += self._versions("owner")
        gone = set(expired)
        remaining = expiry.chains_of([version for version in listing.points if version not in gone])
        frees_chains = bool(expiry.chains_of(listing.points) - remaining or expiry.expired_backups(listing, rules))
        has_new_pin = any(version not in gone for versions in backups.values() for version in versions)
        return CleanupPlan(
            expired=expired[:MAX_EXPIRED],
            has_more=len(expired) >= MAX_EXPIRED or frees_chains,
            has_points=bool(remaining or later_days),
            has_chains=bool(chains),
            has_imports="imports" in top and rules.is_restoring,
            has_recent=has_new_pin or any(rules.is_backing_up or rules.keeps_new_chain(name) for name in chains),
            backup_numbers=frozenset(folders),
            error_message=error_message,
        )

    def delete(self, versions: Sequence[Version]) -> None:
        """Delete versions in their order, and stop at the first batch that fails."""
        for start in range(0, len(versions), MAX_REMOVALS):
            self._bucket.delete(versions[start : start + MAX_REMOVALS])

    def delete_all(self, limit: int = MAX_REMOVALS) -> bool:
        """Delete up to `limit` objects of any kind. Return True if that was all."""
        versions = list(islice(self._bucket.versions(self._prefix), limit + 1))
        self.delete(versions[:limit])
        if len(versions) <= limit:
            self.abort_uploads()
        return len(versions) <= limit

    def abort_uploads(self, *, before: datetime | None = None) -> None:
        """Delete the parts of uploads that a killed engine left unfinished. They hold workflow data too."""
        self._bucket.abort_uploads(self._prefix, before=before)

    def is_empty(self) -> bool:
        """Return whether the store holds nothing of the cluster, not even an old version or a delete marker."""
        return next(self._bucket.versions(self._prefix), None) is None

    def measure_bytes(self, *, without_backups: Collection[int]) -> int:
        """Return the size of all objects and their old versions, except those in the folders of these backups."""
        skipped = {str(number) for number in without_backups}

        def is_skipped(version: Version) -> bool:
            partition, _, rest = version.key.removeprefix(self._prefix).partition("/")
            return partition in ("imports", "owner") or (_is_number(partition) and rest.partition("/")[0] in skipped)

        return sum(version.size_bytes for version in self._bucket.versions(self._prefix) if not is_skipped(version))

    def newest_point_at(self) -> datetime | None:
        """Return the time of the newest restore point, or None if there is none."""
        for day in reversed(self._days()):
            if points := [point for found in self._versions(f"points/{day}/") if (point := parse_point(found.key))]:
                return max(points).taken_at
        return None

    def _backup_folders(self, top: Sequence[str]) -> dict[int, list[str]]:
        """Return each backup's folders by its number. A former engine's backup has one for each partition."""
        found: dict[int, list[str]] = {}
        for partition in filter(_is_number, top):
            for name in filter(_is_number, self._folders(f"{partition}/")):
                found.setdefault(int(name), []).append(f"{partition}/{name}/")
        return found

    def _oldest_points(self, rules: ExpiryRules) -> tuple[list[Version], list[str]]:
        """List days until one has a point that is kept, or the batch is full. Also return the days that remain."""
        days = self._days()
        points: list[Version] = []
        # The newest of the listed points may be kept, so the batch needs one more.
        while days and len(points) <= MAX_EXPIRED:
            listed = [version for version in self._versions(f"points/{days.pop(0)}/") if parse_point(version.key)]
            points += listed
            if any(rules.keeps_point(point) for version in listed if (point := parse_point(version.key))):
                break
        return points, days

    def _manifests(self, numbers: Collection[int], completed: Collection[int], deadline: float) -> list[Manifest]:
        def read(number: int) -> Manifest | None:
            content = self._bucket.read(f"{self._prefix}1/{number}/manifest.json", max_bytes=MAX_MANIFEST_BYTES + 1)
            if content is None and number in completed:
                raise damaged(f"backup {number}", "it is missing")
            return None if content is None else parse_manifest(content, of=f"backup {number}")

        return [manifest for manifest in _ask_each(read, sorted(numbers), deadline) if manifest]

    def _with_segments(
        self,
        listing: FolderListing,
        rules: ExpiryRules,
        chains: Sequence[str],
        later_days: Sequence[str],
        deadline: float,
    ) -> FolderListing:
        """Add the segments of these chains that have expired, and the remaining points that prove it."""
        segments: list[Version] = []
        for listed in _ask_each(self._versions, [f"archive/{name}/" for name in chains], deadline):
            candidates = replace(listing, segments=listed)
            if (found := expiry.expired_segments(candidates, rules)) and later_days:
                days = _ask_each(self._versions, [f"points/{day}/" for day in later_days], deadline)
                points = [*listing.points, *(point for day in days for point in day)]
                listing, later_days = replace(listing, points=points), ()
                found = expiry.expired_segments(replace(candidates, points=points), rules)
            segments += found
            if len(segments) >= MAX_EXPIRED:
                break
        return replace(listing, segments=segments)

    def _days(self) -> list[str]:
        return [name for name in self._folders("points/") if DAY.fullmatch(name)]

    def _folders(self, path: str) -> list[str]:
        return self._bucket.folders(self._prefix + path, with_versions=True)

    def _versions(self, *paths: str) -> list[Version]:
        return [version for path in paths for version in self._bucket.versions(self._prefix + path)]


class _TooSlow(Exception):
    """The search for unused segments has used up its time."""


def _ask_each[Item, Result](
    ask: Callable[[Item], Result], items: Sequence[Item], deadline: float = math.inf
) -> Iterator[Result]:
    """Yield the results in order. Each round sends its requests together, and none begins after the deadline."""
    for start in range(0, len(items), PARALLEL_REQUESTS):
        if monotonic() >= deadline:
            raise _TooSlow
        with ThreadPoolExecutor(PARALLEL_REQUESTS) as threads:
            results = list(threads.map(ask, items[start : start + PARALLEL_REQUESTS]))
        yield from results


def _unused_chains(
    chains: Sequence[str], listing: FolderListing, rules: ExpiryRules, *, has_later_points: bool
) -> list[str]:
    """Return the chains that may have expired segments.

    Points that are not listed probably name the chains of the retention's first day and after. Those chains wait until
    that day has passed, so that all points are listed once a day, however many chains a busy cluster begins.
    """
    if rules.is_backing_up or len(expiry.expired_points(listing, rules)) >= MAX_EXPIRED:
        return []
    named = expiry.chains_of(listing.points)
    unused = [name for name in chains if name not in named and not rules.keeps_new_chain(name)]
    if not has_later_points or rules.points_from is None:
        return unused
    first_day = day_of(rules.points_from)
    return [name for name in unused if (began_at := chain_began_at(name)) and day_of(began_at) < first_day]


def _is_number(name: str) -> bool:
    return name.isascii() and name.isdecimal() and len(name) <= 18 and str(int(name)) == name
