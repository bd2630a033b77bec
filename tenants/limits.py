"""Limits: the clusters and stages to which a member, a group or an API credential is confined."""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from tenants.roles import VIEW_SCOPES, Permission

# Provisioning's stages, which this package cannot import.
STAGES = ("dev", "test", "stage", "prod")
MAX_CLUSTERS = 200

# Every other permission shows all clusters, as bills and the audit trail do, or can hand out access to them.
KEPT_WHILE_LIMITED = VIEW_SCOPES | {
    Permission.ORGANIZATION_READ,
    Permission.MEMBERS_READ,
    Permission.CLUSTERS_READ,
    Permission.CLUSTERS_WRITE,
    Permission.CLUSTERS_DELETE,
    Permission.CREDENTIALS_READ,
    Permission.CREDENTIALS_WRITE,
    Permission.MODELS_WRITE,
}

StoredLimits = dict[str, list[str]]


@dataclass(frozen=True, slots=True)
class Limits:
    """These clusters, and all clusters of these stages. Empty limits admit nothing; only None admits everything."""

    clusters: frozenset[UUID] = frozenset()
    stages: frozenset[str] = frozenset()

    @classmethod
    def from_json(cls, *stored: StoredLimits | None) -> Limits | None:
        """Return the union of those that are set, or None if none is."""
        if not (given := [it for it in stored if it is not None]):
            return None
        clusters = frozenset(UUID(key) for it in given for key in it["clusters"])
        return cls(clusters, frozenset(stage for it in given for stage in it["stages"]))

    def includes(self, other: Limits | None) -> bool:
        """Return whether these name every cluster and stage that the other limits admit."""
        return other is not None and other.clusters <= self.clusters and other.stages <= self.stages

    def within(self, other: Limits | None) -> Limits:
        """Return the clusters and stages that the other limits name too."""
        return self if other is None else Limits(self.clusters & other.clusters, self.stages & other.stages)

    def to_json(self) -> StoredLimits:
        """Return the form that the database and the API have."""
        return {"clusters": sorted(map(str, self.clusters)), "stages": sorted(self.stages)}


def summarize(limits: Limits | None) -> str:
    """Return limits as the audit trail records them."""
    if limits is None:
        return "all clusters"
    stored = limits.to_json()
    return ", ".join([*(f"stage {it}" for it in stored["stages"]), *stored["clusters"]]) or "no clusters"
