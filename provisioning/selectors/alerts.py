"""Reads who gets a cluster's alerts by mail."""

from __future__ import annotations

from uuid import UUID

from provisioning.models import AlertSubscription
from tenants.actor import Actor, PrincipalKind
from tenants.roles import Permission


def gets_alert_mails(actor: Actor, cluster_id: UUID) -> bool:
    """Return whether the actor has subscribed to a cluster's alert mails. One statement."""
    return cluster_id in clusters_with_alert_mails(actor)


def clusters_with_alert_mails(actor: Actor) -> set[UUID]:
    """Return the ids of the clusters whose alert mails the actor gets. One statement."""
    actor.require(Permission.WORKFLOWS_READ)
    if actor.kind is not PrincipalKind.PERSON:
        return set()
    subscriptions = AlertSubscription.objects.for_organization(actor.organization)
    return set(subscriptions.filter(membership__user=UUID(actor.principal_id)).values_list("cluster", flat=True))
