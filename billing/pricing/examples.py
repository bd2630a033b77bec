"""An average month as a short bill, and the part of a price list that concerns a buyer."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple
from uuid import UUID

from billing.enums import Meter
from billing.pricing.changes import PriceChange
from billing.pricing.descriptions import describe_charge
from billing.pricing.estimates import Footprint
from billing.pricing.periods import Period
from billing.pricing.rating import Charge, PriceList, Terms, rate
from billing.pricing.usage import MONTH_HOURS, UNITS, Usage

_ANY_RESOURCE = UUID(int=0)
_GIB_MONTH = UNITS[Meter.STORAGE].quantity * MONTH_HOURS


@dataclass(frozen=True, slots=True)
class Workload:
    """What is used in an average month."""

    footprints: Sequence[Footprint] = ()
    instances: int = 0
    backup_gib: int = 0

    def list_usage(self) -> list[Usage]:
        """Return the month's quantities."""
        usage = [used for footprint in self.footprints for used in footprint.use_for_a_month()]
        usage.append(Usage(_ANY_RESOURCE, Meter.BACKUP_STORAGE, "", self.backup_gib * _GIB_MONTH))
        usage.append(Usage(_ANY_RESOURCE, Meter.INSTANCES, "", self.instances))
        return usage


class BillLine(NamedTuple):
    """What is used, and what that costs."""

    title: str
    amount: int


@dataclass(frozen=True, slots=True)
class MonthBill:
    """The titles and amounts of a month's lines, without tax."""

    lines: list[BillLine]

    @property
    def total(self) -> int:
        """The sum of the lines."""
        return sum(amount for _, amount in self.lines)


def bill_month(terms: Terms, workload: Workload, size_names: Mapping[str, str]) -> MonthBill:
    """Rate a whole month as an invoice would, with one line for all tiers of a meter. Trials and coupons end."""
    period = Period.at(terms.since)
    usage = workload.list_usage()
    charges = rate(Terms(period.since, period.until, terms.plan_name, terms.prices), usage, until=period.until)
    groups: dict[object, list[Charge]] = {}
    for charge in charges:
        groups.setdefault((charge.kind, charge.meter, charge.size), []).append(charge)
    quantities: Counter[tuple[Meter | None, str]] = Counter()
    for used in usage:
        quantities[used.meter, used.size] += used.quantity
    lines = []
    for group in groups.values():
        first = group[0]
        title = _describe_line(first, quantities[first.meter, first.size], size_names)
        lines.append(BillLine(title, sum(charge.amount for charge in group)))
    return MonthBill(lines)


def _describe_line(charge: Charge, quantity: int, size_names: Mapping[str, str]) -> str:
    gib = f"{quantity / _GIB_MONTH:,.1f}".removesuffix(".0")
    match charge.meter:
        case Meter.RUNNING_TIME:
            count = quantity // (UNITS[Meter.RUNNING_TIME].quantity * MONTH_HOURS)
            clusters = "1 cluster" if count == 1 else f"{count:,} clusters"
            return f"{clusters}: {size_names.get(charge.size, charge.size)}"
        case Meter.STORAGE:
            return f"{gib} GiB of disk"
        case Meter.BACKUP_STORAGE:
            return f"{gib} GiB of backups"
        case Meter.INSTANCES:
            return f"{quantity:,} started instances"
    return describe_charge(charge)


def narrow_prices(prices: PriceList, sizes: Collection[str]) -> PriceList:
    """Return the list with a price of running time for each of these sizes, and for no other."""
    tiers = {key: found for key, found in prices.tiers.items() if key[0] is not Meter.RUNNING_TIME}
    if len(tiers) < len(prices.tiers):
        tiers |= {(Meter.RUNNING_TIME, size): prices.find_tiers(Meter.RUNNING_TIME, size) for size in sizes}
    return replace(prices, tiers=tiers)


def narrow_change(change: PriceChange, sizes: Collection[str]) -> PriceChange:
    """Return the change as it concerns a buyer who can have only these sizes."""
    return PriceChange(narrow_prices(change.before, sizes), narrow_prices(change.after, sizes), change.currency)
