"""Mails about a price increase or its cancellation. One is dropped if it is no longer true when it is sent."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from billing.selectors.price_changes import list_increases, load_schedules
from billing.selectors.recipients import load_recipients
from billing.selectors.sizes import load_size_names
from tenants import mail
from tenants.models import MailKind, Organization, OutgoingMail
from tenants.services.mails import queue_bulk_mail
from tenants.services.organizations import organization_created


class PriceNotice(NamedTuple):
    """That an organization's prices rise at a time, or no longer do."""

    organization_id: UUID
    at: datetime
    is_cancelled: bool = False


def announce(announcements: Sequence[PriceNotice]) -> None:
    """Queue a mail for each recipient of the organizations' invoices."""
    recipients = load_recipients({it.organization_id for it in announcements})
    queue_bulk_mail(
        OutgoingMail(
            kind=MailKind.PRICES_RAISED,
            address=address,
            subject_id=f"{key}@{int(at.timestamp())}{'@cancelled' if is_cancelled else ''}",
        )
        for key, at, is_cancelled in announcements
        for address in recipients[key]
    )


def register_topics() -> None:
    """Tell the mail queue how to find the prices of these mails, and have new organizations get them too."""
    mail.TOPIC_FINDERS[MailKind.PRICES_RAISED] = _find_topic
    organization_created.connect(_tell_new_organization)


def _tell_new_organization(organization: Organization, **_: Any) -> None:
    increases = dict(list_increases(organization.pk, organization.created_at))
    announce([PriceNotice(organization.pk, at) for at in increases])


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    key, seconds, *cancelled = queued.subject_id.split("@")
    organization, at = Organization.objects.get(pk=UUID(key)), datetime.fromtimestamp(int(seconds), UTC)
    since = min(at - timedelta(seconds=1), queued.created_at)
    change = load_schedules([organization.pk], since)[organization.pk].list_increases().get(at)
    if bool(change) == bool(cancelled):
        return None
    details = {"at": at, "differences": change.list_differences(load_size_names()) if change else []}
    return mail.MailTopic(organization.name, f"/billing/prices?organization={key}", details)
