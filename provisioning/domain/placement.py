"""Choose the region for a new cluster: the least utilized one that can accept it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from fractions import Fraction

# A Kubernetes cluster supports 10,000 Services, and each engine cluster uses two. The rest is left for other workloads.
KUBERNETES_CAP = 4000

MAX_LABELS = 20
LABEL = re.compile(r"[a-z0-9](?:[a-z0-9._-]{0,61}[a-z0-9])?=[a-z0-9](?:[a-z0-9._-]{0,61}[a-z0-9])?")


@dataclass(frozen=True, slots=True)
class RegionCapacity:
    """A region's input to placement.

    Attributes:
        labels: such as "country=de". A new cluster may require some of them.
        is_open: whether the region accepts new clusters.
        draining_since, maintenance_since, unreachable_since: None unless the region is in that state.
        cluster_count: clusters in any state. A deleted cluster counts until all its resources are gone.
        max_clusters: the limit; None if there is none.
        releases: the installed engine releases; None if they are unknown, or fetched on demand.
        unverified_releases: those that it has yet to fetch for the first time.
        is_reserved: only certain organizations may use it.
    """

    slug: str
    labels: frozenset[str] = frozenset()
    is_open: bool = True
    draining_since: datetime | None = None
    maintenance_since: datetime | None = None
    unreachable_since: datetime | None = None
    cluster_count: int = 0
    max_clusters: int | None = None
    releases: Sequence[str] | None = None
    unverified_releases: Sequence[str] = ()
    is_reserved: bool = False

    def has_release(self, version: str) -> bool:
        """Return whether the region can run a release, as far as that is known."""
        return version not in self.unverified_releases if self.releases is None else version in self.releases

    @property
    def has_room(self) -> bool:
        """Whether the region is below its limit."""
        return self.max_clusters is None or self.cluster_count < self.max_clusters

    @property
    def utilization(self) -> Fraction | None:
        """The used share of the limit; None without a limit."""
        return Fraction(self.cluster_count, max(self.max_clusters, 1)) if self.max_clusters is not None else None


def refusal_reason(region: RegionCapacity, labels: Iterable[str] = ()) -> str:
    """Return why a cluster cannot be created in this region, or "" if it can.

    A region that is in maintenance or unreachable still accepts a cluster that requests it. The cluster waits.
    """
    missing = sorted(set(labels) - region.labels)
    if missing:
        return f"it is not labelled {', '.join(missing)}"
    if region.draining_since is not None:
        return f"it has been draining since {format_minute(region.draining_since)} and accepts no new clusters"
    if not region.is_open:
        return "it accepts no new clusters"
    if not region.has_room:
        # Customers must not learn how many clusters others have.
        return "it is full"
    return ""


def exclusion_reason(region: RegionCapacity, labels: Iterable[str] = ()) -> str:
    """Return why automatic placement skips this region, or "" if it is a candidate."""
    if reason := refusal_reason(region, labels):
        return reason
    if region.maintenance_since is not None:
        return f"it has been in maintenance since {format_minute(region.maintenance_since)}"
    if region.unreachable_since is not None:
        return f"it has been unreachable since {format_minute(region.unreachable_since)}"
    return ""


def choose_region(regions: Iterable[RegionCapacity], labels: Iterable[str] = ()) -> RegionCapacity | None:
    """Return the least utilized candidate, or None. The slug breaks ties.

    Reserved regions come first, so pass only those of the organization.
    Regions without a limit come last, ordered by cluster count.
    """
    required = tuple(labels)
    candidates = [region for region in regions if not exclusion_reason(region, required)]
    return min(candidates, key=_rank, default=None)


def explain_no_region(regions: Sequence[RegionCapacity], labels: Iterable[str] = ()) -> str:
    """Return a message that gives the reason why each region was excluded."""
    required = tuple(labels)
    if not regions:
        return "No region is available to this organization. Ask an operator."
    reasons = "; ".join(
        f"{region.slug}: {exclusion_reason(region, required)}" for region in sorted(regions, key=lambda r: r.slug)
    )
    return f"No region can accept this cluster. {reasons}."


def format_minute(moment: datetime) -> str:
    """Format a time for messages."""
    return f"{moment:%Y-%m-%d %H:%M} UTC"


def _rank(region: RegionCapacity) -> tuple[bool, bool, Fraction, str]:
    utilization = region.utilization
    load = Fraction(region.cluster_count) if utilization is None else utilization
    return (not region.is_reserved, utilization is None, load, region.slug)
