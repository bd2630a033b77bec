"""Template tags and filters for payments."""

from __future__ import annotations

from typing import Any

from django import template
from django.utils.html import format_html
from django.utils.safestring import SafeString

from billing.enums import PaymentMethod, PaymentOutcome

register = template.Library()

# The words for a positive and for a negative amount.
_SUCCESSES = {
    PaymentMethod.ALLOCATION: ("Allocated", "Allocation reversed"),
    PaymentMethod.CARD: ("Paid by card", "Refunded to the card"),
    PaymentMethod.BANK_TRANSFER: ("Paid by bank transfer", "Refunded by bank transfer"),
    PaymentMethod.WRITE_OFF: ("Written off", "Write-off reversed"),
}
# Stripe advises against showing other reasons, such as a card that was reported stolen.
_DECLINES = {
    "authentication_required": "The bank wants you to confirm the card. Enter it again, or another one.",
    "expired_card": "The card has expired.",
    "insufficient_funds": "The card has insufficient funds.",
    "amount_too_large": "The amount is too large for a card. Ask an operator about a bank transfer.",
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
    return format_html('<span class="state {}">{}</span>', mark, text)


@register.filter
def explain_payment(payment: Any) -> str:
    """Return a payment's reference, or why it failed."""
    if payment.outcome != PaymentOutcome.FAILED:
        return str(payment.reference)
    if payment.amount < 0:
        return "Ask an operator for a bank transfer."
    return _DECLINES.get(payment.failure_code, "The card was declined.")
