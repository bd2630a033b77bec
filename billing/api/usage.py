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

    day = serializers.DateField(help_text="The date, in UTC.")
    amount = serializers.IntegerField(help_text="What that day's usage cost, before discounts.")


class ResourceCostShape(ResponseSchema):
    """A cluster's usage, and its cost before discounts."""

    id = serializers.UUIDField(help_text="The cluster's id.")
    name = serializers.CharField(help_text="The cluster's name.")
    region = serializers.CharField(help_text="The region in which the cluster ran.")
    tags = serializers.DictField(child=serializers.CharField(allow_blank=True), help_text="Its latest, in every month.")
    amount = serializers.IntegerField(help_text="What its usage cost in the month, which is the sum of `days`.")
    quantities = serializers.SerializerMethodField(help_text="By meter, in seconds, MiB-seconds or instances.")
    days = serializers.SerializerMethodField(help_text="The cost of each day with usage, the earliest first.")

    def get_quantities(self, cost: ResourceCost) -> dict[str, int]:
        """Return every meter's quantity."""
        return {meter: cost.quantities[meter] for meter in Meter}

    @extend_schema_field(DayCostShape(many=True))
    def get_days(self, cost: ResourceCost) -> list[dict[str, Any]]:
        """Return the days with usage."""
        return [{"day": day, "amount": amount} for day, amount in sorted(cost.amounts_by_day.items())]


class GapShape(ResponseSchema):
    """A time whose instances are not counted: not yet, or never if `is_lost`."""

    resource_id = serializers.UUIDField(help_text="The cluster whose instances are not counted.")
    since = serializers.DateTimeField(help_text="When the uncounted time begins.")
    until = serializers.DateTimeField(help_text="When the uncounted time ends.")
    is_lost = serializers.BooleanField(help_text="If true, those instances can never be counted.")


class ForecastShape(ResponseSchema):
    """The month's expected `net`, and the range in which about nine of ten months end."""

    net = serializers.IntegerField(help_text="What the whole month is expected to cost, without tax.")
    low = serializers.IntegerField(help_text="The lower end of the range in which about nine of ten months end.")
    high = serializers.IntegerField(help_text="The upper end of the range in which about nine of ten months end.")


class UsageShape(ResponseSchema):
    """A month's usage. Amounts are in the currency's minor unit, without tax."""

    month = serializers.CharField(source="period", help_text="The calendar month, such as `2026-11`.")
    until = serializers.DateTimeField(help_text="The time up to which the usage is counted.")
    currency = serializers.CharField(source="month.currency", help_text="The ISO 4217 code of the amounts' currency.")
    net = serializers.IntegerField(source="month.net", help_text="The sum of all lines.")
    invoice_id = serializers.UUIDField(
        source="month.invoice.pk", allow_null=True, help_text="The month's invoice. Null while it has none."
    )
    lines = InvoiceLineShape(source="month.lines", many=True, help_text="The charges, as an invoice lists them.")
    resources = ResourceCostShape(many=True, help_text="The usage and the cost of each cluster.")
    gaps = GapShape(many=True, help_text="The times for which a cluster's instances are not counted.")
    forecast = ForecastShape(
        allow_null=True, help_text="What the month is expected to cost. Null unless it is the present month."
    )


class UsageView(StrictView):
    """The organization's usage."""

    @extend_schema(operation_id="get_usage", summary="Read a month's usage and cost", responses=UsageShape)
    @accepts(MonthQuery)
    def get(self, request: Request) -> Response:
        """Return the month's lines, and their split by cluster and day."""
        return Response(UsageShape(report_usage(actor_in(request), self.query["month"])).data)
