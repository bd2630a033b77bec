"""Reads who gets a cluster's alerts by mail, and who gets mails about their tasks."""

from __future__ import annotations

from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet

from provisioning.domain.spec import Lifecycle
from provisioning.models import AlertSubscription, Cluster, TaskSubscription
from tenants.actor import Actor, PrincipalKind
from tenants.roles import TASK_ROLES, Permission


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


def gets_task_mails(actor: Actor, cluster_id: UUID) -> bool:
    """Return whether the actor has subscribed to a cluster's task mails. One statement."""
    return _query_own_task_subscriptions(actor).filter(cluster=cluster_id).exists()


def list_subscriptions_with_work(actor: Actor) -> list[TaskSubscription]:
    """Return the actor's subscriptions to the running clusters in which tasks wait. One statement."""
    clusters = Cluster.objects.for_actor(actor).filter(lifecycle=Lifecycle.RUNNING, deleted_at=None)
    return list(
        _query_own_task_subscriptions(actor)
        .filter(cluster__in=clusters, counter__gt=0)
        .select_related("cluster")
        .order_by("pk")
    )


def query_task_subscriptions() -> QuerySet[TaskSubscription]:
    """Return all subscriptions to running clusters, of members who may still work on tasks."""
    return TaskSubscription.objects.filter(
        cluster__lifecycle=Lifecycle.RUNNING,
        cluster__deleted_at=None,
        organization__suspension_reason="",
        organization__closes_at=None,
        membership__role__in=TASK_ROLES,
        membership__user__is_active=True,
        membership__user__closes_at=None,
    )


def _query_own_task_subscriptions(actor: Actor) -> QuerySet[TaskSubscription]:
    actor.require(Permission.TASKS_WORK)
    if actor.kind is not PrincipalKind.PERSON:
        return TaskSubscription.objects.none()
    return TaskSubscription.objects.for_organization(actor.organization).filter(
        membership__user=UUID(actor.principal_id)
    )
