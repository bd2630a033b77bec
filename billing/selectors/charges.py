"""What an organization's payment page and the clock process know about its open invoices."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from billing.enums import PaymentMethod, PaymentOutcome
from billing.models import BillingAccount, Invoice, Payer, Payment
from billing.pricing.retries import find_next_attempt
from billing.providers import has_provider, load_provider
from billing.selectors.balances import query_unpaid
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class OpenInvoice:
    """An unpaid invoice from `query_balances`, and when the card is charged for it next."""

    row: Any
    next_attempt_at: datetime | None
    is_being_charged: bool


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
        card=payer.card_label if payer else "",
        cost_centre=account.reference if account else "",
        open_invoices=[_describe(invoice, payer, now) for invoice in unpaid],
    )


def _describe(invoice: Invoice, payer: Payer | None, now: datetime) -> OpenInvoice:
    attempt_at = plan_next_attempt(invoice, payer, now) if payer else None
    return OpenInvoice(invoice, attempt_at, has_pending_charge(invoice) or bool(attempt_at and attempt_at <= now))


def plan_next_attempt(invoice: Invoice, payer: Payer, now: datetime) -> datetime | None:
    """Return when the card is charged next for an unpaid invoice. A charge that has not failed is its last."""
    charges = _list_charges(invoice)
    if not payer.card_id or any(row.outcome != PaymentOutcome.FAILED for row in charges):
        return None
    return find_next_attempt([row.created_at for row in charges], payer.requested_at, now)


def was_charged(invoice: Invoice) -> bool:
    """Return whether a charge for this invoice has succeeded. A refund at the provider may have opened it again."""
    return any(row.outcome == PaymentOutcome.SUCCEEDED for row in _list_charges(invoice))


def _list_charges(invoice: Invoice) -> list[Payment]:
    return [row for row in _list_card_payments(invoice) if row.amount > 0]


def _list_card_payments(invoice: Invoice) -> list[Payment]:
    return [row for row in invoice.payments.all() if row.method == PaymentMethod.CARD]


def has_pending_charge(invoice: Invoice) -> bool:
    """Return whether the card may be paying this invoice right now."""
    return any(row.outcome == PaymentOutcome.PENDING for row in invoice.payments.all())


def has_failed_refund(invoice: Invoice) -> bool:
    """Return whether a refund to the card has failed. An operator then has to find another way."""
    return any(row.amount < 0 and row.outcome == PaymentOutcome.FAILED for row in _list_card_payments(invoice))


def is_card_refund_due(invoice: Any) -> bool:
    """Return whether the clock process is to refund an invoice from `query_balances`.

    This holds until the refund is stored, so also while the call to the provider is open or has timed out.
    """
    if invoice.balance >= 0 or not has_provider() or has_failed_refund(invoice):
        return False
    paid = sum(row.amount for row in _list_card_payments(invoice) if row.outcome == PaymentOutcome.SUCCEEDED)
    amount = load_provider().round_down(min(-invoice.balance, paid), invoice.currency)
    return amount > 0 and Payer.objects.for_organization(invoice.organization_id).exists()


def list_payments(actor: Actor, page: Page) -> Slice[Payment]:
    """Return a page of the organization's payments, failed ones too, newest first. Raises `NotPermitted`."""
    actor.require(Permission.BILLING_READ)
    return slice_newest_first(Payment.objects.for_organization(actor.organization).select_related("invoice"), page)
