"""The REST view for payments."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.selectors.charges import list_payments
from tenants.api.base import actor_in, page_response, page_serializer
from tenants.api.queries import PageQuery
from tenants.api.strict import StrictView, accepts


class PaymentShape(serializers.Serializer[Any]):
    """An amount that settles an invoice, or a failed attempt to."""

    id = serializers.UUIDField()
    created_at = serializers.DateTimeField()
    invoice_id = serializers.UUIDField()
    invoice_number = serializers.CharField(source="invoice.number")
    method = serializers.CharField(help_text="`allocation`, `card`, `bank_transfer` or `write_off`.")
    outcome = serializers.CharField(help_text="`pending`, `succeeded` or `failed`. Only `succeeded` counts.")
    currency = serializers.CharField(source="invoice.currency")
    amount = serializers.IntegerField(help_text="In the currency's minor unit. Negative for a refund or a reversal.")
    reference = serializers.CharField(
        allow_blank=True, help_text="The cost centre, the card, the bank's reference, or the reason for a write-off."
    )
    failure_code = serializers.CharField(allow_blank=True, help_text="Stripe's code, such as `insufficient_funds`.")


class PaymentsView(StrictView):
    """The organization's payments."""

    @extend_schema(operation_id="list_payments", responses=page_serializer("Payment", PaymentShape))
    @accepts(PageQuery)
    def get(self, request: Request) -> Response:
        """List allocations, charges, refunds, bank transfers and write-offs, newest first."""
        return page_response(list_payments(actor_in(request), self.page), lambda row: dict(PaymentShape(row).data))
