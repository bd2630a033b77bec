"""Mails to owners and admins: when maintenance is scheduled, and a day ahead. One mail covers several clusters."""

from __future__ import annotations

from datetime import datetime

from django.db import transaction
from django.db.models import Q

from provisioning.domain.spec import Lifecycle
from provisioning.models import PendingMaintenance
from provisioning.policy.maintenance import REMINDER, MaintenanceState
from provisioning.selectors.maintenance import detail_of, window_of
from tenants import mail
from tenants import services as tenancy
from tenants.db_time import database_now
from tenants.models import MailKind, Membership, OutgoingMail
from tenants.periodic import skip_locked
from tenants.roles import Role

BATCH = 200


@transaction.atomic
def queue_due_mails(now: datetime) -> None:
    """Queue a batch of announcements and reminders. Urgent maintenance is announced even if it has already begun."""
    is_near = Q(due_at__lte=now + REMINDER)
    rows = PendingMaintenance.objects.exclude(state=MaintenanceState.CANCELLED)
    due = rows.filter(Q(mailed_at=None) | Q(is_near, is_reminded=False, state=MaintenanceState.WAITING))
    due = skip_locked(due.exclude(cluster__lifecycle=Lifecycle.DELETED))
    batch = dict(due.order_by("organization").values_list("pk", "organization")[:BATCH])
    rows.filter(pk__in=batch).update(mailed_at=now)
    rows.filter(is_near, pk__in=batch).update(is_reminded=True)
    subjects = {organization: str(key) for key, organization in batch.items()}
    members = Membership.objects.filter(organization__in=subjects, role__in=(Role.OWNER, Role.ADMIN))
    for member in members.filter(user__is_active=True).select_related("user"):
        subject = subjects[member.organization_id]
        tenancy.queue_member_mail(kind=MailKind.MAINTENANCE, member=member, subject_id=subject)


def register_topic() -> None:
    """Tell the mail queue how to describe maintenance."""
    mail.TOPIC_FINDERS[MailKind.MAINTENANCE] = _find_topic


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    subject = PendingMaintenance.objects.select_related("organization").filter(pk=queued.subject_id).first()
    if subject is None:
        return None
    reader = Membership.objects.for_organization(subject.organization_id).filter(user=queued.user).first()
    if reader is None:
        return None
    rows = PendingMaintenance.objects.for_organization(subject.organization_id).filter(mailed_at=subject.mailed_at)
    rows = rows.exclude(state=MaintenanceState.CANCELLED).select_related("cluster__window").order_by("cluster__name")
    rows, now = rows.within(reader.effective_limits), database_now()
    entries = [(detail_of(row, now), window_of(row.cluster).hours.time_zone) for row in rows]
    details = {"entries": entries, "has_time": any(row.deadline is None or row.deadline > now for row in rows)}
    return mail.MailTopic(subject.organization.name, "/clusters", details) if entries else None
