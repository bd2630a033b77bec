"""Celery tasks. A message only notifies the worker; the database row describes the work."""

from __future__ import annotations

from uuid import UUID

from celery import shared_task

from tenants import mail
from tenants.services.mails import DELIVER


@shared_task(name=DELIVER)
def deliver_mail(mail_id: str) -> None:
    """Send one queued mail. Duplicate or late messages are harmless, and polling retries a failed attempt."""
    mail.deliver(UUID(mail_id))
