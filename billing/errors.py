"""Billing errors."""

from __future__ import annotations

from common.errors import EntitlementExceeded, InvalidRequest


class LimitReached(EntitlementExceeded):
    """A plan limit has been reached. The details contain `limit` and `used`."""


class CouponNotUsable(InvalidRequest):
    """No coupon has this code, or the organization cannot redeem it."""

    code = "coupon_not_usable"
