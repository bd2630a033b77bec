"""Payments that operators record, and what all writers of payments share.

Every writer of payments holds `lock_invoices`, so a balance that it has read stays true until it commits.
"""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Value
from django.db.models.functions import Greatest, Now

from billing.enums import PaymentMethod, PaymentOutcome
from billing.models import Invoice, Payer, Payment, Receivable
from billing.pricing.money import AMOUNT_LIMIT, format_money
from billing.selectors.balances import query_balances, query_current
from billing.selectors.charges import has_pending_charge, is_card_refund_due, is_followed
from billing.services.invoicing.numbers import lock_invoices
from common.errors import Conflict, InvalidRequest
from tenants import audit
from tenants.actor import Actor

# Time for the credit note that belongs to a refund, before the invoice's recipients are warned.
REOPENED_GRACE = timedelta(days=3)


def build_payment(invoice: Invoice, method: PaymentMethod, amount: int, reference: str) -> Payment:
    """Return an unsaved, successful payment."""
    fields = {"method": method, "amount": amount, "reference": reference}
    return Payment(organization_id=invoice.organization_id, invoice=invoice, **fields)


def describe_payment(payment: Payment) -> audit.Changes:
    """Return a payment as the changes of an audit event."""
    invoice = payment.invoice
    amount = format_money(payment.amount, invoice.currency)
    return {"invoice": (None, invoice.number), "method": (None, payment.method), "amount": (None, amount)}


def find_overdue_time(due_on: date) -> datetime:
    """Return when an invoice with this due date becomes overdue."""
    return datetime.combine(due_on + timedelta(days=1), time.min, UTC)


def save_payment(payment: Payment, *, should_warn: bool = True) -> None:
    """Save a payment that may open its invoice again. That gets a new warning, so no old deadline applies."""
    invoices = query_balances().filter(pk=payment.invoice_id)
    was_settled = invoices.filter(balance__lte=0).exists()
    payment.save()
    receivable = Receivable.objects.filter(pk=payment.invoice_id)
    has_gone_back = payment.amount < 0 and payment.outcome == PaymentOutcome.SUCCEEDED
    needs_deadline = was_settled or (has_gone_back and receivable.filter(check_at=None, warned_at=None).exists())
    if needs_deadline and (invoice := invoices.filter(balance__gt=0).first()):
        overdue_at = find_overdue_time(invoice.due_on)
        check_at = Greatest(Value(overdue_at), Now() + REOPENED_GRACE) if should_warn else None
        receivable.update(check_at=check_at, warned_at=None, restricted_from=None)


@lock_invoices()
def record_transfer(*, actor: Actor, invoice_id: UUID, amount: int, reference: str) -> None:
    """Record money that has arrived. What exceeds the balance is a refund that is due. Raises `InvalidRequest`."""
    if not 0 < amount < AMOUNT_LIMIT:
        raise InvalidRequest("This amount is zero or too large. Check its digits.", field="amount")
    # A buyer may still quote the number of an invoice that was issued again.
    invoice = query_current(Invoice.objects.get(pk=invoice_id)).get()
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


@lock_invoices()
def reverse_payment(*, actor: Actor, payment_id: UUID, amount: int | None, reason: str) -> None:
    """Take a part of a payment off the books, or with None all that is left. Raises `Conflict` or `InvalidRequest`.

    A reversal, or a charge whose outcome can no longer be read, is cancelled whole.
    """
    payment = Payment.objects.get(pk=payment_id)
    payers = Payer.objects.for_organization(payment.organization_id)
    if payment.outcome == PaymentOutcome.FAILED:
        raise Conflict("This payment does not count, so there is nothing to reverse.")
    if is_followed(payment, payers.first()):
        raise Conflict("Flowplane follows this payment at Stripe. Refund it there, and the refund appears here.")
    if payment.reverses or payment.outcome == PaymentOutcome.PENDING:
        if amount not in (None, abs(payment.amount)):
            raise InvalidRequest("This entry can only be reversed in full. Leave the amount empty.", field="amount")
        payment.outcome, payment.failure_code = PaymentOutcome.FAILED, "canceled"
    else:
        payment = _build_reversal(payment, amount, reason)
    save_payment(payment)
    changes = {**describe_payment(payment), "outcome": (None, payment.outcome), "reason": (None, reason)}
    audit.record(actor, action="operator.payment.reversed", target=payment, changes=changes)
    payers.update(due_at=Now())


def _build_reversal(payment: Payment, amount: int | None, reason: str) -> Payment:
    invoice = payment.invoice
    counted = invoice.payments.filter(method=payment.method, outcome=PaymentOutcome.SUCCEEDED)
    left = abs(payment.amount + sum(row.amount for row in counted if row.reverses == payment.pk))
    if payment.amount > 0:
        left = min(left, sum(row.amount for row in counted))
    if left <= 0:
        raise Conflict("All of this payment has already been reversed or refunded.")
    amount = left if amount is None else amount
    if not 0 < amount <= left:
        raise InvalidRequest(
            f"Enter more than zero and at most {format_money(left, invoice.currency)}.", field="amount"
        )
    reversal = build_payment(invoice, PaymentMethod(payment.method), -amount if payment.amount > 0 else amount, reason)
    reversal.reverses, reversal.livemode = payment.pk, payment.livemode
    return reversal


def _get_unsettled(invoice_id: UUID) -> Any:
    invoice = query_balances().get(pk=invoice_id)
    if not invoice.balance:
        raise Conflict(f"{invoice} is settled, so nothing was recorded.")
    if has_pending_charge(invoice):
        raise Conflict(f"The card is being charged for {invoice}. Wait for the outcome, which usually takes seconds.")
    if is_card_refund_due(invoice):
        raise Conflict(f"The card is being refunded for {invoice}. Send nothing back unless that refund fails.")
    return invoice
