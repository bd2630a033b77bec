"""Mails about an unpaid invoice. They are dropped if it is settled before they are sent."""

from __future__ import annotations

from uuid import UUID

from billing.models import Invoice
from billing.pricing.money import format_money
from billing.selectors.balances import query_unpaid
from billing.selectors.recipients import list_warned
from tenants import mail
from tenants import services as tenancy
from tenants.models import MailKind, OutgoingMail


def queue_payment_mails(kind: MailKind, invoice: Invoice) -> None:
    """Queue a mail for each of the organization's recipients, and for its owner."""
    for address in list_warned(invoice.organization_id):
        tenancy.queue_mail(kind=kind, address=address, subject_id=str(invoice.pk))


def register_topics() -> None:
    """Tell the mail queue how to find the invoice of these mails."""
    mail.TOPIC_FINDERS.update(dict.fromkeys((MailKind.CHARGE_FAILED, MailKind.INVOICE_OVERDUE), _find_topic))


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    invoice = query_unpaid().select_related("organization", "receivable").filter(pk=UUID(queued.subject_id)).first()
    if invoice is None:
        return None
    details = {"invoice": invoice, "outstanding": format_money(invoice.balance, invoice.currency)}
    path = f"/payment?organization={invoice.organization_id}"
    return mail.MailTopic(invoice.number, path, details, account_of=invoice.organization_id)
