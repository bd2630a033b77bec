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

from billing.enums import PaymentMethod, PaymentOutcome
from billing.models import Payer, Payment
from billing.providers.base import AMOUNT_TOO_SMALL, CardPayment, PaymentProvider
from billing.selectors.balances import query_balances
from billing.selectors.charges import has_failed_refund, has_pending_charge, plan_next_attempt
from billing.services.numbers import lock_invoices
from billing.services.payment_mails import queue_payment_mails
from billing.services.payments import TOO_SMALL, build_payment, describe_payment
from billing.services.receivables import save_automatic_payments
from tenants import audit
from tenants.actor import SYSTEM
from tenants.models import MailKind

PENDING_INTERVAL = timedelta(minutes=5)


class InvoiceCollector:
    """One run for an invoice from `query_balances`. It holds no transaction while it calls the provider."""

    def __init__(self, provider: PaymentProvider, payer: Payer, invoice: Any, now: datetime) -> None:
        self._provider, self._payer, self._invoice, self._now = provider, payer, invoice, now

    def run(self, charges: Sequence[CardPayment]) -> datetime | None:
        """Copy the provider's charges for the invoice, charge or refund what is due, and return when to run again."""
        for charge in charges:
            if not charge.is_prepared:
                self._copy(charge)
        if self._is_charge_due():
            self._prepare_charge()
        for payment in self._list_card_payments(PaymentOutcome.PENDING):
            self._copy(self._provider.confirm_charge(payment.provider_id))
        if self._invoice.credited or self._invoice.balance < 0:
            self._refund_charges()
        self._write_off_remainder()
        return self._now + PENDING_INTERVAL if has_pending_charge(self._invoice) else self._plan_attempt()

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
            # If another clock process or an operator was faster, this charge is never confirmed.
            if self._invoice.balance != balance or not self._is_charge_due():
                return
            if charge.failure_code == AMOUNT_TOO_SMALL:
                self._write_off()
            else:
                self._save(self._build_payment(charge), charge)

    def _refund_charges(self) -> None:
        charges = [row for row in self._list_card_payments(PaymentOutcome.SUCCEEDED) if row.amount > 0]
        refunds = {charge: self._provider.list_refunds(charge.provider_id) for charge in charges}
        for listed in refunds.values():
            for refund in listed:
                self._copy(refund)
        for charge, listed in refunds.items():
            self._refund(charge, listed)

    def _refund(self, charge: Payment, earlier: Sequence[CardPayment]) -> None:
        if has_failed_refund(self._invoice):
            return
        currency, refundable = self._invoice.currency, charge.amount + sum(refund.amount for refund in earlier)
        amount = self._provider.round_down(min(-self._invoice.balance, refundable), currency)
        if amount > 0:
            self._copy(self._provider.refund(charge.provider_id, amount, currency, position=len(earlier)))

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
        if self._find_row_to_write(reported):
            with lock_invoices():
                self._reload()
                if payment := self._find_row_to_write(reported):
                    self._save(payment, reported)

    def _find_row_to_write(self, reported: CardPayment) -> Payment | None:
        known: list[Payment] = [row for row in self._invoice.payments.all() if row.provider_id == reported.id]
        if not reported.id or not known:
            return self._build_payment(reported)
        # A charge ends by succeeding at the latest, and a refund by failing.
        last = PaymentOutcome.SUCCEEDED if reported.amount > 0 else PaymentOutcome.FAILED
        is_news = known[0].outcome not in (reported.outcome, last) and reported.outcome is not PaymentOutcome.PENDING
        return known[0] if is_news else None

    def _build_payment(self, reported: CardPayment) -> Payment:
        # The card of a refund or of a lost charge may have been replaced.
        card = self._payer.card_label if reported.is_prepared else ""
        payment = build_payment(self._invoice, PaymentMethod.CARD, reported.amount, card)
        payment.provider_id, payment.created_at = reported.id, self._now
        return payment

    def _save(self, payment: Payment, reported: CardPayment) -> None:
        payment.outcome, payment.failure_code = reported.outcome, reported.failure_code
        payment.save()
        if reported.outcome is not PaymentOutcome.PENDING:
            _announce(payment)
        self._reload()

    def _list_card_payments(self, outcome: PaymentOutcome) -> list[Payment]:
        return [
            row for row in self._invoice.payments.all() if (row.method, row.outcome) == (PaymentMethod.CARD, outcome)
        ]

    def _reload(self) -> None:
        self._invoice = query_balances().prefetch_related("payments").get(pk=self._invoice.pk)


def _announce(payment: Payment) -> None:
    has_failed = payment.outcome == PaymentOutcome.FAILED
    if payment.amount > 0:
        action = "payment.charge_failed" if has_failed else "payment.charged"
    else:
        action = "payment.refund_failed" if has_failed else "payment.refunded"
    audit.record(SYSTEM, action=action, target=payment, changes=describe_payment(payment))
    if has_failed and payment.amount > 0:
        queue_payment_mails(MailKind.CHARGE_FAILED, payment.invoice)
