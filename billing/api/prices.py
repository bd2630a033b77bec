"""The organization's price list."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.pricing.descriptions import describe_prices
from billing.pricing.usage import UNITS
from billing.selectors.prices import get_prices
from billing.services.prices.coupons import redeem_coupon
from tenants.api.base import StrictSerializer, actor_in, read_body
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView


class TierSchema(ResponseSchema):
    """`price` for each `per` units beyond the first `above` units of a month."""

    above = serializers.IntegerField(help_text="How many units of a month come before this price applies.")
    price = serializers.IntegerField(help_text="What `per` units cost, in the currency's minor unit.")
    per = serializers.IntegerField(help_text="How many units `price` pays for.")


class PriceRuleSchema(ResponseSchema):
    """The price of one meter. Amounts are in the currency's minor unit."""

    meter = serializers.CharField(help_text="running_time, storage, backup_storage or instances.")
    plan_type = serializers.CharField(source="size", allow_blank=True, help_text="A size. Empty: any other.")
    unit = serializers.SerializerMethodField(help_text="hour, GiB-hour or instance.")
    tiers = TierSchema(many=True, help_text="The prices by quantity. A free first tier is an allowance.")
    description = serializers.CharField(source="text", help_text="The rule in words, for people.")

    @classmethod
    def build(cls, instance: Any) -> dict[str, Any]:
        """Return the body by way of `data`, because only that calls `get_unit`."""
        return dict(cls(instance).data)

    def get_unit(self, rule: Any) -> str:
        """Return the unit of `above` and `per`."""
        return UNITS[rule.meter].name


class CouponSchema(ResponseSchema):
    """A redeemed coupon. It takes off either a percentage, or an amount a month."""

    percent_off = serializers.IntegerField(help_text="The percentage that it takes off. 0 if it takes off an amount.")
    amount_off = serializers.IntegerField(
        help_text="What it takes off each month, in minor units. 0 if it takes off a percentage."
    )
    until = serializers.DateTimeField(help_text="When the coupon stops applying.")


class PriceListSchema(ResponseSchema):
    """The prices that apply now, without tax. Amounts are in the currency's minor unit."""

    currency = serializers.CharField(help_text="The ISO 4217 code of the amounts' currency.")
    title = serializers.CharField(source="prices.title", help_text="The name of the price book, as invoices show it.")
    monthly_fee = serializers.IntegerField(source="prices.monthly_fee", help_text="The fixed charge for each month.")
    monthly_minimum = serializers.IntegerField(
        source="prices.commitment", help_text="The least that a month costs, however little is used."
    )
    discount_percent = serializers.IntegerField(
        source="prices.discount_percent", help_text="The percentage that is taken off the charges."
    )
    trial_until = serializers.DateTimeField(
        source="terms.trial_until",
        allow_null=True,
        help_text="Everything is free until this time. Null without a trial.",
    )
    coupon = CouponSchema(
        source="terms.coupon", allow_null=True, help_text="The redeemed coupon that applies now. Null if there is none."
    )
    rules = PriceRuleSchema(many=True, help_text="What has no rule is free.")


class PriceIncreaseSchema(ResponseSchema):
    """All prices from a later time on, of which at least one is higher. Amounts are in the currency's minor unit."""

    starts_at = serializers.DateTimeField(help_text="When these prices replace the earlier ones.")
    currency = serializers.CharField(help_text="The ISO 4217 code of the amounts' currency.")
    title = serializers.CharField(source="prices.title", help_text="The name of the price book, as invoices show it.")
    monthly_fee = serializers.IntegerField(source="prices.monthly_fee", help_text="The fixed charge for each month.")
    monthly_minimum = serializers.IntegerField(
        source="prices.commitment", help_text="The least that a month costs, however little is used."
    )
    discount_percent = serializers.IntegerField(
        source="prices.discount_percent", help_text="The percentage that is taken off the charges."
    )
    rules = PriceRuleSchema(many=True, help_text="What has no rule is free.")


class PricesSchema(ResponseSchema):
    """What the organization pays."""

    price_list = PriceListSchema(allow_null=True, help_text="Null if nothing costs anything.")
    increases = PriceIncreaseSchema(many=True, help_text="Announced and not cancelled, the earliest first.")


def _show_prices(request: Request) -> Response:
    outlook = get_prices(actor_in(request))
    increases = [
        {"starts_at": at, "currency": it.currency, "prices": it.after, "rules": describe_prices(it.after, it.currency)}
        for at, it in outlook.increases.items()
    ]
    return Response(PricesSchema({"price_list": outlook.current, "increases": increases}).data)


class PricesView(StrictView):
    """The organization's prices."""

    @extend_schema(operation_id="get_prices", summary="Get the prices", responses=PricesSchema)
    def get(self, request: Request) -> Response:
        """Return the prices that apply now, and announced increases. Needs `billing:read` or `clusters:write`."""
        return _show_prices(request)


class CouponBody(StrictSerializer):
    """A coupon to redeem."""

    code = serializers.CharField(max_length=200, help_text="The text that the operator has given you.")


class CouponsView(StrictView):
    """Redeems coupons."""

    @extend_schema(operation_id="redeem_coupon", summary="Redeem a coupon", request=CouponBody, responses=PricesSchema)
    @idempotent()
    def post(self, request: Request) -> Response:
        """Apply a coupon from now on, and return the prices."""
        redeem_coupon(actor=actor_in(request), **read_body(CouponBody, request))
        return _show_prices(request)
