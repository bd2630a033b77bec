"""A month's revenue and usage over all organizations, for operators."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from fractions import Fraction
from uuid import UUID

from django.db.models import Sum

from billing.enums import ChargeKind, InvoiceKind, Meter
from billing.models import Invoice, RegionCost
from billing.pricing.money import allocate, round_amount
from billing.pricing.periods import Period
from billing.selectors.months import BilledMonth, load_months
from tenants.models import Organization

# The region of revenue from organizations that had no usage, such as a plan's fee.
NO_REGION = ""
_BATCH = 500
_MIB_PER_GIB = 1024


@dataclass(slots=True)
class RegionRevenue:
    """A region's revenue by currency, without tax, and its usage by meter and size."""

    amounts: Counter[str] = field(default_factory=Counter)
    quantities: Counter[tuple[Meter, str]] = field(default_factory=Counter)

    def sum_meter(self, meter: Meter) -> int:
        """Return a meter's quantity over all sizes."""
        return sum(quantity for (other, _), quantity in self.quantities.items() if other is meter)


def sum_revenue(period: Period, now: datetime) -> dict[str, RegionRevenue]:
    """Return each region's part of the organizations' months, less their credit notes.

    An organization's fees, discounts and credits follow its charged usage.
    """
    regions: dict[str, RegionRevenue] = defaultdict(RegionRevenue)
    credited = _sum_credit_notes(period)
    organization_ids = list(Organization.objects.values_list("pk", flat=True))
    for start in range(0, len(organization_ids), _BATCH):
        for organization_id, month in load_months(organization_ids[start : start + _BATCH], period, now=now).items():
            _add_month(regions, month, month.net - credited.get(organization_id, 0))
    return dict(regions)


def _sum_credit_notes(period: Period) -> dict[UUID, int]:
    notes = Invoice.objects.filter(kind=InvoiceKind.CREDIT_NOTE, month=period.month, credits__replacements=None)
    return dict(notes.values_list("organization_id").annotate(Sum("net")))


def _add_month(regions: dict[str, RegionRevenue], month: BilledMonth, net: int) -> None:
    charged: Counter[str] = Counter()
    for line in (line for line in month.lines if line.kind == ChargeKind.USAGE):
        for share in line.shares:
            regions[share["region"]].quantities[Meter(line.meter), line.size] += share["quantity"]
            charged[share["region"]] += share["amount"]
    if net:
        weights = dict(+charged) or dict.fromkeys(charged or [NO_REGION], 1)
        for region, amount in zip(weights, allocate(net, list(weights.values())), strict=True):
            regions[region].amounts[month.currency] += amount


def find_region_costs(period: Period) -> dict[str, RegionCost]:
    """Return the costs that apply to the period, by region."""
    return {row.region: row for row in RegionCost.objects.filter(month__lt=period.until.date()).order_by("month")}


def compute_cost(
    cost: RegionCost, used: RegionRevenue, memory_mib: Mapping[str, int], period: Period, now: datetime
) -> int:
    """Return what a region has cost in the period so far. `memory_mib` has each size's memory over all its nodes."""
    memory = sum(used.quantities[Meter.RUNNING_TIME, size] * mib for size, mib in memory_mib.items())
    storage = used.sum_meter(Meter.STORAGE) + used.sum_meter(Meter.BACKUP_STORAGE)
    gib_month = _MIB_PER_GIB * int((period.until - period.since).total_seconds())
    elapsed = period.share_of(period.since, min(now, period.until))
    return round_amount(cost.fixed * elapsed + Fraction(memory * cost.memory + storage * cost.storage, gib_month))
