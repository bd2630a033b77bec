"""Mails those who can complete a held draft. A mail is dropped if they do so before it is sent."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, datetime, timedelta
from uuid import UUID

from django.conf import settings
from django.urls import reverse

from billing.models import Invoice
from billing.pricing.holds import HoldReason
from billing.selectors.holds import WAITS_FOR_BUYER
from billing.selectors.recipients import load_recipients
from billing.selectors.tax_sources import advise_on_unset_sources
from tenants import mail
from tenants.models import MailKind, OutgoingMail, User
from tenants.roles import OperatorRole
from tenants.services.mails import queue_bulk_mail, queue_mail

# VIES and the ECB get this long after the review, before operators are asked to do their work.
SOURCE_WAIT = timedelta(hours=6)


def queue_hold_mails(drafts: Sequence[Invoice], *, now: datetime) -> None:
    """Tell a buyer each reason once for a draft, and operators once for a month. The caller saves the drafts."""
    sources = {HoldReason.VAT_ID_UNCONFIRMED: settings.VIES_URL, HoldReason.EXCHANGE_RATE: settings.ECB_RATES_URL}
    for_buyers: list[Invoice] = []
    for_operators: set[tuple[date, HoldReason]] = set()
    for draft in drafts:
        is_early = now < draft.review_until + SOURCE_WAIT
        new = [it for it in draft.holds if it not in draft.mailed_reasons and not (is_early and sources.get(it))]
        draft.mailed_reasons = [*draft.mailed_reasons, *map(str, new)]
        for_operators.update((draft.month, reason) for reason in new if not reason.is_for_buyer)
        if any(reason.is_for_buyer for reason in new):
            for_buyers.append(draft)
    recipients = load_recipients([draft.organization_id for draft in for_buyers])
    queue_bulk_mail(
        OutgoingMail(kind=MailKind.INVOICE_HELD, address=address, subject_id=str(draft.pk))
        for draft in for_buyers
        for address in recipients[draft.organization_id]
    )
    for month, reason in for_operators:
        if not Invoice.objects.filter(number="", month=month, mailed_reasons__contains=[reason]).exists():
            _mail_operators(f"{month} {reason}")


def register_topics() -> None:
    """Tell the mail queue how to find the drafts of these mails."""
    mail.TOPIC_FINDERS.update({MailKind.INVOICE_HELD: _find_draft, MailKind.DRAFTS_HELD: _find_month})


def _mail_operators(subject_id: str) -> None:
    for user in User.objects.filter(is_staff=True, is_active=True):
        if OperatorRole.BILLING in user.roles_in_force:
            queue_mail(kind=MailKind.DRAFTS_HELD, address=user.email, user=user, subject_id=subject_id)


def _find_draft(queued: OutgoingMail) -> mail.MailTopic | None:
    draft = Invoice.objects.select_related("organization").filter(WAITS_FOR_BUYER, pk=UUID(queued.subject_id)).first()
    if draft is None:
        return None
    path = f"/invoices/{draft.pk}"
    return mail.MailTopic(f"{draft.month:%B %Y}", path, {"invoice": draft}, account_of=draft.organization_id)


def _find_month(queued: OutgoingMail) -> mail.MailTopic | None:
    day, reason = queued.subject_id.split()
    month = date.fromisoformat(day)
    if not Invoice.objects.filter(number="", month=month, hold_reasons__contains=[reason]).exists():
        return None
    path = reverse("admin:billing_invoice_changelist", query={"state": "held"})
    details = {"reason": HoldReason(reason).message, "advice": advise_on_unset_sources().get(HoldReason(reason))}
    return mail.MailTopic(f"{month:%B %Y}", path, details)
