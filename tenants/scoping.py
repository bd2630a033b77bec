"""Tenant isolation in two layers: query scoping here, and row-level security in the database.

The policies in `models/database/` read three transaction-local settings that identify the caller. The settings end
with the transaction. Each web request runs in one (`ATOMIC_REQUESTS`).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Self, TypeVar
from uuid import UUID

from django.db import connection, models
from django.db.models import Q

from common import pools
from tenants.actor import Actor
from tenants.limits import Limits

_Model = TypeVar("_Model", bound=models.Model)

LEAVE_SCOPE = (
    "SELECT set_config('flowplane.organization', '', true), set_config('flowplane.user', '', true),"
    " set_config('flowplane.presented', '', true)"
)


class OrganizationQuerySet(models.QuerySet[_Model]):
    """Base of every customer-owned model's query set."""

    # The lookup from a row to its cluster.
    cluster_path = "cluster"

    def for_organization(self, organization_id: UUID) -> Self:
        """Return only this organization's rows."""
        return self.filter(organization_id=organization_id)

    def for_actor(self, actor: Actor, via: str = "") -> Self:
        """Return the organization's rows whose cluster is within the actor's limits. `via` replaces `cluster_path`."""
        return self.for_organization(actor.organization).within(actor.limits, via)

    def within(self, limits: Limits | None, via: str = "") -> Self:
        """Return the rows whose cluster these limits admit. `provisioning.sql` has the same rule."""
        if limits is None:
            return self

        def admits(prefix: str) -> Q:
            return Q((f"{prefix}pk__in", limits.clusters)) | Q((f"{prefix}stage__in", limits.stages))

        own = f"{via or self.cluster_path}__".lstrip("_")
        # A restore test's copy has its original's data, so its own stage does not count.
        return self.filter((Q((f"{own}drill_of", None)) & admits(own)) | admits(f"{own}drill_of__cluster__"))


def scope(*, organization_id: UUID | None = None, user_id: UUID | None = None, presented: str | None = None) -> None:
    """Identify the caller to the database until the transaction ends. One statement.

    Omitted settings are unchanged. `presented` is the client id or invitation digest that the caller supplied, and
    gives access to only that row.
    """
    if organization_id is not None:
        pools.charge_to(organization_id)
    settings: dict[str, Any] = {
        "flowplane.organization": organization_id,
        "flowplane.user": user_id,
        "flowplane.presented": presented,
    }
    values = {name: str(value) for name, value in settings.items() if value is not None}
    if not values:
        return
    calls = ", ".join("set_config(%s, %s, true)" for _ in values)
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {calls}", [part for pair in values.items() for part in pair])


@contextmanager
def acting_in(organization_id: UUID) -> Iterator[None]:
    """Temporarily act in another organization, while creating it or accepting an invitation to it.

    On an exception, the rollback of the savepoint or transaction restores the setting.
    """
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_setting('flowplane.organization', true)")
        (before,) = cursor.fetchone() or ("",)
        scope(organization_id=organization_id)
        yield
        cursor.execute("SELECT set_config('flowplane.organization', %s, true)", [before or ""])


@contextmanager
def acting_as(user_id: UUID) -> Iterator[None]:
    """Temporarily see the rows of an account that is not the caller's. Like `acting_in`, it needs a transaction."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_setting('flowplane.user', true)")
        (before,) = cursor.fetchone() or ("",)
        scope(user_id=user_id)
        yield
        cursor.execute("SELECT set_config('flowplane.user', %s, true)", [before or ""])


def leave_scope() -> None:
    """Clear the scope, so that the policies hide all rows."""
    with connection.cursor() as cursor:
        cursor.execute(LEAVE_SCOPE)


def as_system() -> None:
    """Access all organizations until the transaction ends. Only for operators, metrics and readiness."""
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL ROLE flowplane_system")
