"""The words for charges, quantities and prices, which pages, documents and exports share."""

from __future__ import annotations

from decimal import Decimal

from billing.enums import ChargeKind, Meter
from billing.pricing.money import format_money
from billing.pricing.rating import Charge, Tier
from billing.pricing.usage import UNITS

METER_TITLES = {
    Meter.RUNNING_TIME: "Running time",
    Meter.STORAGE: "Storage",
    Meter.BACKUP_STORAGE: "Backup storage",
    Meter.INSTANCES: "Started instances",
}


def describe_charge(charge: Charge) -> str:
    """Return a charge's title, such as `Running time, small`."""
    if charge.reason:
        return charge.reason
    if charge.meter is not None:
        return ", ".join(filter(None, (METER_TITLES[charge.meter], charge.size)))
    terms = charge.terms
    match charge.kind:
        case ChargeKind.FEE:
            return f"Plan {terms.plan_name}"
        case ChargeKind.DISCOUNT if terms.prices:
            return f"Discount of {terms.prices.discount_percent} %"
        case ChargeKind.COMMITMENT:
            return "Rest of the monthly minimum"
        case ChargeKind.COUPON if terms.coupon:
            return f"Coupon {terms.coupon.code}"
    return charge.kind.capitalize()


def to_units(meter: Meter, quantity: int) -> Decimal:
    """Return a quantity in the unit of its prices, to four decimals. A second is 0.0003 hours."""
    return round(Decimal(quantity) / UNITS[meter].quantity, 4)


def describe_quantity(meter: Meter, quantity: int) -> str:
    """Return a quantity with its unit, such as `1,206.5 hours`."""
    units, unit = to_units(meter, quantity), UNITS[meter]
    return f"{units.normalize():,f} {unit.name if units == 1 else unit.plural}"


def describe_tier(meter: Meter, tier: Tier, currency: str) -> str:
    """Return a price rule, such as `€0.05 per 1,000 instances beyond 10,000 a month`."""
    unit = UNITS[meter]
    per = unit.name if tier.per == 1 else f"{tier.per:,} {unit.plural}"
    price = f"{format_money(tier.price, currency)} per {per}" if tier.price else "included"
    return f"{price} beyond {tier.above:,} a month" if tier.above else price
