"""Template tags and filters for payments."""

from __future__ import annotations

from typing import Any

from django import template
from django.utils.html import format_html
from django.utils.safestring import SafeString

from billing.enums import DisputeStatus, PaymentMethod, PaymentOutcome
from billing.pricing.declines import TEST_MODE
from billing.selectors.service import find_support

register = template.Library()

# The words for a positive and for a negative amount.
_SUCCESSES = {
    PaymentMethod.ALLOCATION: ("Allocated", "Allocation reversed"),
    PaymentMethod.CARD: ("Paid by card", "Refunded to the card"),
    PaymentMethod.BANK_TRANSFER: ("Paid by bank transfer", "Refunded by bank transfer"),
    PaymentMethod.WRITE_OFF: ("Written off", "Write-off reversed"),
}
_DISPUTES = {
    DisputeStatus.OPEN: ("waits", "Disputed"),
    DisputeStatus.WON: ("done", "Dispute closed"),
    DisputeStatus.LOST: ("stops", "Charged back"),
}
_DECLINES = {
    "authentication_required": "The bank asked for your confirmation.",
    "canceled": "The charge was cancelled.",
    "expired_card": "The card has expired.",
    "insufficient_funds": "The card has insufficient funds.",
    "amount_too_large": "The amount is too large for a card. Ask {support} about a bank transfer.",
}


@register.simple_tag
def payment_outcome(payment: Any) -> SafeString:
    """Render the mark and the words of what happened."""
    is_refund = payment.amount < 0
    mark, text = {
        PaymentOutcome.SUCCEEDED: ("done", _SUCCESSES[payment.method][is_refund]),
        PaymentOutcome.PENDING: ("moves", "In progress"),
        PaymentOutcome.FAILED: ("stops", "Refund failed" if is_refund else "Charge failed"),
    }[payment.outcome]
    if payment.failure_code == TEST_MODE:
        mark, text = "", "Test payment"
    elif payment.dispute_status:
        mark, text = _DISPUTES[payment.dispute_status]
    elif payment.reverses:
        mark, text = ("", "Reversal cancelled") if payment.outcome == PaymentOutcome.FAILED else ("done", "Reversed")
    return format_html('<span class="state {}">{}</span>', mark, text)


@register.filter
def explain_payment(payment: Any) -> str:
    """Return a payment's reference, or why it failed."""
    has_failed = payment.outcome == PaymentOutcome.FAILED
    if payment.failure_code == TEST_MODE:
        return "No real money moved, so this does not count."
    if payment.dispute_status:
        return "The payment still counts." if has_failed else "The card’s bank has taken this amount back."
    if payment.reverses or not has_failed:
        return str(payment.reference)
    if payment.amount < 0:
        return f"Ask {find_support()} for a bank transfer."
    reason = _DECLINES.get(payment.public_failure_code, "The card was declined.")
    return reason.format(support=find_support()) if "{support}" in reason else reason
