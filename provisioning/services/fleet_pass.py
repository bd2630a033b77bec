"""The one way in which a periodic job visits many clusters: a cluster's fault never keeps another from its turn."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from provisioning.errors import RegionUnreachable, StoreRefused, StoreUnavailable
from provisioning.models import Cluster
from tenants.periodic import isolating
from tenants.periodic.progress import Outcome


def is_regions_failure(error: Exception | None) -> bool:
    """Return whether the region itself or its store has failed. Any other error concerns only one cluster."""
    return isinstance(error, RegionUnreachable | StoreUnavailable) and not isinstance(error, StoreRefused)


@dataclass(slots=True)
class FleetPass:
    """One run of a job. It pauses a region that has failed, because each further visit would wait for a timeout."""

    paused_regions: set[str] = field(default_factory=set)

    def skips(self, row: Cluster) -> bool:
        """Return whether the cluster's region is paused for the rest of this pass."""
        return row.region_id in self.paused_regions

    @contextmanager
    def visit(self, row: Cluster) -> Iterator[Outcome]:
        """Record the block's failure as this cluster's, and go on. See `isolating`."""
        with isolating(row) as outcome:
            yield outcome
        self.note_error(row.region_id, outcome.error)

    def note_error(self, region_id: str, error: Exception | None) -> None:
        """Pause the region if an error is its own. Call this for an error that the job handles itself."""
        if is_regions_failure(error):
            self.paused_regions.add(region_id)
