"""Issues a final invoice again with today's billing details, or only mails it again."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from billing.enums import InvoiceKind, PaymentMethod, PaymentOutcome
from billing.errors import InvoiceHeld
from billing.models import Invoice, InvoiceLine, Payer, UnannouncedInvoice
from billing.selectors.balances import query_balances
from billing.selectors.charges import has_pending_charge, is_card_refund_due
from billing.selectors.recipients import list_recipients
from billing.services.invoicing.corrections import clean_reason, issue_credit_note
from billing.services.invoicing.drafts import set_parties_and_tax
from billing.services.invoicing.invoices import finalize_drafts
from billing.services.invoicing.numbers import lock_invoices
from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.models import Membership, OutgoingMail

_MONEY = (PaymentMethod.CARD, PaymentMethod.BANK_TRANSFER)


@lock_invoices()
def reissue_invoice(
    *, actor: Actor, invoice_id: UUID, reason: str, keeps_credits: bool = True, now: datetime
) -> Invoice:
    """Credit what is left of an invoice, and return a new one with its lines, its month and its payments.

    Args:
        keeps_credits: the credit notes before the one that cancels the invoice become lines of the new one.

    Raises:
        Conflict, InvalidRequest, InvoiceHeld, NumbersHeld: nothing has changed.
    """
    reason = clean_reason(reason)
    invoice = _get_replaceable(invoice_id)
    if invoice.credited < invoice.total:
        issue_credit_note(actor=actor, invoice_id=invoice.pk, net=None, reason=reason, now=now)
    earlier_notes = list(invoice.credit_notes.order_by("created_at", "number"))[:-1]
    replacement = _draft_replacement(invoice, earlier_notes if keeps_credits else [], now)
    # Only money moves. The credit note reverses an allocation or a write-off, and the new invoice is settled anew.
    invoice.payments.filter(method__in=_MONEY).update(invoice=replacement)
    if (forfeited := _sum_payments(invoice, [PaymentMethod.WRITE_OFF])) < 0:
        # A refund that was written off has just gone to the replacement.
        invoice.payments.create(
            organization_id=invoice.organization_id, method=PaymentMethod.WRITE_OFF, amount=-forfeited
        )
    Payer.objects.filter(checkout_invoice=invoice.pk).update(checkout_invoice=replacement.pk)
    finalize_drafts(actor=actor, drafts=[replacement], now=now)
    if replacement.holds:
        raise InvoiceHeld(
            " ".join(["The invoice cannot be issued again yet.", *(it.message for it in replacement.holds)])
        )
    changes = {"number": (invoice.number, replacement.number), "reason": (None, reason)}
    audit.record(actor, action="operator.invoice.reissued", target=invoice, changes=changes)
    return replacement


@lock_invoices()
def resend_invoice(*, actor: Actor, invoice_id: UUID) -> None:
    """Mail a final invoice or a credit note, unchanged, to today's recipients. Raises `Conflict`."""
    invoice = Invoice.objects.get(pk=invoice_id)
    if not invoice.is_final:
        raise Conflict("A draft is mailed when it becomes final.")
    if not list_recipients(invoice.organization_id):
        raise Conflict("This organization has no address left. Download the PDF, and send it yourself.")
    OutgoingMail.objects.filter(subject_id=str(invoice.pk), lacks_file=True).update(lacks_file=False)
    UnannouncedInvoice.objects.get_or_create(invoice=invoice)
    audit.record(actor, action="operator.invoice.resent", target=invoice, changes={"number": (None, invoice.number)})


def _get_replaceable(invoice_id: UUID) -> Any:
    invoice = query_balances().filter(pk=invoice_id, net__gt=0).first()
    if invoice is None:
        raise Conflict("Only a final invoice over more than nothing can be issued again.")
    if replacement := invoice.replacements.first():
        raise Conflict(f"{replacement} has replaced {invoice}. Issue that one again.")
    if not Membership.objects.for_organization(invoice.organization_id).exists() and invoice.organization.closes_at:
        raise Conflict("This organization is closed, and its billing details are erased.")
    # A member who begins to pay at the provider takes this lock, and then checks that the invoice is still open.
    Payer.objects.for_organization(invoice.organization_id).select_for_update().first()
    if has_pending_charge(invoice) or is_card_refund_due(invoice):
        raise Conflict(f"The card is being charged or refunded for {invoice}. Try again in a minute.")
    return invoice


def _sum_payments(invoice: Invoice, methods: Sequence[PaymentMethod]) -> int:
    return sum(row.amount for row in invoice.payments.filter(method__in=methods, outcome=PaymentOutcome.SUCCEEDED))


def _draft_replacement(invoice: Invoice, kept_notes: Sequence[Invoice], now: datetime) -> Invoice:
    lines = list(invoice.lines.all())
    for line in InvoiceLine.objects.filter(invoice__in=kept_notes).order_by("pk"):
        line.amount = -line.amount
        lines.append(line)
    draft = Invoice(
        organization_id=invoice.organization_id,
        kind=InvoiceKind.INVOICE,
        month=invoice.month,
        replaces=invoice,
        created_at=now,
        review_until=now,
        currency=invoice.currency,
        net=sum(line.amount for line in lines),
        prepaid=_sum_payments(invoice, _MONEY),
        # What was allocated is not charged to a card, even if the installation has begun to take cards since.
        is_allocated=invoice.is_allocated or invoice.payments.filter(method=PaymentMethod.ALLOCATION).exists(),
    )
    set_parties_and_tax([draft])
    draft.save(force_insert=True)
    for position, line in enumerate(lines, start=1):
        line.pk = None
        line.invoice = draft
        line.position = position
        # The first invoice's line has used the adjustment up already.
        line.adjustment = None
    InvoiceLine.objects.bulk_create(lines)
    return draft
