"""The preconditions of moves and recoveries."""

from __future__ import annotations

from common.errors import Conflict, ControlPlaneError
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports
from provisioning.domain.situation import Situation
from provisioning.errors import NotAvailable, UnsupportedChange

_FIRST = FIRST_RELEASE_WITH[Feature.MOVES]


def movable(situation: Situation) -> ControlPlaneError | None:
    """A suspended cluster can move too, because its engine starts frozen."""
    if not supports(situation.release, Feature.MOVES):
        return UnsupportedChange(f"Release {situation.release} cannot move. Upgrade the cluster to {_FIRST} first.")
    if not situation.has_store:
        return UnsupportedChange("A move needs a backup store, and this cluster’s region has none.")
    if situation.former_engine and situation.former_engine.has_data:
        return UnsupportedChange("The former engine’s data cannot move. Delete that old data first.")
    if situation.region.unreachable_since or situation.region.maintenance_since:
        return NotAvailable("A cluster cannot move while its region is unreachable or in maintenance.")
    return None


def recoverable(situation: Situation) -> ControlPlaneError | None:
    """A recovery loses the latest work, so it needs an operator's declaration and a region that is still silent."""
    is_lost = situation.region.is_lost and situation.region.unreachable_since is not None
    if not is_lost and not situation.is_recovering:
        return Conflict("Only a cluster in a lost and unreachable region can be recovered. Move it instead.")
    for release in (situation.release, situation.rollout and situation.rollout.previous_release):
        if release and not supports(release, Feature.MOVES):
            return UnsupportedChange(
                f"An engine on release {release} cannot be told to stop: that needs an upgrade to {_FIRST}. Create a "
                "copy from its backups in another region instead."
            )
    return None
