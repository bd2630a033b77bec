"""Mails about service notices. A person gets one for each mailing, however many organizations they have."""

from __future__ import annotations

from random import SystemRandom

from django.db import transaction
from django.db.models import F, QuerySet

from provisioning.models import Announcement
from provisioning.selectors.service_notices import describe_notices, query_readers
from tenants import mail
from tenants.models import MailKind, OutgoingMail
from tenants.periodic import skip_locked
from tenants.recipients import pair_with_addresses
from tenants.services.mails import queue_bulk_mail


@transaction.atomic
def queue_due_mails() -> None:
    """Queue each mailing whole or not at all, so that neither a crash nor a second clock process repeats a mail."""
    for row in skip_locked(query_due()):
        subject_id = f"{row.pk}/{row.mailings}"
        # Dropping the replaced mails one by one would delay the new ones.
        unsent = OutgoingMail.objects.filter(kind=MailKind.SERVICE_NOTICE, due_at__isnull=False)
        unsent.filter(subject_id__startswith=str(row.pk)).update(due_at=None)
        recipients = list({(member.user_id, address) for member, address in pair_with_addresses(query_readers(row))})
        # In random order, or the same people would be last in each mailing.
        SystemRandom().shuffle(recipients)
        queue_bulk_mail(
            OutgoingMail(kind=MailKind.SERVICE_NOTICE, user_id=key, address=address, subject_id=subject_id)
            for key, address in recipients
        )
        Announcement.objects.filter(pk=row.pk).update(queued_mailing=row.mailings)


def register_topic() -> None:
    """Tell the mail queue how to describe a notice."""
    mail.TOPIC_FINDERS[MailKind.SERVICE_NOTICE] = _find_topic


def query_due() -> QuerySet[Announcement]:
    """Return the notices with a mailing that waits to be queued."""
    return Announcement.objects.filter(mailings__gt=F("queued_mailing"))


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    """Each mail has the whole notice, so a later mailing replaces what is unsent of an earlier one."""
    key, _, mailing = queued.subject_id.partition("/")
    for notice in describe_notices(Announcement.objects.filter(pk=key, mailings=int(mailing))):
        return mail.MailTopic(notice.title, notice.path, {"notice": notice})
    return None
