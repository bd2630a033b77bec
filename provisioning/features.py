"""What each kind of region can do with Flowplane's engine so far. Pure."""

from __future__ import annotations

from enum import StrEnum

from provisioning.errors import NotAvailableYet


class Feature(StrEnum):
    """Something that an engine or its region may not be able to do yet."""

    CLUSTERS = "clusters"
    BACKUPS = "backups"
    UPGRADES = "upgrades"
    SEVERAL_NODES = "several_nodes"


_REFUSALS = {
    Feature.CLUSTERS: "New clusters are not available in regions on Kubernetes yet.",
    Feature.BACKUPS: "Backups are not available yet.",
    Feature.UPGRADES: "Upgrades are not available yet.",
    Feature.SEVERAL_NODES: "Sizes with several nodes or partitions are not available yet.",
}

# Region.backend -> what does not work there yet. A kind that is not named, such as a region that tests keep in memory,
# can do everything: what is written for these features stays tested there.
MISSING: dict[str, frozenset[Feature]] = {
    "local": frozenset({Feature.SEVERAL_NODES}),
    "kubernetes": frozenset({Feature.SEVERAL_NODES}),
}


def is_available(feature: Feature, backend: str) -> bool:
    """Return whether regions of this kind have the feature."""
    return feature not in MISSING.get(backend, frozenset())


def refusal(feature: Feature) -> NotAvailableYet:
    """Return what is said to somebody who asks for a feature that is missing."""
    return NotAvailableYet(_REFUSALS[feature], feature=feature.value)


def require(feature: Feature, backend: str) -> None:
    """Raise `NotAvailableYet` unless regions of this kind have the feature."""
    if not is_available(feature, backend):
        raise refusal(feature)
