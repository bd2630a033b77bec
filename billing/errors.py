"""Billing errors."""

from __future__ import annotations

from common.errors import Conflict, EntitlementExceeded


class LimitReached(EntitlementExceeded):
    """A plan limit has been reached. The details contain `limit` and `used`."""


class InvoiceFinal(Conflict):
    """The action needs a draft."""

    code = "invoice_final"


class NumbersHeld(Conflict):
    """Nothing is numbered until an operator has confirmed the last number."""

    code = "numbers_held"
