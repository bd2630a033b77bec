"""REST views for invoices and credit notes."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.pricing.holds import HoldReason
from billing.selectors import invoices
from billing.selectors.payments import load_payment_states
from tenants.api.base import actor_in, page_response, page_serializer
from tenants.api.queries import TimeRangeQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView, accepts


class InvoiceHoldShape(ResponseSchema):
    """Something that the law needs and a draft lacks. The draft becomes final by itself once it lacks nothing."""

    code = serializers.CharField(help_text=", ".join(f"`{reason}`" for reason in HoldReason))
    message = serializers.CharField()
    is_for_buyer = serializers.BooleanField(help_text="Whether you have to change the billing details.")


class ConvertedTaxShape(ResponseSchema):
    """The tax as an `amount` of the seller's `currency`, where 1 `base` was `rate` of `quote` on `day`."""

    currency = serializers.CharField()
    amount = serializers.IntegerField()
    base = serializers.CharField()
    quote = serializers.CharField()
    rate = serializers.CharField()
    day = serializers.DateField()


class InvoiceShape(ResponseSchema):
    """An invoice or a credit note. Amounts are in the currency's minor unit, and positive in both."""

    id = serializers.UUIDField()
    kind = serializers.CharField(help_text="`invoice` or `credit_note`.")
    month = serializers.CharField(source="period", help_text="Such as `2026-11`.")
    review_until = serializers.DateTimeField(help_text="When a draft becomes final, unless it is held.")
    number = serializers.CharField(allow_blank=True, help_text="Empty in a draft.")
    issued_on = serializers.DateField(allow_null=True)
    due_on = serializers.DateField(allow_null=True)
    credited_invoice_id = serializers.UUIDField(source="credits_id", allow_null=True)
    replaced_invoice_id = serializers.UUIDField(
        source="replaces_id", allow_null=True, help_text="The credited invoice that this one issues again."
    )
    currency = serializers.CharField()
    net = serializers.IntegerField()
    tax_category = serializers.CharField(help_text="The code of EN 16931, such as `S` or `AE`.")
    tax_percent = serializers.DecimalField(max_digits=5, decimal_places=2)
    tax = serializers.IntegerField()
    total = serializers.IntegerField()
    status = serializers.SerializerMethodField(help_text="Such as `draft`, `open` or `paid`.")
    outstanding = serializers.SerializerMethodField(help_text="What is left to pay. Negative if a refund is due.")
    holds = serializers.SerializerMethodField(help_text="Why it is still a draft after its review.")

    @extend_schema_field(InvoiceHoldShape(many=True))
    def get_holds(self, invoice: Any) -> list[dict[str, object]]:
        """Return its reasons. A nested serializer would be built for each row of a list."""
        return [{"code": it.value, "message": it.message, "is_for_buyer": it.is_for_buyer} for it in invoice.holds]

    def get_status(self, invoice: Any) -> str:
        """Return the code of its payment state."""
        return str(self.context["states"][invoice.pk].code)

    def get_outstanding(self, invoice: Any) -> int:
        """Return the total, less credit notes and payments."""
        return int(self.context["states"][invoice.pk].outstanding)


class InvoicePartyShape(ResponseSchema):
    """The seller or the buyer. What is unknown is empty."""

    name = serializers.CharField()
    street = serializers.CharField()
    postcode = serializers.CharField()
    city = serializers.CharField()
    country = serializers.CharField()
    vat_id = serializers.CharField()
    email = serializers.CharField()
    reference = serializers.CharField()


class LineUsageShape(ResponseSchema):
    """A cluster's part of a line."""

    id = serializers.UUIDField()
    name = serializers.CharField()
    region = serializers.CharField()
    quantity = serializers.IntegerField()
    amount = serializers.IntegerField()


class PriceRuleShape(ResponseSchema):
    """`price` for each `per` hours, GiB-hours or instances beyond the first `above` of a month."""

    above = serializers.IntegerField()
    price = serializers.IntegerField()
    per = serializers.IntegerField()


class InvoiceLineShape(ResponseSchema):
    """One charge. The parts in `usage` add up to its quantity and amount."""

    kind = serializers.CharField(help_text="Such as `fee`, `usage`, `discount` or `adjustment`.")
    description = serializers.CharField()
    since = serializers.DateTimeField()
    until = serializers.DateTimeField()
    meter = serializers.CharField(allow_blank=True)
    size = serializers.CharField(allow_blank=True)
    quantity = serializers.IntegerField(help_text="Seconds, MiB-seconds or instances.")
    amount = serializers.IntegerField()
    price_book = serializers.CharField(allow_blank=True)
    price_rule = PriceRuleShape(source="tier", allow_null=True)
    usage = LineUsageShape(source="shares", many=True)


class InvoiceDetailShape(InvoiceShape):
    """An invoice or a credit note with its parties and lines."""

    seller = InvoicePartyShape()
    buyer = InvoicePartyShape()
    converted_tax = ConvertedTaxShape(allow_null=True)
    lines = InvoiceLineShape(many=True)


class InvoicesView(StrictView):
    """The organization's invoices and credit notes."""

    @extend_schema(operation_id="list_invoices", responses=page_serializer("Invoice", InvoiceShape))
    @accepts(TimeRangeQuery)
    def get(self, request: Request) -> Response:
        """List invoices, drafts and credit notes, newest first."""
        items = invoices.page_invoices(actor_in(request), self.page)
        context = {"states": load_payment_states(items.items)}
        return page_response(items, lambda invoice: dict(InvoiceShape(invoice, context=context).data))


class InvoiceView(StrictView):
    """One invoice or credit note."""

    @extend_schema(operation_id="get_invoice", responses=InvoiceDetailShape)
    def get(self, request: Request, invoice_id: UUID) -> Response:
        """Get it with its lines, each with its usage and its price rule."""
        invoice = invoices.get_invoice(actor_in(request), invoice_id)
        return Response(InvoiceDetailShape(invoice, context={"states": load_payment_states([invoice])}).data)
