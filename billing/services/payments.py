"""Payments that operators record, and what all writers of payments share.

Every writer of payments holds `lock_invoices`, so a balance that it has read stays true until it commits.
"""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db.models.functions import Now

from billing.enums import PaymentMethod
from billing.models import Invoice, Payer, Payment
from billing.pricing.money import AMOUNT_LIMIT, format_money
from billing.selectors.balances import query_balances
from billing.selectors.charges import has_pending_charge, is_card_refund_due
from billing.services.numbers import lock_invoices
from common.errors import Conflict, InvalidRequest
from tenants import audit
from tenants.actor import Actor

TOO_SMALL = "Too small to charge"


def build_payment(invoice: Invoice, method: PaymentMethod, amount: int, reference: str) -> Payment:
    """Return an unsaved, successful payment."""
    fields = {"method": method, "amount": amount, "reference": reference}
    return Payment(organization_id=invoice.organization_id, invoice=invoice, **fields)


def describe_payment(payment: Payment) -> audit.Changes:
    """Return a payment as the changes of an audit event."""
    invoice = payment.invoice
    amount = format_money(payment.amount, invoice.currency)
    return {"invoice": (None, invoice.number), "method": (None, payment.method), "amount": (None, amount)}


@lock_invoices()
def record_transfer(*, actor: Actor, invoice_id: UUID, amount: int, reference: str) -> None:
    """Record money that has arrived. What exceeds the balance is a refund that is due. Raises `InvalidRequest`."""
    if not 0 < amount < AMOUNT_LIMIT:
        raise InvalidRequest("This amount is zero or too large. Check its digits.", field="amount")
    invoice = query_balances().get(pk=invoice_id)
    _save_transfer(actor, invoice, amount, reference)
    # If the card has paid too, the clock process refunds it.
    Payer.objects.for_organization(invoice.organization_id).update(due_at=Now())


@lock_invoices()
def record_transfer_back(*, actor: Actor, invoice_id: UUID, amount: int, reference: str) -> None:
    """Record a refund that an operator has sent. Raises `Conflict` or `InvalidRequest`."""
    invoice = _get_unsettled(invoice_id)
    if not 0 < amount <= -invoice.balance:
        owed = format_money(max(0, -invoice.balance), invoice.currency)
        raise InvalidRequest(f"The buyer is owed {owed}. Enter what was sent back, up to that.", field="amount")
    _save_transfer(actor, invoice, -amount, reference)


def _save_transfer(actor: Actor, invoice: Invoice, amount: int, reference: str) -> None:
    payment = build_payment(invoice, PaymentMethod.BANK_TRANSFER, amount, reference)
    payment.save(force_insert=True)
    audit.record(actor, action="operator.payment.transfer_recorded", target=payment, changes=describe_payment(payment))


@lock_invoices()
def write_off(*, actor: Actor, invoice_id: UUID, reason: str) -> None:
    """Give up an invoice's whole balance. Raises `Conflict`."""
    invoice = _get_unsettled(invoice_id)
    payment = build_payment(invoice, PaymentMethod.WRITE_OFF, invoice.balance, reason)
    payment.save(force_insert=True)
    audit.record(actor, action="operator.payment.written_off", target=payment, changes=describe_payment(payment))


def _get_unsettled(invoice_id: UUID) -> Any:
    invoice = query_balances().get(pk=invoice_id)
    if not invoice.balance:
        raise Conflict(f"{invoice} is settled, so nothing was recorded.")
    if has_pending_charge(invoice):
        raise Conflict(f"The card is being charged for {invoice}. Wait for the outcome, which usually takes seconds.")
    if is_card_refund_due(invoice):
        raise Conflict(f"The card is being refunded for {invoice}. Send nothing back unless that refund fails.")
    return invoice
