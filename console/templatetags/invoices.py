"""Template tags and filters for invoices."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django import template
from django.utils.html import format_html
from django.utils.safestring import SafeString

from billing.documents.wording import describe_rule
from billing.enums import Meter
from billing.pricing.descriptions import describe_quantity
from billing.selectors.payments import PaymentState, load_payment_states

register = template.Library()

_MARKS = {"draft": "moves", "open": "waits", "refund_due": "waits", "overdue": "stops"}


@register.filter
def with_payment_states(invoices: Sequence[Any]) -> list[tuple[Any, PaymentState]]:
    """Pair each invoice with its state. One query."""
    states = load_payment_states(invoices)
    return [(invoice, states[invoice.pk]) for invoice in invoices]


@register.simple_tag
def payment_status(state: PaymentState, holds: Sequence[str] = ()) -> SafeString:
    """Render the mark and the word of an invoice's state."""
    mark, label = ("waits", "Held draft") if holds else (_MARKS.get(state.code, "done"), state.label)
    return format_html('<span class="state {}">{}</span>', mark, label)


@register.filter
def in_units(quantity: int, meter: str) -> str:
    """Format a measured quantity in the unit of its prices."""
    return describe_quantity(Meter(meter), quantity)


@register.filter
def price_rule(line: Any, currency: str) -> str:
    """Describe the tier of a line for usage."""
    return describe_rule(line, currency)
