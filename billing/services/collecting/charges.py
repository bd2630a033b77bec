"""Charges and refunds one invoice. Two rules keep a card from being charged twice.

1. A charge is prepared, then stored as the invoice's only pending one, and only then confirmed. After a crash, the same
   charge is confirmed again, and the provider lets it succeed once. No idempotency key is involved.
2. Before any of this, the provider's own list of charges is copied, because a restored database may lack some.

A refund needs no pending row, because operators cannot settle an invoice while `is_card_refund_due` holds.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from billing.enums import TOO_SMALL, PaymentKind, PaymentMethod, PaymentOutcome
from billing.models import Payer, Payment
from billing.pricing.declines import is_final_decline
from billing.providers.base import AMOUNT_TOO_SMALL, UNKNOWN_ACCOUNT, CardPayment, PaymentProvider
from billing.selectors.balances import query_current
from billing.selectors.charges import (
    compute_card_refund,
    has_pending_charge,
    is_followed,
    list_card_payments,
    plan_next_attempt,
)
from billing.services.collecting.payment_mails import queue_payment_mails
from billing.services.collecting.payments import build_payment, describe_payment, save_payment
from billing.services.collecting.receivables import build_reversals, save_automatic_payments
from billing.services.invoicing.numbers import lock_invoices
from tenants import audit
from tenants.actor import SYSTEM
from tenants.models import MailKind

PENDING_INTERVAL = timedelta(minutes=5)
# Money that went back this long before it was noticed, as at an upgrade, was probably settled outside the books.
# Operators decide about it: the organization is neither warned nor restricted.
OLD_RETURN = timedelta(days=7)
# Stripe reports a refund's failure within 30 days.
REFUND_IS_FINAL_AFTER = timedelta(days=45)


class InvoiceCollector:
    """One run for an invoice from `query_balances`. It holds no transaction while it calls the provider."""

    def __init__(self, provider: PaymentProvider, payer: Payer, invoice: Any, now: datetime) -> None:
        self._provider, self._payer, self._invoice, self._now = provider, payer, invoice, now
        self._charges: dict[str, CardPayment] = {}

    def run(self, charges: Sequence[CardPayment]) -> datetime | None:
        """Copy the provider's charges for the invoice, charge or refund what is due, and return when to run again."""
        self._copy_charges(charges)
        if self._is_charge_due():
            self._prepare_charge()
        for payment in self._list_charges(PaymentOutcome.PENDING):
            self._copy(self._provider.confirm_charge(payment.provider_id))
        self._follow_charges()
        self._write_off_remainder()
        return self._now + PENDING_INTERVAL if has_pending_charge(self._invoice) else self._plan_attempt()

    def _copy_charges(self, listed: Sequence[CardPayment]) -> None:
        self._charges = {charge.id: charge for charge in listed}
        # The list lacks the charges of a customer that was deleted or replaced.
        for row in list_card_payments(self._invoice, PaymentKind.PAYMENT):
            may_be_here = row.account in ("", UNKNOWN_ACCOUNT) or row.origin == self._payer.origin
            if may_be_here and row.outcome != PaymentOutcome.FAILED and row.provider_id not in self._charges:
                if charge := self._provider.find_charge(row.provider_id):
                    self._charges[charge.id] = charge
                elif row.account:
                    Payment.objects.filter(pk=row.pk).update(account="")
                    self._reload()
        for charge in self._charges.values():
            if not charge.is_prepared:
                self._copy(charge)

    def _plan_attempt(self) -> datetime | None:
        if self._invoice.balance < self._provider.find_minimum(self._invoice.currency):
            return None
        return plan_next_attempt(self._invoice, self._payer, self._now)

    def _is_charge_due(self) -> bool:
        attempt_at = self._plan_attempt()
        return attempt_at is not None and attempt_at <= self._now

    def _prepare_charge(self) -> None:
        balance, payer = self._invoice.balance, self._payer
        amount = self._provider.round_down(balance, self._invoice.currency)
        charge = self._provider.prepare_charge(payer.customer_id, payer.card_id, self._invoice, amount)
        with lock_invoices():
            self._reload()
            current = Payer.objects.select_for_update().filter(pk=payer.pk, card_id=payer.card_id).first()
            attempt_at = plan_next_attempt(self._invoice, current, self._now) if current else None
            # If another clock process, a member or an operator was faster, this charge is never confirmed.
            if self._invoice.balance != balance or not attempt_at or attempt_at > self._now:
                return
            if charge.failure_code == AMOUNT_TOO_SMALL:
                self._write_off()
            else:
                self._save(self._build_payment(charge, payer.card_label), charge)

    def _follow_charges(self) -> None:
        """Copy refunds and disputes, and then refund what is still owed. An untouched charge costs no call."""
        charges = self._list_charges(PaymentOutcome.SUCCEEDED)
        kinds = {row.kind for row in list_card_payments(self._invoice)}
        has_disputes = PaymentKind.DISPUTE in kinds or any(it.has_disputes for it in self._charges.values())
        needs_lists = has_disputes or PaymentKind.REVERSAL in kinds or self._invoice.balance < 0
        if not charges or (not needs_lists and self._are_refunds_final()):
            return
        returned = {charge: self._provider.list_refunds(charge.provider_id) for charge in charges}
        for charge, listed in returned.items():
            if has_disputes:
                listed.extend(self._provider.list_disputes(charge.provider_id))
            for reported in listed:
                self._copy(reported)
        if self._invoice.balance < 0 or PaymentKind.REVERSAL in kinds:
            self._drop_corrections()
        for charge, listed in returned.items():
            self._refund(charge, listed)

    def _are_refunds_final(self) -> bool:
        """Return whether all refunds are known and too old to fail, so that calls do not grow with the years."""
        refunds = list_card_payments(self._invoice, PaymentKind.REFUND)
        counted = [row for row in refunds if row.outcome == PaymentOutcome.SUCCEEDED]
        return -sum(row.amount for row in counted) == sum(it.refunded for it in self._charges.values()) and all(
            is_followed(row, self._payer) and row.created_at < self._now - REFUND_IS_FINAL_AFTER for row in counted
        )

    @lock_invoices()
    def _drop_corrections(self) -> None:
        """Cancel reversals that stood in for the provider's record, and write-offs whose money has come after all."""
        self._reload()
        followed = {row.pk for row in self._invoice.payments.all() if is_followed(row, self._payer)}
        for row in self._invoice.payments.all():
            if row.reverses in followed and row.outcome == PaymentOutcome.SUCCEEDED:
                self._save(row, CardPayment("", row.amount, PaymentOutcome.FAILED, "canceled"))
        if reversals := list(build_reversals(self._invoice)):
            save_automatic_payments(reversals)
            self._reload()

    def _refund(self, charge: Payment, earlier: Sequence[CardPayment]) -> None:
        currency = self._invoice.currency
        refundable = charge.amount + sum(it.amount for it in earlier if it.outcome is PaymentOutcome.SUCCEEDED)
        amount = self._provider.round_down(min(compute_card_refund(self._invoice, self._payer), refundable), currency)
        if amount > 0:
            position = sum(not it.dispute_status for it in earlier)
            self._copy(self._provider.refund(charge.provider_id, amount, currency, position=position))

    def _write_off_remainder(self) -> None:
        if self._has_remainder():
            with lock_invoices():
                self._reload()
                if self._has_remainder():
                    self._write_off()

    def _has_remainder(self) -> bool:
        minimum = self._provider.find_minimum(self._invoice.currency)
        return 0 < self._invoice.balance < minimum and not has_pending_charge(self._invoice)

    def _write_off(self) -> None:
        invoice = self._invoice
        save_automatic_payments([build_payment(invoice, PaymentMethod.WRITE_OFF, invoice.balance, TOO_SMALL)])
        self._reload()

    def _copy(self, reported: CardPayment) -> None:
        """Store what the provider reports, unless it is known or outdated."""
        if reported.id and any(
            row.provider_id == reported.id and row.origin != self._payer.origin for row in self._invoice.payments.all()
        ):
            self._invoice.payments.filter(provider_id=reported.id).update(
                account=self._payer.account, livemode=self._payer.livemode
            )
            self._reload()
        if self._find_row_to_write(reported):
            with lock_invoices():
                self._reload()
                if payment := self._find_row_to_write(reported):
                    self._save(payment, reported)

    def _find_row_to_write(self, reported: CardPayment) -> Payment | None:
        known: list[Payment] = [row for row in self._invoice.payments.all() if row.provider_id == reported.id]
        if not reported.id or not known:
            return self._build_payment(reported)
        if reported.dispute_status:
            stored = known[0].dispute_status, known[0].outcome, known[0].amount
            return None if stored == (reported.dispute_status, reported.outcome, reported.amount) else known[0]
        # A charge ends by succeeding at the latest, and a refund by failing.
        last = PaymentOutcome.SUCCEEDED if reported.amount > 0 else PaymentOutcome.FAILED
        is_news = known[0].outcome not in (reported.outcome, last) and reported.outcome is not PaymentOutcome.PENDING
        return known[0] if is_news else None

    def _build_payment(self, reported: CardPayment, card_label: str = "") -> Payment:
        payment = build_payment(self._invoice, PaymentMethod.CARD, reported.amount, card_label)
        payment.provider_id, payment.created_at = reported.id, self._now
        payment.account, payment.livemode = self._payer.origin
        return payment

    def _save(self, payment: Payment, reported: CardPayment) -> None:
        payment.outcome, payment.failure_code = reported.outcome, reported.failure_code
        payment.amount, payment.dispute_status = reported.amount, reported.dispute_status
        is_old = reported.returned_at is not None and reported.returned_at < self._now - OLD_RETURN
        save_payment(payment, should_warn=not is_old or payment in self._invoice.payments.all())
        if reported.outcome is PaymentOutcome.FAILED and is_final_decline(reported.failure_code, reported.advice_code):
            self._refuse_card(payment, reported.declined_card_id)
        if reported.outcome is not PaymentOutcome.PENDING:
            _announce(payment)
        self._reload()

    def _refuse_card(self, payment: Payment, card_id: str) -> None:
        payer = self._payer
        # The card may have been replaced since the charge.
        if card_id == payer.card_id if card_id else payment.reference == payer.card_label:
            Payer.objects.filter(pk=payer.pk, card_id=payer.card_id).update(is_card_refused=True)
            payer.is_card_refused = True

    def _list_charges(self, outcome: PaymentOutcome) -> list[Payment]:
        charges = list_card_payments(self._invoice, PaymentKind.PAYMENT)
        return [row for row in charges if row.outcome == outcome and is_followed(row, self._payer)]

    def _reload(self) -> None:
        self._invoice = query_current(self._invoice).prefetch_related("payments").get()


def _announce(payment: Payment) -> None:
    has_failed = payment.outcome == PaymentOutcome.FAILED
    changes = dict(describe_payment(payment))
    if payment.dispute_status:
        action, changes["status"] = "payment.disputed", (None, payment.dispute_status)
    elif payment.reverses:
        action = "payment.reversal_cancelled"
    elif payment.amount > 0:
        action = "payment.charge_failed" if has_failed else "payment.charged"
    else:
        action = "payment.refund_failed" if has_failed else "payment.refunded"
    audit.record(SYSTEM, action=action, target=payment, changes=changes)
    if has_failed and payment.kind is PaymentKind.PAYMENT:
        queue_payment_mails(MailKind.CHARGE_FAILED, payment.invoice)
