"""Mails the members who have asked for it when a cluster needs attention, and when it is well again.

Flowplane knows only a cluster's `attention`, a number, so a mail cannot name a process.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from common.errors import NotPermitted
from provisioning import selectors
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import Lifecycle
from provisioning.models import AlertSubscription, Cluster, Release
from provisioning.selectors.clusters import is_within
from tenants import audit, mail
from tenants import services as tenancy
from tenants.actor import Actor, PrincipalKind
from tenants.models import MailKind, Membership, OutgoingMail
from tenants.periodic import skip_locked
from tenants.roles import PERMISSIONS, Permission

# The least time between two mails to one member about one cluster.
MAIL_INTERVAL = timedelta(minutes=15)
# The same for a further alert of a cluster that has not been well since the last mail.
FURTHER_ALERT_INTERVAL = timedelta(hours=4)
MAIL_BATCH = 200

# On Kubernetes no watch reports an alert, and an idle cluster is observed every five minutes at best.
MAX_OBSERVATION_AGE = timedelta(minutes=2)
# Each observation takes a dozen requests to an API server.
OBSERVATION_BATCH = 5

_READERS = [role.value for role, permissions in PERMISSIONS.items() if Permission.WORKFLOWS_READ in permissions]


@transaction.atomic
def set_alert_mails(*, actor: Actor, cluster_id: UUID, is_subscribed: bool) -> None:
    """Turn the actor's own mails about a cluster on or off. Raises `NotFound` or `NotPermitted`."""
    cluster = selectors.cluster(actor, cluster_id).row
    actor.require(Permission.WORKFLOWS_READ)
    members = Membership.objects.for_organization(actor.organization)
    member = members.filter(user=UUID(actor.principal_id)).first() if actor.kind is PrincipalKind.PERSON else None
    if member is None:
        raise NotPermitted("Only a member of the organization can get alerts by mail. A program can use a webhook.")
    subscription: dict[str, Any] = {"organization_id": actor.organization, "cluster": cluster, "membership": member}
    if is_subscribed:
        _, has_changed = AlertSubscription.objects.get_or_create(**subscription)
    else:
        has_changed = bool(AlertSubscription.objects.filter(**subscription).delete()[0])
    if has_changed:
        action = "cluster.alert_mails_started" if is_subscribed else "cluster.alert_mails_stopped"
        audit.record(actor, action=action, target=cluster)


def enqueue_unobserved() -> int:
    """Enqueue the idle clusters with subscribers that have gone unobserved the longest, and return their number."""
    idle = Cluster.objects.live().filter(
        pk__in=_active().values("cluster"), failures=0, due_at__gt=Now(), observed_at__lt=Now() - MAX_OBSERVATION_AGE
    )
    oldest = list(idle.order_by("observed_at").values_list("pk", flat=True)[:OBSERVATION_BATCH])
    return idle.filter(pk__in=oldest).update(due_at=Now())


def query_due() -> QuerySet[AlertSubscription]:
    """Return the subscriptions whose last mail is outdated."""
    is_well, was_well = Q(cluster__attention=0), Q(mailed_attention=0)
    has_changed = (is_well ^ was_well) & (Q(mailed_at=None) | Q(mailed_at__lte=Now() - MAIL_INTERVAL))
    has_further = Q(cluster__attention__gt=F("mailed_attention"), mailed_at__lte=Now() - FURTHER_ALERT_INTERVAL)
    return _active().filter(has_changed | has_further)


@transaction.atomic
def queue_due_mails() -> int:
    """Queue a mail for each of those, and return their number. Safe to run concurrently."""
    due = list(skip_locked(query_due().select_related("cluster", "membership__user"))[:MAIL_BATCH])
    for row in due:
        attention = row.cluster.attention
        AlertSubscription.objects.filter(pk=row.pk).update(mailed_attention=attention, mailed_at=Now())
        tenancy.queue_member_mail(kind=_kind_of(attention), member=row.membership, subject_id=str(row.pk))
    return len(due)


def register_topics() -> None:
    """Tell the mail queue how to find the cluster of these mails."""
    mail.TOPIC_FINDERS.update(dict.fromkeys((MailKind.NEEDS_ATTENTION, MailKind.WELL_AGAIN), _find_topic))


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    row = _active().select_related("cluster", "membership").filter(pk=UUID(queued.subject_id)).first()
    # After an outage of the mail server, an earlier mail must not arrive after the one that contradicts it.
    if row is None or _kind_of(row.mailed_attention) != queued.kind:
        return None
    if not is_within(row.membership.effective_limits, row.cluster_id):
        return None
    return mail.MailTopic(row.cluster.name, f"/clusters/{row.cluster_id}/view/attention")


def _kind_of(attention: int) -> MailKind:
    return MailKind.NEEDS_ATTENTION if attention else MailKind.WELL_AGAIN


def _active() -> QuerySet[AlertSubscription]:
    """Return the subscriptions to running clusters with a view, of members who may still see their workflows."""
    return AlertSubscription.objects.filter(
        cluster__release__in=[
            version for version in Release.objects.values_list("pk", flat=True) if supports(version, Feature.VIEW)
        ],
        cluster__lifecycle=Lifecycle.RUNNING,
        cluster__deleted_at=None,
        membership__role__in=_READERS,
        membership__user__is_active=True,
        membership__user__closes_at=None,
    )
