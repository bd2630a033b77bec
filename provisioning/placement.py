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
class Place:
    """A region's input to placement.

    Attributes:
        labels: such as "country=de". A new cluster may require some of them.
        is_open: whether the region accepts new clusters.
        draining_since, maintenance_since, unreachable_since: None unless the region is in that state.
        cluster_count: clusters in any state. A deleted cluster counts until all its resources are gone.
        max_clusters: the limit; None if there is none.
    """

    slug: str
    labels: frozenset[str] = frozenset()
    is_open: bool = True
    draining_since: datetime | None = None
    maintenance_since: datetime | None = None
    silent_since: datetime | None = None
    placed: int = 0
    max_clusters: int | None = None

    @property
    def has_room(self) -> bool:
        """Whether the region is below its limit."""
        return self.max_clusters is None or self.placed < self.max_clusters

    @property
    def fill(self) -> Fraction | None:
        """The used share of the limit; None without a limit."""
        return Fraction(self.placed, max(self.max_clusters, 1)) if self.max_clusters is not None else None


def refusal(place: Place, labels: Iterable[str] = ()) -> str:
    """Return why a cluster cannot be created in this region, or "" if it can.

    A region that is in maintenance or unreachable still accepts a cluster that requests it. The cluster waits.
    """
    missing = sorted(set(labels) - place.labels)
    if missing:
        return f"it is not labelled {', '.join(missing)}"
    if place.draining_since is not None:
        return f"it has been draining since {minute(place.draining_since)} and accepts no new clusters"
    if not place.is_open:
        return "it accepts no new clusters"
    if not place.has_room:
        # Customers must not learn how many clusters others have.
        return "it is full"
    return ""


def exclusion(place: Place, labels: Iterable[str] = ()) -> str:
    """Return why automatic placement skips this region, or "" if it is a candidate."""
    if reason := refusal(place, labels):
        return reason
    if place.maintenance_since is not None:
        return f"it has been in maintenance since {minute(place.maintenance_since)}"
    if place.silent_since is not None:
        return f"it has been unreachable since {minute(place.silent_since)}"
    return ""


def choose(places: Iterable[Place], labels: Iterable[str] = ()) -> Place | None:
    """Return the least utilized candidate, or None. The slug breaks ties.

    Regions without a limit come last, ordered by cluster count.
    """
    required = tuple(labels)
    candidates = [region for region in places if not exclusion(region, required)]
    return min(candidates, key=_rank, default=None)


def why_none(places: Sequence[Place], labels: Iterable[str] = ()) -> str:
    """Return a message that gives the reason why each region was excluded."""
    required = tuple(labels)
    if not places:
        return "There is no region yet."
    reasons = "; ".join(
        f"{region.slug}: {exclusion(region, required)}" for region in sorted(places, key=lambda p: p.slug)
    )
    return f"No region can accept this cluster. {reasons}."


def minute(moment: datetime) -> str:
    """Format a time for messages."""
    return f"{moment:%Y-%m-%d %H:%M} UTC"


def _rank(region: Place) -> tuple[bool, Fraction, str]:
    utilization = region.fill
    return (utilization is None, Fraction(region.placed) if utilization is None else utilization, region.slug)
