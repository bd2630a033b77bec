"""Helpers to deliver a test's queued mails and extract their links."""

from __future__ import annotations

import re

from django.contrib.postgres.functions import TransactionNow
from django.core import mail as outbox
from django.core.mail import EmailMessage

from tenants.models import OutgoingMail
from tenants.tasks import deliver_mail


def deliver_all() -> list[EmailMessage]:
    """Run the delivery task for each queued mail, and return the sent messages, oldest first."""
    before = len(outbox.outbox)
    queued = OutgoingMail.objects.filter(created_at__gte=TransactionNow()).exclude(due_at=None).order_by("created_at")
    for mail_id in queued.values_list("pk", flat=True):
        deliver_mail(str(mail_id))
    return list(outbox.outbox[before:])


def link_in(message: EmailMessage, part: str) -> str:
    """Return the path of the link that contains `part`."""
    (found,) = re.findall(rf"https?://[^/\s]+(/\S*{part}\S*)", str(message.body))
    return str(found)
