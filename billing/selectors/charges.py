"""What an organization's payment page and the clock process know about its open invoices."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from billing.enums import ChargeStop, PaymentKind, PaymentMethod, PaymentOutcome
from billing.models import BillingAccount, Invoice, Payer, Payment
from billing.pricing.declines import AUTHENTICATION_REQUIRED, TEST_MODE, is_final_decline
from billing.pricing.retries import MAX_ATTEMPTS, find_next_attempt
from billing.providers import has_provider, load_provider
from billing.selectors.balances import query_unpaid
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission

_ADVICE = {
    ChargeStop.REOPENED: "A payment was reversed or refunded, and an invoice is charged only once. Use “Pay now”.",
    ChargeStop.CHECKOUT_OPEN: "A member has begun to pay at Stripe. “Pay now” continues there.",
    ChargeStop.NO_CARD: "This organization has no card. Add one, or use “Pay now”.",
    ChargeStop.CARD_REFUSED: "The card was declined and is not tried again. Replace it.",
    ChargeStop.AUTHENTICATION_REQUIRED: "The bank wants you to confirm this payment. Use “Pay now”.",
    ChargeStop.TOO_MANY_ATTEMPTS: f"The card was declined {MAX_ATTEMPTS} times. Replace it, or use “Pay now”.",
}


@dataclass(frozen=True, slots=True)
class OpenInvoice:
    """An unpaid invoice from `query_balances`, and when the card is charged for it next."""

    row: Any
    next_attempt_at: datetime | None
    is_being_charged: bool
    stop_reason: ChargeStop | None

    @property
    def advice(self) -> str:
        """What a member can do about `stop_reason`."""
        return _ADVICE[self.stop_reason] if self.stop_reason else ""


@dataclass(frozen=True, slots=True)
class PaymentOverview:
    """How an organization pays, and what it still owes."""

    takes_cards: bool
    card: str
    cost_centre: str
    open_invoices: list[OpenInvoice]

    @property
    def is_charging(self) -> bool:
        """Whether an outcome is expected within moments."""
        return any(invoice.is_being_charged for invoice in self.open_invoices)


def load_payment_overview(actor: Actor) -> PaymentOverview:
    """Return the overview of the actor's organization. Raises `NotPermitted`."""
    actor.require(Permission.BILLING_READ)
    payer = Payer.objects.for_organization(actor.organization).first() if has_provider() else None
    account = BillingAccount.objects.for_organization(actor.organization).first()
    unpaid = query_unpaid().filter(organization=actor.organization).order_by("month").prefetch_related("payments")
    now = database_now()
    return PaymentOverview(
        takes_cards=has_provider(),
        card=payer.card_label if payer and payer.has_card else "",
        cost_centre=account.reference if account else "",
        open_invoices=[_describe(invoice, payer, now) for invoice in unpaid],
    )


def _describe(invoice: Invoice, payer: Payer | None, now: datetime) -> OpenInvoice:
    attempt_at = plan_next_attempt(invoice, payer, now) if payer else None
    is_being_charged = has_pending_charge(invoice) or bool(attempt_at and attempt_at <= now)
    return OpenInvoice(invoice, attempt_at, is_being_charged, _find_stop(invoice, payer) if has_provider() else None)


def plan_next_attempt(invoice: Invoice, payer: Payer, now: datetime) -> datetime | None:
    """Return when the card is charged next for an unpaid invoice. A charge that has not failed is its last."""
    if has_pending_charge(invoice) or _find_stop(invoice, payer):
        return None
    failed_at = [row.created_at for row in list_card_payments(invoice, PaymentKind.PAYMENT) if _is_own(row, invoice)]
    return find_next_attempt(failed_at, payer.requested_at, now)


def is_reopened(invoice: Invoice) -> bool:
    """Return whether an unpaid invoice had been paid, so that the card is not charged for it again."""
    counted = [
        row for row in invoice.payments.all() if row.outcome == PaymentOutcome.SUCCEEDED and _is_own(row, invoice)
    ]
    return any(row.method == PaymentMethod.CARD or row.reverses for row in counted)


def _is_own(payment: Payment, invoice: Invoice) -> bool:
    """A replacement gets a charge of its own for what is left, unless the cardholder has disputed the earlier one."""
    return not invoice.replaces_id or payment.created_at >= invoice.created_at or bool(payment.dispute_status)


def _find_stop(invoice: Invoice, payer: Payer | None) -> ChargeStop | None:
    if payer and payer.checkout_invoice == invoice.pk:
        return ChargeStop.CHECKOUT_OPEN
    if is_reopened(invoice):
        return ChargeStop.REOPENED
    if not payer or not payer.has_card:
        return ChargeStop.NO_CARD
    # A card that is entered again gets a new try, but its attempts go on counting.
    attempts = [row for row in list_card_payments(invoice, PaymentKind.PAYMENT) if row.reference == payer.card_label]
    codes = {row.failure_code for row in attempts if row.created_at >= (payer.card_changed_at or row.created_at)}
    if payer.is_card_refused or any(map(is_final_decline, codes)):
        return ChargeStop.CARD_REFUSED
    if AUTHENTICATION_REQUIRED in codes:
        return ChargeStop.AUTHENTICATION_REQUIRED
    return ChargeStop.TOO_MANY_ATTEMPTS if len(attempts) >= MAX_ATTEMPTS else None


def list_card_payments(invoice: Invoice, kind: PaymentKind | None = None) -> list[Payment]:
    """Return an invoice's card payments of one kind or all, without those that going live has cancelled."""
    rows = [row for row in invoice.payments.all() if row.method == PaymentMethod.CARD and row.failure_code != TEST_MODE]
    return [row for row in rows if kind in (None, row.kind)]


def is_followed(payment: Payment, payer: Payer | None) -> bool:
    """Return whether the clock process compares this payment with the provider."""
    return bool(
        has_provider() and payment.provider_id and payer and not payer.is_elsewhere and payer.origin == payment.origin
    )


def has_pending_charge(invoice: Invoice) -> bool:
    """Return whether the card may be paying this invoice right now."""
    return any(row.outcome == PaymentOutcome.PENDING for row in invoice.payments.all())


def compute_card_refund(invoice: Any, payer: Payer | None) -> int:
    """Return what is to go back to the card. After a failed refund, an operator has to find another way."""
    if any(row.outcome == PaymentOutcome.FAILED for row in list_card_payments(invoice, PaymentKind.REFUND)):
        return 0
    followed = [row for row in invoice.payments.all() if is_followed(row, payer)]
    paid: int = sum(row.amount for row in followed if row.outcome == PaymentOutcome.SUCCEEDED)
    return max(0, min(-int(invoice.balance), paid))


def is_card_refund_due(invoice: Any) -> bool:
    """Return whether the clock process is to refund an invoice from `query_balances`.

    This holds until the refund is stored, so also while the call to the provider is open or has timed out.
    """
    if invoice.balance >= 0 or not has_provider():
        return False
    amount = compute_card_refund(invoice, Payer.objects.for_organization(invoice.organization_id).first())
    return load_provider().round_down(amount, invoice.currency) > 0


def list_payments(actor: Actor, page: Page) -> Slice[Payment]:
    """Return a page of the organization's payments, failed ones too, newest first. Raises `NotPermitted`."""
    actor.require(Permission.BILLING_READ)
    return slice_newest_first(Payment.objects.for_organization(actor.organization).select_related("invoice"), page)
