"""Mails the members who have asked for it when a cluster has new work for them.

Flowplane reads only a counter for each member, so a mail cannot name a task.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from common.errors import ControlPlaneError, NotPermitted
from provisioning import conditions, policy, selectors
from provisioning.domain.enums import ConditionType, is_true
from provisioning.errors import ViewUnreachable
from provisioning.models import TaskSubscription
from provisioning.selectors.alerts import query_task_subscriptions
from provisioning.selectors.clusters import is_within
from provisioning.workflows.contract import ROUTES
from provisioning.workflows.task_counters import fetch_counter
from tenants import audit, mail
from tenants import services as tenancy
from tenants.actor import Actor, PrincipalKind
from tenants.models import MailKind, Membership, OutgoingMail
from tenants.periodic import claim_each, isolating

CHECK_INTERVAL = timedelta(minutes=2)
# A cluster that does not respond costs a timeout, for which all others wait.
RETRY_INTERVAL = timedelta(minutes=10)
# The least time between two mails to one member about one cluster.
MAIL_INTERVAL = timedelta(hours=1)
CHECK_BATCH = 200


@transaction.atomic
def set_task_mails(*, actor: Actor, cluster_id: UUID, is_subscribed: bool) -> None:
    """Turn the actor's own mails about a cluster's tasks on or off. Raises `NotFound`, `NotPermitted` or `NoView`."""
    cluster = selectors.cluster(actor, cluster_id, for_tasks=True)
    members = Membership.objects.for_organization(actor.organization)
    member = members.filter(user=UUID(actor.principal_id)).first() if actor.kind is PrincipalKind.PERSON else None
    if member is None:
        raise NotPermitted("Only a member of the organization can get mails about tasks.")
    subscription: dict[str, Any] = {"organization_id": actor.organization, "cluster": cluster.row, "membership": member}
    if is_subscribed:
        route = ROUTES["get_task_counter"]
        policy.enforce(policy.release_refusal(cluster.situation.release, route.since, route.lack))
        _, has_changed = TaskSubscription.objects.get_or_create(**subscription)
    else:
        has_changed = bool(TaskSubscription.objects.filter(**subscription).delete()[0])
    if has_changed:
        action = "cluster.task_mails_started" if is_subscribed else "cluster.task_mails_stopped"
        audit.record(actor, action=action, target=cluster.row)


def check_due() -> None:
    """Read the counters that are due, and queue the mails. Calls the clusters. Safe to run concurrently."""
    due = query_due().select_related("cluster", "membership__user").order_by("check_at")
    for row in claim_each(due.all, "check_at", CHECK_INTERVAL, limit=CHECK_BATCH):
        with isolating(row.cluster):
            _check(row)


def _check(row: TaskSubscription) -> None:
    try:
        counter = fetch_counter(row)
    except ControlPlaneError as error:
        TaskSubscription.objects.filter(cluster=row.cluster_id).update(check_at=Now() + RETRY_INTERVAL)
        stored = conditions.from_json(row.cluster.conditions)
        is_available = is_true(stored, ConditionType.AVAILABLE)
        # A cluster that is down or lacks its history has an alert of its own.
        if is_available and not conditions.message_of(stored, ConditionType.HISTORY_KEPT):
            # The log must not get a cluster's own message, which may quote workflow state.
            raise ViewUnreachable("The task counters cannot be read.", internal=type(error).__name__) from None
    else:
        _record(row, counter)


def register_topic() -> None:
    """Tell the mail queue how to find the cluster of these mails."""
    mail.TOPIC_FINDERS[MailKind.TASKS_WAITING] = _find_topic


def query_due() -> QuerySet[TaskSubscription]:
    """Return the subscriptions whose counter is to be read."""
    return query_task_subscriptions().filter(check_at__lte=Now())


@transaction.atomic
def _record(row: TaskSubscription, counter: int) -> None:
    stored = TaskSubscription.objects.filter(pk=row.pk)
    stored.update(counter=counter)
    untold = stored.exclude(mailed_counter=counter).filter(Q(mailed_at=None) | Q(mailed_at__lte=Now() - MAIL_INTERVAL))
    if counter and untold.update(mailed_counter=counter, mailed_at=Now()):
        tenancy.queue_member_mail(kind=MailKind.TASKS_WAITING, member=row.membership, subject_id=str(row.pk))


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    rows = query_task_subscriptions().select_related("cluster", "membership")
    row = rows.filter(pk=UUID(queued.subject_id), counter__gt=0).first()
    if row is None or not is_within(row.membership.effective_limits, row.cluster_id):
        return None
    return mail.MailTopic(row.cluster.name, f"/clusters/{row.cluster_id}/view/tasks")
