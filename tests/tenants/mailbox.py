"""Helpers to deliver a test's queued mails and extract their links."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any

from django.contrib.postgres.functions import TransactionNow
from django.core import mail as outbox
from django.core.mail import EmailMessage
from django.utils import timezone

from tenants import services
from tenants.models import MailKind, OutgoingMail
from tenants.tasks import deliver_mail
from tests.conftest import WebClient, set_role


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


def queue(**fields: Any) -> OutgoingMail:
    services.queue_mail(**{"kind": MailKind.UNKNOWN_ACCOUNT, "address": "somebody@example.com", **fields})
    return OutgoingMail.objects.latest("created_at")


def make_overdue(row: OutgoingMail) -> None:
    OutgoingMail.objects.filter(pk=row.pk).update(due_at=timezone.now() - timedelta(minutes=1))


def accounts_reset_by(address):
    WebClient().post("/accounts/password/reset/", {"email": address})
    set_role("flowplane_system")
    return [it.user for it in OutgoingMail.objects.filter(kind=MailKind.RESET_PASSWORD, address=address)]
