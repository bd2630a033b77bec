"""Mails about higher prices. One is dropped if a later book replaces the increase before it is sent."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from uuid import UUID

from billing.models import PastSubscription
from billing.pricing.changes import PriceChange
from billing.selectors.price_changes import load_price_changes
from billing.selectors.recipients import load_recipients
from tenants import mail
from tenants.models import MailKind, Organization, OutgoingMail
from tenants.services.mails import queue_bulk_mail


def announce_increases(changes: Mapping[UUID, PriceChange], at: datetime) -> None:
    """Queue a mail for each recipient of the organizations whose prices rise at this time."""
    recipients = load_recipients([key for key, change in changes.items() if change.is_increase])
    queue_bulk_mail(
        OutgoingMail(kind=MailKind.PRICES_RAISED, address=address, subject_id=f"{key}@{int(at.timestamp())}")
        for key, addresses in recipients.items()
        for address in addresses
    )


def announce_new_plan(organization_id: UUID) -> None:
    """Tell an organization whose plan has just changed, if that raises its prices."""
    at = PastSubscription.objects.for_organization(organization_id).latest("until").until
    announce_increases(load_price_changes([organization_id], at), at)


def register_topics() -> None:
    """Tell the mail queue how to find the prices of these mails."""
    mail.TOPIC_FINDERS[MailKind.PRICES_RAISED] = _find_topic


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    key, _, seconds = queued.subject_id.partition("@")
    organization, at = Organization.objects.get(pk=UUID(key)), datetime.fromtimestamp(int(seconds), UTC)
    change = load_price_changes([organization.pk], at).get(organization.pk)
    if change is None or not change.is_increase:
        return None
    return mail.MailTopic(organization.name, f"/billing/prices?organization={key}", {"at": at, "change": change})
