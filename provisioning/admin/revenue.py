"""The operator site's page with revenue, usage and margin by region. Billing knows neither regions nor sizes."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django import forms
from django.conf import settings
from django.contrib import admin
from django.db.models import Field
from django.forms import ModelForm
from django.http import HttpRequest
from django.utils.text import capfirst

from billing.admin.fields import AmountField, MonthField
from billing.enums import Meter
from billing.models import RegionCost
from billing.pricing.descriptions import METER_TITLES, describe_quantity
from billing.pricing.money import format_money
from billing.pricing.periods import Period
from billing.selectors.budgets import list_organizations_over_budget
from billing.selectors.payments import list_organizations_in_arrears
from billing.selectors.revenue import NO_REGION, RegionRevenue, compute_cost, find_region_costs, sum_revenue
from billing.selectors.service import find_rules
from billing.selectors.uncollectable import sum_uncollectable
from provisioning.models import Region, Size
from provisioning.monitoring.revenue import find_kept
from tenants.admin.base import OperatorAdmin
from tenants.db_time import database_now


@admin.register(RegionCost)
class RegionCostAdmin(OperatorAdmin):
    """What regions cost, from which their margin follows."""

    list_display = ("region", "month", "costs")
    ordering = ("region", "-month")
    may_add = may_change = may_delete = True

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> None:
        """Only operators see a region's costs."""

    @admin.display(description="fixed, memory, storage")
    def costs(self, row: RegionCost) -> str:
        """Return the amounts in major units."""
        return ", ".join(format_money(cost, settings.BILLING_CURRENCY) for cost in (row.fixed, row.memory, row.storage))

    def formfield_for_dbfield(self, db_field: Field[Any, Any], request: HttpRequest, **kwargs: Any) -> Any:
        """Offer the regions as a choice, and take amounts in major units."""
        if db_field.name == "region":
            return forms.ChoiceField(choices=Region.objects.values_list("slug", "name"))
        if db_field.name == "month":
            return MonthField(label="From the month of", help_text="Such as 2026-11.")
        if db_field.name in ("fixed", "memory", "storage"):
            currency = settings.BILLING_CURRENCY
            return AmountField(currency, required=False, label=f"{capfirst(db_field.verbose_name)}, in {currency}")
        return super().formfield_for_dbfield(db_field, request, **kwargs)


@dataclass(frozen=True, slots=True)
class RevenueRow:
    """A region's figures as text. Cost and margin are empty where no operator has stated the cost."""

    name: str
    quantities: list[str]
    revenue: str
    cost: str = ""
    margin: str = ""


def overview(month: str | None, *, is_fresh: bool) -> dict[str, Any]:
    """Return the page's context. Raises `InvalidRequest` for a text that is no month."""
    now = database_now()
    period = min(Period.parse(month), Period.at(now)) if month else Period.at(now)
    regions, computed_at = (None if is_fresh else find_kept(period)) or (sum_revenue(period, now), None)
    charged: Counter[str] = sum((region.amounts for region in regions.values()), Counter())
    lost = sum_uncollectable(period, computed_at or now)
    is_deducted = find_rules() is not None
    return {
        "computed_at": computed_at,
        "title": f"Revenue in {period.month:%B %Y}",
        "period": period,
        "is_present": period == Period.at(now),
        "currency": settings.BILLING_CURRENCY,
        "meter_titles": METER_TITLES.values(),
        "total": _format_amounts(charged - lost.doubtful - lost.written_off if is_deducted else charged),
        "is_deducted": is_deducted,
        "doubtful": _format_amounts(lost.doubtful),
        "written_off": _format_amounts(lost.written_off),
        "rows": _build_rows(regions, period, computed_at or now),
        "over_budget": [
            (
                budget,
                [format_money(amount, budget.currency) for amount in (budget.amount, budget.spent, budget.forecast)],
            )
            for budget in list_organizations_over_budget(now)
        ],
        "in_arrears": [
            (arrears, format_money(arrears.outstanding, arrears.currency))
            for arrears in list_organizations_in_arrears(now)
        ],
    }


def _build_rows(regions: dict[str, RegionRevenue], period: Period, now: datetime) -> list[RevenueRow]:
    names = dict(Region.objects.values_list("slug", "name")) | {NO_REGION: "Without usage"}
    memory_mib = {size.slug: size.total_memory_mib for size in Size.objects.all()}
    costs, currency = find_region_costs(period), settings.BILLING_CURRENCY
    rows = []
    for slug in sorted(regions.keys() | costs.keys(), key=lambda slug: (slug == NO_REGION, slug)):
        used, figures = regions.get(slug, RegionRevenue()), []
        if slug in costs:
            cost = compute_cost(costs[slug], used, memory_mib, period, now)
            figures = [format_money(amount, currency) for amount in (cost, used.amounts[currency] - cost)]
        quantities = [describe_quantity(meter, used.sum_meter(meter)) for meter in Meter]
        rows.append(RevenueRow(names.get(slug, slug), quantities, _format_amounts(used.amounts), *figures))
    return rows


def _format_amounts(amounts: Counter[str]) -> str:
    by_currency = sorted(amounts.items()) or [(settings.BILLING_CURRENCY, 0)]
    return " + ".join(format_money(amount, currency) for currency, amount in by_currency)
