"""Reads who gets a cluster's alerts by mail."""

from __future__ import annotations

from uuid import UUID

from provisioning.models import AlertSubscription
from tenants.actor import Actor, PrincipalKind
from tenants.roles import Permission


def gets_alert_mails(actor: Actor, cluster_id: UUID) -> bool:
    """Return whether the actor has subscribed to a cluster's alert mails. One statement."""
    actor.require(Permission.WORKFLOWS_READ)
    if actor.kind is not PrincipalKind.PERSON:
        return False
    subscriptions = AlertSubscription.objects.for_organization(actor.organization)
    return subscriptions.filter(cluster=cluster_id, membership__user=UUID(actor.principal_id)).exists()
