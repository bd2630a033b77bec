"""Reads who gets a cluster's alerts by mail."""

from __future__ import annotations

from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet

from provisioning.models import AlertSubscription, Cluster
from tenants.actor import Actor, PrincipalKind
from tenants.roles import Permission


def gets_alert_mails(actor: Actor, cluster_id: UUID) -> bool:
    """Return whether the actor has subscribed to a cluster's alert mails. One statement."""
    return _query_subscriptions(actor).filter(cluster=cluster_id).exists()


def list_alert_mail_choices(actor: Actor) -> list[tuple[UUID, str, bool]]:
    """Return each cluster's id and name, newest first, and whether the actor gets its alert mails. One statement."""
    actor.require(Permission.CLUSTERS_READ)
    is_subscribed = Exists(_query_subscriptions(actor).filter(cluster=OuterRef("pk")))
    rows = Cluster.objects.for_actor(actor).filter(deleted_at=None)
    return list(rows.order_by("-created_at", "-pk").values_list("pk", "name", is_subscribed))


def _query_subscriptions(actor: Actor) -> QuerySet[AlertSubscription]:
    actor.require(Permission.WORKFLOWS_READ)
    if actor.kind is not PrincipalKind.PERSON:
        return AlertSubscription.objects.none()
    subscriptions = AlertSubscription.objects.for_organization(actor.organization)
    return subscriptions.filter(membership__user=UUID(actor.principal_id))
