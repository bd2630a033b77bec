"""Count the deletions that nobody requested, to stop a bug before it empties a region."""

from __future__ import annotations

from dataclasses import dataclass

from django.db.models import Exists, OuterRef, Q
from django.db.models.functions import Now

from provisioning.domain.enums import (
    OperationKind,
)
from provisioning.domain.spec import (
    Lifecycle,
)
from provisioning.models import Cluster, Operation
from tenants.actor import PrincipalKind

# The limit on concurrent unrequested deletions in a small region; see `unrequested_deletions`.
MAX_UNREQUESTED_DELETIONS = 3


@dataclass(frozen=True, slots=True)
class DeletionCounts:
    """A region's unrequested deletions that are due, its live clusters, and its deletion limit."""

    due: int
    live: int
    allowed: int


def unrequested_deletions(row: Cluster) -> DeletionCounts | None:
    """Return the region's counts if deleting this cluster would exceed the deletion limit, otherwise None.

    Requested deletions are always allowed. Unrequested deletions of more than three clusters and more than 1% of a
    region indicate a bug, so not even the first one runs. One query for a requested deletion, otherwise three.
    """
    requests = Operation.objects.filter(
        cluster=OuterRef("pk"), kind=OperationKind.DELETE, spec_generation=OuterRef("spec_generation")
    ).exclude(actor_kind=PrincipalKind.SYSTEM.value)
    # Flowplane deletes a restore test's copy without a request.
    exempt = Cluster.objects.filter(Q(drill_of__isnull=False) | Exists(requests))
    if exempt.filter(pk=row.pk).exists():
        return None
    region = Cluster.objects.managed().filter(region_id=row.region_id)
    due = region.filter(lifecycle=Lifecycle.DELETED).filter(Q(delete_after=None) | Q(delete_after__lte=Now()))
    counts = due.exclude(pk__in=exempt.values("pk")).count(), region.count()
    allowed = max(MAX_UNREQUESTED_DELETIONS, counts[1] // 100)
    return DeletionCounts(*counts, allowed) if counts[0] > allowed else None
