"""What an operator does to invoices: review a draft, adjust a month, or credit a final invoice."""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime, timedelta
from uuid import UUID

from billing.enums import ChargeKind, InvoiceKind
from billing.errors import InvoiceFinal, InvoiceHeld
from billing.models import Adjustment, Invoice, InvoiceLine
from billing.models.invoices import MAX_REASON_LENGTH
from billing.pricing.money import AMOUNT_LIMIT, format_money
from billing.selectors.adjustments import find_month_to_adjust
from billing.selectors.invoices import sum_credit_notes
from billing.services.invoicing.drafts import write_drafts
from billing.services.invoicing.holds import HOLD_FIELDS
from billing.services.invoicing.invoices import finalize_drafts
from billing.services.invoicing.numbers import issue_drafts, lock_invoices
from common.errors import Conflict, InvalidRequest, NotFound
from tenants import audit
from tenants.actor import Actor

MAX_EXTENSION_DAYS = 31


@lock_invoices()
def redraft_invoice(*, actor: Actor, invoice_id: UUID, now: datetime) -> Invoice | None:
    """Compute a draft again, with the same end of review. Return None if nothing is due any longer."""
    draft = _get_draft(invoice_id)
    redrafted = _redraft(draft, now)
    totals = (format_money(row.total if row else 0, draft.currency) for row in (draft, redrafted))
    audit.record(actor, action="operator.invoice.redrafted", target=draft, changes={"total": tuple(totals)})
    return redrafted


@lock_invoices()
def extend_review(*, actor: Actor, invoice_id: UUID, days: int, now: datetime) -> None:
    """Postpone a draft's finalization. A held one is in review again, so its buyer gets more time."""
    if not 1 <= days <= MAX_EXTENSION_DAYS:
        raise InvalidRequest(f"Enter 1 to {MAX_EXTENSION_DAYS} days. You can extend the review again.", field="days")
    draft = _get_draft(invoice_id)
    before, draft.review_until = draft.review_until, max(draft.review_until, now) + timedelta(days=days)
    draft.hold_reasons, draft.mailed_reasons, draft.details_due_at = [], [], None
    draft.save(update_fields=["review_until", *HOLD_FIELDS])
    changes = {"review_until": (before, draft.review_until)}
    audit.record(actor, action="operator.invoice.review_extended", target=draft, changes=changes)


@lock_invoices()
def finalize_early(*, actor: Actor, invoice_id: UUID, now: datetime) -> None:
    """End a draft's review now. Raises `InvoiceHeld`, and then changes nothing."""
    draft = _get_draft(invoice_id)
    finalize_drafts(actor=actor, drafts=[draft], now=now)
    if draft.holds:
        raise InvoiceHeld(" ".join(["This draft cannot become final.", *(reason.message for reason in draft.holds)]))


@lock_invoices()
def waive_draft(*, actor: Actor, invoice_id: UUID, reason: str, now: datetime) -> None:
    """Credit all of a held draft that nobody will complete. It becomes final as an invoice over nothing."""
    draft = _get_draft(invoice_id)
    if not (draft.holds and draft.net):
        raise Conflict("Only a held draft can be waived. To change another, add an adjustment.")
    credit = Adjustment.objects.create(
        organization_id=draft.organization_id,
        month=draft.month,
        currency=draft.currency,
        amount=-draft.net,
        reason=clean_reason(reason),
    )
    changes = {"amount": (None, format_money(credit.amount, credit.currency)), "reason": (None, credit.reason)}
    audit.record(actor, action="operator.adjustment.added", target=credit, changes=changes)
    if waived := _redraft(draft, now):
        finalize_drafts(actor=actor, drafts=[waived], now=now)


def check_adjustment(*, amount: int, reason: str) -> None:
    """Raise `InvalidRequest` if `add_adjustment` would refuse these values."""
    if not 0 < abs(amount) < AMOUNT_LIMIT:
        raise InvalidRequest("This amount is zero or too large. Check its digits.", field="amount")
    clean_reason(reason)


@lock_invoices()
def add_adjustment(*, actor: Actor, organization_id: UUID, amount: int, reason: str, now: datetime) -> Adjustment:
    """Charge an amount without tax, or credit a negative one: on the draft in review, or else in this month."""
    check_adjustment(amount=amount, reason=reason)
    period, currency = find_month_to_adjust(organization_id, now=now)
    adjustment = Adjustment.objects.create(
        organization_id=organization_id,
        month=period.month,
        currency=currency,
        amount=amount,
        reason=clean_reason(reason),
    )
    if draft := Invoice.objects.for_organization(organization_id).filter(number="", month=period.month).first():
        _redraft(draft, now)
    changes = {"amount": (None, format_money(amount, currency)), "reason": (None, adjustment.reason)}
    audit.record(actor, action="operator.adjustment.added", target=adjustment, changes=changes)
    return adjustment


@lock_invoices()
def issue_credit_note(*, actor: Actor, invoice_id: UUID, net: int | None, reason: str, now: datetime) -> Invoice:
    """Credit an amount without tax, or with None all that is left of a final invoice. Its parties and rate apply."""
    invoice = _get_invoice(invoice_id)
    if not invoice.is_final or invoice.credits_id:
        raise Conflict("Only a final invoice can be credited. To change a draft, add an adjustment.")
    credited_net, credited_tax = sum_credit_notes(invoice)
    left = invoice.net - credited_net
    if not left:
        raise Conflict(f"Nothing is left of {invoice.number} to credit.")
    net = left if net is None else net
    if not 0 < net <= left:
        most = format_money(left, invoice.currency)
        raise InvalidRequest(f"Enter more than zero and at most {most}, which is left without tax.", field="net")
    # Rounding the running sum makes the tax of all credit notes add up to the invoice's.
    tax = invoice.tax_rule.apply(credited_net + net) - credited_tax
    note = _draft_credit_note(invoice, net=net, tax=tax, reason=clean_reason(reason), now=now)
    if converted := invoice.converted_tax:
        amount = converted.convert(credited_tax + tax) - converted.convert(credited_tax)
        note.conversion = asdict(converted) | {"amount": amount}
    issue_drafts(kind=InvoiceKind.CREDIT_NOTE, drafts=[note], now=now)
    changes = {"number": (None, note.number), "total": (None, format_money(note.total, note.currency))}
    audit.record(actor, action="operator.invoice.credited", target=invoice, changes=changes)
    return note


def _draft_credit_note(invoice: Invoice, *, net: int, tax: int, reason: str, now: datetime) -> Invoice:
    copied = ("organization_id", "month", "seller", "buyer", "currency", "tax_category", "tax_percent")
    note = Invoice.objects.create(
        kind=InvoiceKind.CREDIT_NOTE,
        credits=invoice,
        created_at=now,
        review_until=now,
        net=net,
        tax=tax,
        **{name: getattr(invoice, name) for name in copied},
    )
    InvoiceLine.objects.create(
        organization_id=note.organization_id,
        invoice=note,
        position=1,
        kind=ChargeKind.ADJUSTMENT,
        description=reason,
        since=invoice.period.since,
        until=invoice.period.until,
        amount=net,
    )
    return note


def _redraft(draft: Invoice, now: datetime) -> Invoice | None:
    Invoice.objects.filter(pk=draft.pk).delete()
    drafts = write_drafts(
        organization_ids=[draft.organization_id], period=draft.period, now=now, review_until=draft.review_until
    )
    # A hold keeps its deadline, and nobody is mailed again.
    hold = {name: getattr(draft, name) for name in HOLD_FIELDS}
    Invoice.objects.filter(pk=draft.pk).update(**hold)
    return drafts[0] if drafts else None


def _get_invoice(invoice_id: UUID) -> Invoice:
    invoice = Invoice.objects.filter(pk=invoice_id).first()
    if invoice is None:
        raise NotFound("There is no such invoice.")
    return invoice


def _get_draft(invoice_id: UUID) -> Invoice:
    invoice = _get_invoice(invoice_id)
    if invoice.is_final:
        raise InvoiceFinal(f"{invoice.number} is final. Issue a credit note, or add an adjustment to the next invoice.")
    return invoice


def clean_reason(reason: str) -> str:
    """Return an operator's reason as one line. Raises `InvalidRequest`."""
    text = " ".join(reason.split())
    if not text or len(text) > MAX_REASON_LENGTH or not text.isprintable():
        raise InvalidRequest(f"Give a reason in plain text of at most {MAX_REASON_LENGTH} characters.", field="reason")
    return text
