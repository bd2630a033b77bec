"""Billing errors."""

from __future__ import annotations

from common.errors import Conflict, EntitlementExceeded, Temporary


class LimitReached(EntitlementExceeded):
    """A plan limit has been reached. The details contain `limit` and `used`."""


class InvoiceFinal(Conflict):
    """The action needs a draft."""

    code = "invoice_final"


class NumbersHeld(Conflict):
    """Nothing is numbered until an operator has confirmed the last number."""

    code = "numbers_held"


class InArrears(EntitlementExceeded):
    """An invoice is still unpaid after the time that its warning stated."""

    code = "in_arrears"


class ProviderUnavailable(Temporary):
    """The payment provider gave no usable answer, so a request to it may or may not have had its effect."""

    code = "payment_provider_unavailable"
