"""What the preview of a move or recovery warns of."""

from __future__ import annotations

from common.errors import ControlPlaneError
from provisioning import policy
from provisioning.models import Cluster, Region
from provisioning.selectors.moves import find_recovery_source

# The preview of a region’s action names this many of its clusters.
MAX_NAMED = 25

REPEATS = (
    "Work after the recovered time is lost, and may repeat: completed jobs and user tasks are open again, timers fire "
    "again, sources read their records again, and exports and alerts are sent again. Clients must send later "
    "instances, messages and deployments again."
)
CUT_OFF = (
    "An old engine stops when it reaches the backup store or Flowplane. One that is cut off from both goes on with the "
    "workers that reach it, until their tokens expire, so those jobs may run twice."
)


def describe_move(row: Cluster, target: str, *, is_recovery: bool) -> list[str]:
    """Return the warnings for one cluster. For a recovery, this reads the store."""
    warnings = [describe_recovered_time(row, target), REPEATS, CUT_OFF] if is_recovery else []
    if lost := describe_lost_labels(row.region, Region.objects.get(pk=target)):
        warnings.append(lost)
    if row.moves.filter(old_region=target, is_recovery=True, has_old_engine=True).exists():
        warnings.append("The old engine’s files, which that region keeps from before a recovery, are deleted.")
    return warnings


def describe_lost_labels(source: Region, target: Region) -> str:
    """Warn if data goes to a region with fewer labels, or return ""."""
    missing = ", ".join(sorted({*source.labels} - {*target.labels}))
    return missing and (
        f"The region “{target.pk}” lacks {missing}, which “{source.pk}” has. Check that the data may go there."
    )


def describe_recovered_time(row: Cluster, target: str) -> str:
    """Say which time a recovery would bring back."""
    try:
        source = find_recovery_source(row, target)
    except ControlPlaneError:
        return "The backup store does not answer, so the recovery waits for it."
    if source is None:
        return "The backup store has no data of this cluster, so the recovery will fail."
    site = "second site" if source.is_second_site else "backup store"
    return f"The {site} has its data as of {policy.format_instant(source.at)}."
