"""A month's usage and cost by resource and by day. Both split the month's lines, so they add up to its sum."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from uuid import UUID

from billing.enums import ChargeKind, Meter
from billing.models import InvoiceLine
from billing.pricing.money import allocate
from billing.pricing.periods import Period, start_of
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.forecast import Forecast, forecast_months
from billing.selectors.months import BilledMonth, load_months
from billing.selectors.usage import Gap, list_gaps, measure_usage
from common.errors import InvalidRequest
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


@dataclass(slots=True)
class ResourceCost:
    """What one resource used and cost in a month."""

    id: UUID
    name: str
    region: str
    tags: Mapping[str, str] = field(default_factory=dict)
    quantities: Counter[Meter] = field(default_factory=Counter)
    amounts_by_day: Counter[date] = field(default_factory=Counter)

    @property
    def amount(self) -> int:
        """Its cost before discounts."""
        return self.amounts_by_day.total()


@dataclass(frozen=True, slots=True)
class UsageReport:
    """An organization's month up to `until`. Only the present month has a forecast."""

    period: Period
    until: datetime
    month: BilledMonth
    resources: list[ResourceCost]
    gaps: list[Gap]
    forecast: Forecast | None

    @property
    def days(self) -> list[date]:
        """The days that have begun."""
        return [day for day in self.period.days if start_of(day) <= self.until]

    @property
    def other_lines(self) -> list[InvoiceLine]:
        """The lines that are not the month's usage, such as fees and discounts."""
        return [line for line in self.month.lines if line.kind != ChargeKind.USAGE]


def report_usage(actor: Actor, month: str = "") -> UsageReport:
    """Return the report of a month such as `2026-11`, by default this one. Raises `InvalidRequest`, `NotPermitted`."""
    actor.require(Permission.BILLING_READ)
    organization_id, now = actor.organization, database_now().replace(microsecond=0)
    present = Period.at(now)
    period = Period.parse(month) if month else present
    if period > present:
        raise InvalidRequest(f"This month has not begun. The latest is {present}.", field="month")
    until = min(now, period.until)
    known, forecast = {}, None
    if period == present:
        known[organization_id], forecast = forecast_months([organization_id], now)[organization_id]
    billed = load_months([organization_id], period, now=now, known=known)[organization_id]
    (by_day,) = measure_usage([UsageWindow(organization_id, period.since, until)], by_day=True)
    gaps = list_gaps(organization_id, period, now)
    costs = _split_by_resource(billed.lines, by_day, billed.tags)
    return UsageReport(period, until, billed, costs, gaps, forecast)


def _split_by_resource(
    lines: Sequence[InvoiceLine], by_day: Sequence[Usage], tags: Mapping[str, Mapping[str, str]]
) -> list[ResourceCost]:
    """Return the resources, the dearest first."""
    series = defaultdict(list)
    for usage in by_day:
        series[usage.resource_id, usage.meter, usage.size].append(usage)
    costs: dict[UUID, ResourceCost] = {}
    for line in (line for line in lines if line.kind == ChargeKind.USAGE):
        meter = Meter(line.meter)
        for share in line.shares:
            resource_id = UUID(share["id"])
            cost = costs.setdefault(
                resource_id, ResourceCost(resource_id, share["name"], share["region"], tags.get(share["id"], {}))
            )
            cost.quantities[meter] += share["quantity"]
            for day, amount in _spread(share["amount"], line, series[resource_id, meter, line.size]):
                cost.amounts_by_day[day] += amount
    return sorted(costs.values(), key=lambda cost: (-cost.amount, cost.name))


def _spread(amount: int, line: InvoiceLine, by_day: Sequence[Usage]) -> Iterator[tuple[date, int]]:
    """Spread an amount over the line's days, in proportion to their usage."""
    weights = {
        usage.day: usage.quantity
        for usage in by_day
        if usage.day and line.since - timedelta(days=1) < start_of(usage.day) < line.until
    }
    # A running month is measured twice, and a change may have ended its usage in between.
    weights = dict(sorted(weights.items())) or {line.since.date(): 1}
    return zip(weights, allocate(amount, list(weights.values())), strict=True)
