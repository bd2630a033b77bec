"""Redeems coupons."""

from __future__ import annotations

import re
from calendar import monthrange
from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models import F

from billing.errors import CouponNotUsable
from billing.models import Coupon, Redemption
from billing.selectors.accounts import load_currencies
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission
from tenants.scoping import scope
from tenants.services.organizations import lock_organization

# A shorter code would be easy to guess.
CODE = re.compile(r"[A-Z0-9]{8,32}")


def normalize_code(text: str) -> str:
    """Return a code as it is stored: in upper case, without the spaces and dashes that make it readable."""
    return re.sub(r"[\s\-\u2010-\u2015]", "", text).upper()


@transaction.atomic
def redeem_coupon(*, actor: Actor, code: str) -> Redemption:
    """Apply a coupon to the organization from this second. Raises `CouponNotUsable`, which says why."""
    actor.require(Permission.BILLING_WRITE)
    lock_organization(actor.organization)
    coupon, now = _lock_coupon(normalize_code(code)), database_now().replace(microsecond=0)
    if refusal := _find_refusal(coupon, actor.organization, now):
        raise CouponNotUsable(refusal, field="code")
    Coupon.objects.filter(pk=coupon.pk).update(redemption_count=F("redemption_count") + 1)
    redemption = Redemption.objects.create(
        organization_id=actor.organization, coupon=coupon, since=now, until=add_months(now, coupon.months)
    )
    # The event has no code, because others may still redeem it.
    audit.record(actor, action="coupon.redeemed", target=redemption, changes={"until": (None, redemption.until)})
    return redemption


def add_months(moment: datetime, months: int) -> datetime:
    """Return the same day and time some months later, or that month's last day if it is shorter."""
    year, month = divmod(moment.year * 12 + moment.month - 1 + months, 12)
    return moment.replace(year=year, month=month + 1, day=min(moment.day, monthrange(year, month + 1)[1]))


def _lock_coupon(code: str) -> Coupon:
    if CODE.fullmatch(code):
        scope(presented=f"coupon:{code}")
        if coupon := Coupon.objects.select_for_update(no_key=True).filter(code=code).first():
            return coupon
    raise CouponNotUsable("No coupon has this code. Check its spelling.", field="code")


def _find_refusal(coupon: Coupon, organization_id: UUID, now: datetime) -> str:
    redemptions = Redemption.objects.for_organization(organization_id)
    if redemptions.filter(coupon=coupon).exists():
        return "Your organization has already redeemed this coupon."
    if coupon.expires_at and coupon.expires_at <= now:
        return "This coupon has expired."
    if coupon.max_redemptions is not None and coupon.redemption_count >= coupon.max_redemptions:
        return "This coupon has been redeemed as often as it allows."
    if coupon.amount_off and coupon.currency != (currency := load_currencies([organization_id])[organization_id]):
        return f"This coupon is for {coupon.currency}, and your organization is billed in {currency}."
    if redemptions.filter(until__gt=now).exists():
        return "Another coupon still applies. Redeem this one when that one has ended."
    return ""
