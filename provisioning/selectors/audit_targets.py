"""Finds what audit events are about."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import F, Q, Value

from billing.models import Invoice
from provisioning.models import Backup, Cluster, Operation
from tenants.actor import Actor
from tenants.models import (
    AuditEvent,
    Credential,
    Domain,
    Invitation,
    MemberGroup,
    Membership,
    ScimToken,
    ScimUser,
    Webhook,
)
from tenants.roles import Permission

_ALWAYS, _NO_NAME = Value(True), Value("")
# A target's kind -> its model, its name, and whether it has a page.
_NAMED: dict[str, tuple[Any, Any, Any]] = {
    "backup": (Backup, _NO_NAME, _ALWAYS),
    "cluster": (Cluster, F("name"), Q(deleted_at=None)),
    "credential": (Credential, F("name"), Q(revoked_at=None)),
    "domain": (Domain, F("name"), _ALWAYS),
    "invitation": (Invitation, F("email"), _ALWAYS),
    "invoice": (Invoice, F("number"), _ALWAYS),
    "membergroup": (MemberGroup, F("name"), _ALWAYS),
    "membership": (Membership, F("user__email"), _ALWAYS),
    "operation": (Operation, _NO_NAME, _ALWAYS),
    "scimtoken": (ScimToken, F("name"), _ALWAYS),
    "scimuser": (ScimUser, F("user_name"), _ALWAYS),
    "webhook": (Webhook, F("name"), _ALWAYS),
}
# The filters' menus must not grow with the organization's history.
_MENU_EVENTS = 20_000
_MENU_CLUSTERS = 500


class AuditedCluster(NamedTuple):
    """A cluster, which has no page once it is deleted."""

    id: UUID
    name: str
    deleted_at: datetime | None


def audited_clusters(actor: Actor, events: Iterable[AuditEvent]) -> dict[str, AuditedCluster]:
    """Return the cluster of each target that is or belongs to one, by the target's id. One query."""
    actor.require(Permission.AUDIT_READ)
    ids = {UUID(it.target_id) for it in events if it.target_kind in ("cluster", "backup", "operation", "credential")}
    clusters, own = Cluster.objects.for_organization(actor.organization), AuditedCluster._fields
    related = [f"cluster__{name}" for name in own]
    rows = (
        clusters.filter(pk__in=ids)
        .values_list("pk", *own)
        .union(
            clusters.filter(audience__credentials__in=ids).values_list("audience__credentials", *own),
            Backup.objects.for_organization(actor.organization).filter(pk__in=ids).values_list("pk", *related),
            Operation.objects.for_organization(actor.organization).filter(pk__in=ids).values_list("pk", *related),
        )
    )
    return {str(target): AuditedCluster(*cluster) for target, *cluster in rows}


def target_names(actor: Actor, events: Iterable[AuditEvent]) -> dict[str, tuple[str, bool]]:
    """Return the name of each target that still exists, and whether it has a page, by its id. One query."""
    actor.require(Permission.AUDIT_READ)
    queries = [
        model.objects.for_organization(actor.organization)
        .filter(pk__in=[it.target_id for it in events if it.target_kind == kind])
        .annotate(shown=name, has_page=has_page)
        .values_list("pk", "shown", "has_page")
        for kind, (model, name, has_page) in _NAMED.items()
        if any(it.target_kind == kind for it in events)
    ]
    rows = queries[0].union(*queries[1:]) if queries else ()
    return {str(pk): (name or "", has_page) for pk, name, has_page in rows}


def all_clusters(actor: Actor) -> list[AuditedCluster]:
    """Return the clusters by name, and then those that were deleted last. One query."""
    actor.require(Permission.AUDIT_READ)
    rows = Cluster.objects.for_organization(actor.organization).order_by("-deleted_at", "name")
    return [AuditedCluster(*row) for row in rows.values_list(*AuditedCluster._fields)[:_MENU_CLUSTERS]]


def recent_actions(actor: Actor) -> set[str]:
    """Return the actions of the latest events. One query."""
    actor.require(Permission.AUDIT_READ)
    trail = AuditEvent.objects.for_organization(actor.organization)
    latest = trail.order_by("-at").values("pk")[:_MENU_EVENTS]
    return set(trail.filter(pk__in=latest).values_list("action", flat=True).distinct())
