"""The REST view of a month's usage."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.api.downloads import MonthQuery
from billing.api.invoices import InvoiceLineShape
from billing.enums import Meter
from billing.selectors.reports import ResourceCost, report_usage
from tenants.api.base import actor_in
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView, accepts


class DayCostShape(ResponseSchema):
    """The cost of one day of UTC."""

    day = serializers.DateField()
    amount = serializers.IntegerField()


class ResourceCostShape(ResponseSchema):
    """A cluster's usage, and its cost before discounts."""

    id = serializers.UUIDField()
    name = serializers.CharField()
    region = serializers.CharField()
    tags = serializers.DictField(child=serializers.CharField(allow_blank=True), help_text="Its latest, in every month.")
    amount = serializers.IntegerField()
    quantities = serializers.SerializerMethodField(help_text="By meter, in seconds, MiB-seconds or instances.")
    days = serializers.SerializerMethodField()

    def get_quantities(self, cost: ResourceCost) -> dict[str, int]:
        """Return every meter's quantity."""
        return {meter: cost.quantities[meter] for meter in Meter}

    @extend_schema_field(DayCostShape(many=True))
    def get_days(self, cost: ResourceCost) -> list[dict[str, Any]]:
        """Return the days with usage."""
        return [{"day": day, "amount": amount} for day, amount in sorted(cost.amounts_by_day.items())]


class GapShape(ResponseSchema):
    """A time whose instances are not counted: not yet, or never if `is_lost`."""

    resource_id = serializers.UUIDField()
    since = serializers.DateTimeField()
    until = serializers.DateTimeField()
    is_lost = serializers.BooleanField()


class ForecastShape(ResponseSchema):
    """The month's expected `net`, and the range in which about nine of ten months end."""

    net = serializers.IntegerField()
    low = serializers.IntegerField()
    high = serializers.IntegerField()


class UsageShape(ResponseSchema):
    """A month's usage. Amounts are in the currency's minor unit, without tax."""

    month = serializers.CharField(source="period")
    until = serializers.DateTimeField()
    currency = serializers.CharField(source="month.currency")
    net = serializers.IntegerField(source="month.net")
    invoice_id = serializers.UUIDField(source="month.invoice.pk", allow_null=True)
    lines = InvoiceLineShape(source="month.lines", many=True)
    resources = ResourceCostShape(many=True)
    gaps = GapShape(many=True)
    forecast = ForecastShape(allow_null=True)


class UsageView(StrictView):
    """The organization's usage."""

    @extend_schema(operation_id="get_usage", summary="Read a month's usage and cost", responses=UsageShape)
    @accepts(MonthQuery)
    def get(self, request: Request) -> Response:
        """Return the month's lines, and their split by cluster and day."""
        return Response(UsageShape(report_usage(actor_in(request), self.query["month"])).data)
