"""Mails an organization when an invoice or a credit note is final."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from stdnum import iban

from billing.models import Invoice, Payer, UnannouncedInvoice
from billing.pricing.money import format_money
from billing.pricing.tax import Party
from billing.providers import has_provider
from billing.selectors.balances import query_unpaid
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
    # The billing address may be no member's, so the mail has the figures. It has no PDF: making one takes seconds, and
    # the clock process sends mails between its other tasks.
    amounts = {name: format_money(getattr(invoice, name), invoice.currency) for name in ("net", "tax", "total")}
    details = {"invoice": invoice, "settlement": _explain_settlement(invoice), **amounts}
    return mail.MailTopic(invoice.number, f"/invoices/{invoice.pk}", details)


def _explain_settlement(invoice: Invoice) -> str:
    """Say how an invoice is paid, so that nobody transfers what a card or an allocation settles."""
    if invoice.credits_id or not invoice.total:
        return ""
    if invoice.is_allocated or not has_provider():
        return "It is allocated to the organization's cost centre, so there is nothing to transfer."
    if not query_unpaid().filter(pk=invoice.pk).exists():
        return "It is already settled, so there is nothing to transfer."
    if Payer.objects.for_organization(invoice.organization_id).exclude(card_id="").exists():
        return "It is charged to the organization's card, so there is nothing to transfer."
    if account := Party(**invoice.seller).iban:
        return f"Transfer it to IBAN {iban.format(account)} with the reference {invoice.number}, or add a card."
    return "The organization has no card yet. A member can add one on the page “Payment”."
