"""The route for an organization's budget."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.enums import BudgetAction, BudgetBasis
from billing.selectors.budgets import get_budget, report_budget
from tenants.api.base import actor_in
from tenants.api.fields import one_of
from tenants.api.strict import StrictView
from tenants.db_time import database_now


class BudgetThresholdShape(serializers.Serializer[Any]):
    """What happens when the amount spent or forecast reaches a percentage of the budget."""

    percent = serializers.IntegerField(source="rule.percent")
    basis = one_of(BudgetBasis)(source="rule.basis")
    action = one_of(BudgetAction)(source="rule.action")
    fired_at = serializers.DateTimeField(allow_null=True, help_text="When it fired this month.")


class BudgetShape(serializers.Serializer[Any]):
    """A budget, and how this month stands. Amounts are in minor units, without tax."""

    amount = serializers.IntegerField(source="rules.amount")
    currency = serializers.CharField(source="rules.currency")
    night_starts = serializers.TimeField(source="rules.night_starts", format="%H:%M")
    night_ends = serializers.TimeField(source="rules.night_ends", format="%H:%M")
    time_zone = serializers.CharField(source="rules.time_zone")
    is_armed = serializers.BooleanField(help_text="Whether thresholds may suspend development clusters.")
    thresholds = BudgetThresholdShape(many=True)
    billed_currency = serializers.CharField(help_text="That of the figures below. If it differs, no threshold fires.")
    spent = serializers.IntegerField()
    forecast = serializers.IntegerField(source="forecast.net")
    forecast_low = serializers.IntegerField(source="forecast.low")
    forecast_high = serializers.IntegerField(source="forecast.high")


class BudgetView(StrictView):
    """The organization's budget."""

    @extend_schema(operation_id="get_budget", responses=BudgetShape)
    def get(self, request: Request) -> Response:
        """Get the budget, with what is spent and forecast this month. Without a budget, the status is 404."""
        return Response(BudgetShape(report_budget(get_budget(actor_in(request)), database_now())).data)
