"""The words for charges, quantities and prices, which pages, documents and exports share."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from decimal import Decimal

from billing.enums import ChargeKind, Meter
from billing.pricing.money import format_money
from billing.pricing.rating import Charge, PriceList, Tier
from billing.pricing.usage import MONTH_HOURS, UNITS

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


def describe_coupon(percent_off: int, amount_off: int, currency: str) -> str:
    """Return what a coupon gives, such as `20 % off`."""
    return f"{percent_off} % off" if percent_off else f"{format_money(amount_off, currency)} off a month"


@dataclass(frozen=True, slots=True)
class PriceRule:
    """One row of a price list: the tiers of a meter and size, and their words."""

    meter: Meter
    size: str
    tiers: tuple[Tier, ...]
    title: str
    text: str


def describe_prices(prices: PriceList, currency: str, size_names: Mapping[str, str] | None = None) -> list[PriceRule]:
    """Return a price list's rows in the order of the meters. Sizes rise in price, and any other size comes last."""

    def rank(key: tuple[Meter, str]) -> tuple[int, bool, float, str]:
        last = prices.tiers[key][-1]
        return list(Meter).index(key[0]), not key[1], last.price / last.per, key[1]

    sized = {meter for meter, size in prices.tiers if size}
    rules = []
    for meter, size in sorted(prices.tiers, key=rank):
        tiers = prices.tiers[meter, size]
        name = (size_names or {}).get(size, size) or "any other size"
        title = f"{METER_TITLES[meter]}, {name}" if meter in sized else METER_TITLES[meter]
        rules.append(PriceRule(meter, size, tiers, title, describe_tiers(meter, tiers, currency)))
    return rules


def describe_tiers(meter: Meter, tiers: tuple[Tier, ...], currency: str) -> str:
    """Return all tiers in one phrase, such as `744 hours a month included, then €0.04 per hour`."""
    words = [describe_tier(meter, tier, currency) for tier in tiers]
    if len(tiers) > 1 and not tiers[0].price:
        allowance = describe_quantity(meter, tiers[1].above * UNITS[meter].quantity)
        words[:2] = f"{allowance} a month included", describe_tier(meter, replace(tiers[1], above=0), currency)
    # A price list uses the unit that people compare. An invoice keeps the one that its quantities have.
    return ", then ".join(words).replace(f"per {MONTH_HOURS} GiB-hours", "per GiB a month")
