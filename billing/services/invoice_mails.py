"""Mails an organization when an invoice or a credit note is final."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction

from billing.models import Invoice, UnannouncedInvoice
from billing.pricing.money import format_money
from billing.selectors.recipients import list_recipients
from tenants import mail
from tenants import services as tenancy
from tenants.models import MailKind, OutgoingMail

# A month's invoices become final together. Queuing them in small batches lets sign-in mails pass between them.
MAIL_BATCH = 50


@transaction.atomic
def queue_due_mails() -> int:
    """Queue the mails of some final invoices, and return the number of invoices. Safe to run concurrently."""
    rows = UnannouncedInvoice.objects.select_related("invoice").select_for_update(of=("self",), skip_locked=True)
    invoices = [row.invoice for row in rows[:MAIL_BATCH]]
    for invoice in invoices:
        for address in list_recipients(invoice.organization_id):
            tenancy.queue_mail(kind=MailKind.INVOICE_ISSUED, address=address, subject_id=str(invoice.pk))
    UnannouncedInvoice.objects.filter(invoice__in=invoices).delete()
    return len(invoices)


def register_topics() -> None:
    """Tell the mail queue how to find the invoice of these mails."""
    mail.TOPIC_FINDERS[MailKind.INVOICE_ISSUED] = _find_topic


def _find_topic(queued: OutgoingMail) -> mail.MailTopic:
    invoice = Invoice.objects.select_related("organization", "credits").get(pk=UUID(queued.subject_id))
    details = {"invoice": invoice, "total": format_money(invoice.total, invoice.currency)}
    return mail.MailTopic(invoice.number, f"/invoices/{invoice.pk}", details)
