"""Searches an organization's audit trail."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import connection
from django.db.models import CharField, Q, QuerySet
from django.db.models.functions import Cast

from common.errors import InvalidRequest
from provisioning.models import Backup, Operation
from tenants.actor import Actor
from tenants.models import AuditEvent, Credential
from tenants.paging import Page, Slice, position_of, slice_newest_first, slice_of
from tenants.roles import Permission
from tenants.selectors import FIRST_PAGE

_LOOKUPS = {
    "actor": "actor_label__icontains",
    "actor_id": "actor_id",
    "target_kind": "target_kind",
    "target_id": "target_id",
    "since": "at__gte",
    "until": "at__lt",
}


def audit_events_of(actor: Actor, page: Page = FIRST_PAGE) -> Slice[AuditEvent]:
    """Return the events that match the page's filters, which have the REST API's names. Newest first, one query."""
    actor.require(Permission.AUDIT_READ)
    trail = AuditEvent.objects.for_organization(actor.organization)
    events, after = trail.filter(_matching(actor, page.filters)), page.filters.get("after")
    if page.filters.get("order") != "asc":
        if after:
            raise InvalidRequest("“after” needs order=asc.", field="after")
        return slice_newest_first(events, Page(page.limit, page.cursor), time_field="at")
    position = position_of(page)
    if after and not (position := position or trail.filter(pk=after).values_list("at", "pk").first()):
        raise InvalidRequest("This organization has no such audit event. Use “since” instead.", field="after")
    if position:
        events = events.filter(at__gte=position[0]).exclude(at=position[0], pk__lte=position[1])
    return slice_of(list(_final(events).order_by("at", "pk")[: page.limit + 1]), page, time_field="at")


def _matching(actor: Actor, filters: Mapping[str, Any]) -> Q:
    wanted = Q(**{lookup: filters[name] for name, lookup in _LOOKUPS.items() if name in filters})
    if action := filters.get("action"):
        wanted &= Q(action__startswith=action[:-1]) if action.endswith("*") else Q(action=action)
    if cluster_id := filters.get("cluster"):
        wanted &= _about_cluster(actor, cluster_id)
    return wanted


def _about_cluster(actor: Actor, cluster_id: UUID) -> Q:
    wanted = Q(target_id=str(cluster_id))
    for rows in (
        Backup.objects.for_organization(actor.organization).filter(cluster=cluster_id),
        Operation.objects.for_organization(actor.organization).filter(cluster=cluster_id),
        Credential.objects.for_organization(actor.organization).filter(audience=cluster_id),
    ):
        wanted |= Q(target_id__in=rows.values(key_text=Cast("pk", CharField())))
    return wanted


def _final(events: QuerySet[AuditEvent]) -> QuerySet[AuditEvent]:
    """Leave out the time in which an open transaction may have written an event, which a follower would skip."""
    # A statement of its own: the events' snapshot must be taken afterwards.
    with connection.cursor() as cursor:
        cursor.execute("SELECT tenants_oldest_open_transaction()")
        return events.filter(at__lt=cursor.fetchone()[0])
