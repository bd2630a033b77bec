"""Billing errors."""

from __future__ import annotations

from common.errors import Conflict, EntitlementExceeded, InvalidRequest


class LimitReached(EntitlementExceeded):
    """A plan limit has been reached. The details contain `limit` and `used`."""


class CouponNotUsable(InvalidRequest):
    """No coupon has this code, or the organization cannot redeem it."""

    code = "coupon_not_usable"
class InvoiceFinal(Conflict):
    """The action needs a draft."""

    code = "invoice_final"


class NumbersHeld(Conflict):
    """Nothing is numbered until an operator has confirmed the last number."""

    code = "numbers_held"
