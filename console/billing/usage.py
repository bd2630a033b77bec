"""The page with a month's usage."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from billing.enums import Meter
from billing.pricing.descriptions import METER_TITLES, describe_quantity
from billing.selectors.budgets import find_budget
from billing.selectors.reports import report_usage
from console.billing.cost_plot import STYLES, plot_cost
from console.views.common import organization_page
from provisioning.selectors.sleep_savings import find_sleep_saving
from tenants.actor import Actor


@require_GET
@organization_page
def usage(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the cost by day and by cluster, with the forecast and the budget."""
    report = report_usage(actor, request.GET.get("month", ""))
    budget = find_budget(actor) if report.forecast else None
    daily_budget = budget.amount // len(report.period.days) if budget else None
    names = {cost.id: cost.name for cost in report.resources}
    context = {
        "report": report,
        "currency": report.month.currency,
        "has_prices": any(line.price_book or line.amount for line in report.month.lines),
        "budget": budget,
        "daily_budget": daily_budget,
        "to_spare": budget.amount - report.forecast.net if budget and report.forecast else None,
        "plot": plot_cost(report, daily_budget),
        "legend": list(zip(STYLES[:2], report.resources, strict=False)),
        "rest_amount": sum(cost.amount for cost in report.resources[2:]),
        "days": [(day, sum(cost.amounts_by_day[day] for cost in report.resources)) for day in report.days],
        "meter_titles": METER_TITLES.values(),
        "rows": [
            (cost, [(METER_TITLES[meter], describe_quantity(meter, cost.quantities[meter])) for meter in Meter])
            for cost in report.resources
        ],
        "gaps": [(names.get(gap.resource_id, "A cluster"), gap) for gap in report.gaps],
    }
    if saving := find_sleep_saving(actor, report.period, report.until):
        slept = [(name, describe_quantity(Meter.RUNNING_TIME, seconds)) for name, seconds in saving.seconds]
        context |= {"slept": slept, "saved": saving.amount}
    return render(request, "console/billing/usage.html", context)
