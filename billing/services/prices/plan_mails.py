"""The mail that confirms a change of plan. It repeats the audit event, so it stays true if it is late."""

from __future__ import annotations

from uuid import UUID

from billing.selectors.recipients import list_warned
from tenants import mail
from tenants.models import AuditEvent, MailKind, OutgoingMail
from tenants.services import queue_mail


def confirm_change(organization_id: UUID, event: AuditEvent) -> None:
    """Queue a mail for the owner and for each recipient of the invoices."""
    for address in list_warned(organization_id):
        queue_mail(kind=MailKind.PLAN_CHANGED, address=address, subject_id=str(event.pk))


def register_topic() -> None:
    """Tell the mail queue how to find the change of such a mail."""
    mail.TOPIC_FINDERS[MailKind.PLAN_CHANGED] = _find_topic


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    event = AuditEvent.objects.select_related("organization").filter(pk=UUID(queued.subject_id)).first()
    if event is None or event.organization is None:
        return None
    key = event.organization.pk
    return mail.MailTopic(event.organization.name, f"/plan?organization={key}", {"event": event}, account_of=key)
