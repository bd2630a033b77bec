"""Mails an organization when an invoice or a credit note is final."""

from __future__ import annotations

from datetime import datetime
from functools import lru_cache, partial
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from stdnum import iban

from billing.documents.pdf import write_pdf
from billing.models import Invoice, Payer, UnannouncedInvoice
from billing.pricing.money import format_money
from billing.pricing.tax import Party
from billing.providers import has_provider
from billing.selectors.accounts import find_account
from billing.selectors.balances import query_current, query_unpaid
from billing.selectors.charges import is_reopened
from billing.selectors.recipients import load_recipients
from tenants import mail
from tenants.models import MailKind, OutgoingMail
from tenants.periodic import skip_locked
from tenants.services.mails import queue_bulk_mail

# A month's invoices become final together. Small batches keep each transaction short.
MAIL_BATCH = 50


def query_due() -> QuerySet[UnannouncedInvoice]:
    """Return the final invoices whose mails are not queued yet."""
    return UnannouncedInvoice.objects.all()


@transaction.atomic
def queue_due_mails() -> int:
    """Queue the mails of some final invoices, and return the number of invoices. Safe to run concurrently."""
    rows = skip_locked(query_due().select_related("invoice"))
    invoices = [row.invoice for row in rows[:MAIL_BATCH]]
    recipients = load_recipients({invoice.organization_id for invoice in invoices})
    queue_bulk_mail(
        OutgoingMail(kind=MailKind.INVOICE_ISSUED, address=address, subject_id=str(invoice.pk))
        for invoice in invoices
        for address in recipients[invoice.organization_id]
    )
    UnannouncedInvoice.objects.filter(invoice__in=invoices).delete()
    return len(invoices)


def register_topics() -> None:
    """Tell the mail queue how to find the invoice of these mails."""
    mail.TOPIC_FINDERS[MailKind.INVOICE_ISSUED] = _find_topic


def _find_topic(queued: OutgoingMail) -> mail.MailTopic:
    invoice = Invoice.objects.select_related("organization", "credits").get(pk=UUID(queued.subject_id))
    amounts = {name: format_money(getattr(invoice, name), invoice.currency) for name in ("net", "tax", "total")}
    details = {"invoice": invoice, "settlement": _explain_settlement(invoice), **amounts}
    # A PDF takes seconds to make, so only the billing addresses get it. Members can follow the link.
    account = find_account(invoice.organization_id)
    needs_file = queued.address.lower() in map(str.lower, [account.email, *account.cc_emails])
    write_attachment = partial(_write_attachment, invoice, queued.created_at) if needs_file else None
    path = f"/invoices/{invoice.pk}"
    return mail.MailTopic(invoice.number, path, details, write_attachment, account_of=invoice.organization_id)


@lru_cache(maxsize=1)
def _write_attachment(invoice: Invoice, _queued_at: datetime) -> tuple[str, bytes, str]:
    """The mails that were queued together for an invoice follow each other, and share one PDF."""
    with transaction.atomic():
        file = write_pdf(invoice)
    return file.name, file.content, file.media_type


def _explain_settlement(invoice: Invoice) -> str:
    """Say how an invoice is paid, so that nobody transfers what a card or an allocation settles."""
    if invoice.credits_id or not invoice.total:
        return ""
    if (current := query_current(invoice).get()) != invoice:
        return f"The invoice {current.number} has replaced it. Book and settle that one instead."
    if invoice.is_allocated or not has_provider():
        return "It is allocated to the organization's cost centre, so there is nothing to transfer."
    if (unpaid := query_unpaid().filter(pk=invoice.pk).first()) is None:
        return "It is already settled, so there is nothing to transfer."
    if unpaid.balance == invoice.total:
        return _explain_payment(invoice)
    return f"{format_money(unpaid.balance, invoice.currency)} is left to pay. {_explain_payment(invoice)}"


def _explain_payment(invoice: Invoice) -> str:
    account = Party(**invoice.seller).iban
    transfer = f"Transfer it to IBAN {iban.format(account)} with the reference {invoice.number}"
    if is_reopened(invoice):
        return f"{transfer}." if account else "A member can pay it on the page “Payment”."
    if Payer.objects.for_organization(invoice.organization_id).exclude(card_id="").exists():
        return "It is charged to the organization's card, so there is nothing to transfer."
    if account:
        return f"{transfer}, or add a card."
    return "The organization has no card yet. A member can add one on the page “Payment”."
