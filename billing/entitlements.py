"""Checks of an organization's usage against its limits. The caller holds the lock that keeps the usage accurate."""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from django.db import connection

from billing.errors import LimitReached
from billing.plans import FREE, PlanTerms

# The columns are in the order of `PlanTerms`.
_SELECT_PLAN = """
SELECT plan.slug, plan.name,
    coalesce(own.max_clusters, plan.max_clusters),
    coalesce(own.max_members, plan.max_members),
    coalesce(own.max_credentials_per_cluster, plan.max_credentials_per_cluster),
    coalesce(own.max_memory_mib, plan.max_memory_mib),
    coalesce(own.max_disk_mib, plan.max_disk_mib)
FROM billing_plan AS plan LEFT JOIN billing_limitexception AS own ON own.organization_id = %(id)s
WHERE plan.slug = coalesce((SELECT plan_id FROM billing_subscription WHERE organization_id = %(id)s), %(free)s)
"""


def plan_of(organization_id: UUID) -> PlanTerms:
    """Return the organization's plan, with its exceptions applied. Without a subscription it is free. One query."""
    with connection.cursor() as cursor:
        cursor.execute(_SELECT_PLAN, {"id": organization_id, "free": FREE.slug})
        return PlanTerms(*cursor.fetchone())


def count_free_organizations(user_id: UUID) -> int:
    """Return how many organizations on the free plan a user owns, or was the first to own. One query."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT billing_count_free_organizations(%s)", [user_id])
        return int(cursor.fetchone()[0])


def require_below(limit: int, *, used: int, resource: str) -> None:
    """Raise `LimitReached` unless the limit allows one more resource."""
    if used >= limit:
        raise LimitReached(
            f"Your plan includes {limit} {resource}, and you have reached that limit. Delete one, or see the page "
            "“Plan” for a larger plan.",
            limit=limit,
            used=used,
        )


@dataclass(frozen=True, slots=True)
class Capacity:
    """How much memory or disk an organization uses, and how much it may use. Without a limit, anything fits."""

    resource: str
    used_mib: int
    limit_mib: int | None

    def fits(self, more_mib: int) -> bool:
        """Return whether there is room. What needs no more always fits, also above a limit that was lowered."""
        return self.limit_mib is None or more_mib <= max(0, self.limit_mib - self.used_mib)

    def require(self, more_mib: int) -> None:
        """Raise `LimitReached` unless there is room."""
        if not self.fits(more_mib):
            raise LimitReached(
                f"Your plan includes {self.limit_mib:,} MiB of {self.resource}. You use {self.used_mib:,} MiB, and "
                f"this needs {more_mib:,} MiB more. Shrink or delete a cluster, or see the page “Plan” for a "
                "larger plan.",
                limit=self.limit_mib,
                used=self.used_mib,
                resource=f"{self.resource}_mib",
            )
