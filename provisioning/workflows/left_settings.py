"""Finds and settles the exports, webhooks, Kafka sources and sender keys that a former member has left in a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from uuid import UUID

from common.errors import NotFound
from provisioning.domain.releases import is_at_least
from provisioning.selectors import ClusterDetail
from provisioning.workflows.changes import change
from provisioning.workflows.contract import ROUTES
from provisioning.workflows.reads import query
from tenants import audit
from tenants.actor import Actor
from tenants.models import AuditEvent, Departure, Membership
from tenants.roles import Permission
from tenants.services.departures import HANDED_OVER

_ID_PREFIXES = {"export": "ex_", "webhook": "wh_", "source": "so_", "sender_key": "sk_"}


def find_settings(actor: Actor, cluster: ClusterDetail, departure: Departure) -> Iterator[tuple[str, str]]:
    """Yield the kind and id of each unsettled setting that the cluster has. A clone may have its original's."""
    ids = set(departure.setting_ids) - list_handed_over(actor, departure, cluster.row.pk)
    for kind, prefix in _ID_PREFIXES.items():
        route = ROUTES[f"list_{kind}s"]
        if any(it.startswith(prefix) for it in ids) and is_at_least(cluster.situation.release, route.since):
            yield from ((kind, it["id"]) for it in query(actor, cluster, route.path)["items"] if it["id"] in ids)


def list_handed_over(actor: Actor, departure: Departure, cluster_id: UUID | None = None) -> set[str]:
    """Return the ids of the settings that were handed over since a departure, in one cluster or in any."""
    events = AuditEvent.objects.for_organization(actor.organization).filter(
        action=HANDED_OVER, at__gte=departure.created_at
    )
    if cluster_id:
        events = events.filter(target_id=str(cluster_id))
    return {it.changes[kind][1] for it in events for kind in _ID_PREFIXES if kind in it.changes}


def settle_setting(actor: Actor, cluster: ClusterDetail, kind: str, setting_id: str, heir: Membership | None) -> None:
    """Hand a setting over, or without an heir delete it."""
    actor.require(Permission.WORKFLOWS_WRITE)
    if heir:
        changes = {"email": (None, heir.user.email), "account": (None, heir.user_id), kind: (None, setting_id)}
        audit.record(actor, action="departure.item_handed_over", target=cluster.row, changes=changes)
    else:
        with suppress(NotFound):
            change(actor, cluster, f"delete_{kind}", setting_id)
