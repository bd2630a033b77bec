"""The route for an organization's billing details."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.selectors.accounts import get_account
from tenants.api.base import actor_in
from tenants.api.strict import StrictView


class BillingAccountShape(serializers.Serializer[Any]):
    """What invoices say about the organization. A detail that nobody has entered is empty."""

    legal_name = serializers.CharField(source="row.legal_name", help_text="If empty, the organization's name is used.")
    street = serializers.CharField(source="row.street")
    postcode = serializers.CharField(source="row.postcode")
    city = serializers.CharField(source="row.city")
    country = serializers.CharField(source="row.country", help_text="An ISO 3166 code.")
    vat_id = serializers.CharField(source="row.vat_id")
    email = serializers.CharField(source="row.email")
    reference = serializers.CharField(source="row.reference", help_text="A cost centre or a purchase order.")
    currency = serializers.CharField(help_text="The ISO 4217 code of this month's currency.")
    next_currency = serializers.CharField(help_text="Next month's. It differs after an operator has changed it.")
    tax_category = serializers.CharField(
        source="tax.category", help_text="EN 16931's code: S (standard rate), AE (reverse charge) or O (no tax)."
    )
    tax_percent = serializers.DecimalField(source="tax.percent", max_digits=5, decimal_places=2)


class AccountView(StrictView):
    """The organization's billing details."""

    @extend_schema(operation_id="get_billing_account", responses=BillingAccountShape)
    def get(self, request: Request) -> Response:
        """Get the billing details, the currency, and the tax that the next invoice will have."""
        return Response(BillingAccountShape(get_account(actor_in(request))).data)
