"""The default plans of a new installation. Pure."""

from __future__ import annotations

from dataclasses import dataclass, fields


@dataclass(frozen=True, slots=True)
class PlanTerms:
    """A plan's name and limits. Memory and disk are sums over all nodes, and None is no limit."""

    slug: str
    name: str
    max_clusters: int
    max_members: int
    max_credentials_per_cluster: int
    max_memory_mib: int | None = None
    max_disk_mib: int | None = None


LIMITS = tuple(field.name for field in fields(PlanTerms) if field.name.startswith("max_"))

# The memory fits a cluster of three small nodes and its copy.
FREE = PlanTerms("free", "Free", max_clusters=2, max_members=5, max_credentials_per_cluster=10, max_memory_mib=3840)
TEAM = PlanTerms("team", "Team", max_clusters=10, max_members=50, max_credentials_per_cluster=50)

STARTING_PLANS = (FREE, TEAM)
