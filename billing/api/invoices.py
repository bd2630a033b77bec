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
    message = serializers.CharField(help_text="What the draft lacks, for people.")
    is_for_buyer = serializers.BooleanField(help_text="Whether you have to change the billing details.")


class ConvertedTaxShape(ResponseSchema):
    """The tax as an `amount` of the seller's `currency`, where 1 `base` was `rate` of `quote` on `day`."""

    currency = serializers.CharField(help_text="The ISO 4217 code of the seller's currency.")
    amount = serializers.IntegerField(help_text="The tax in the minor unit of `currency`.")
    base = serializers.CharField(help_text="The currency of which one unit is priced.")
    quote = serializers.CharField(help_text="The currency in which `rate` is given.")
    rate = serializers.CharField(help_text="What one unit of `base` was worth in `quote`, as a decimal number.")
    day = serializers.DateField(help_text="The date of the exchange rate.")


class InvoiceShape(ResponseSchema):
    """An invoice or a credit note. Amounts are in the currency's minor unit, and positive in both."""

    id = serializers.UUIDField(help_text="Identifies the document in routes and payments, also while it is a draft.")
    kind = serializers.CharField(help_text="`invoice` or `credit_note`.")
    month = serializers.CharField(source="period", help_text="Such as `2026-11`.")
    review_until = serializers.DateTimeField(help_text="When a draft becomes final, unless it is held.")
    number = serializers.CharField(allow_blank=True, help_text="Empty in a draft.")
    issued_on = serializers.DateField(allow_null=True, help_text="The date on which it became final. Null in a draft.")
    due_on = serializers.DateField(
        allow_null=True, help_text="The last day for paying it. Null in a draft or a credit note."
    )
    credited_invoice_id = serializers.UUIDField(
        source="credits_id",
        allow_null=True,
        help_text="The invoice that this credit note corrects. Null in an invoice.",
    )
    replaced_invoice_id = serializers.UUIDField(
        source="replaces_id", allow_null=True, help_text="The credited invoice that this one issues again."
    )
    currency = serializers.CharField(help_text="The ISO 4217 code of the amounts' currency.")
    net = serializers.IntegerField(help_text="The sum of all lines, without tax.")
    tax_category = serializers.CharField(help_text="The code of EN 16931, such as `S` or `AE`.")
    tax_percent = serializers.DecimalField(
        max_digits=5, decimal_places=2, help_text="The rate of VAT in percent, such as `19.00`."
    )
    tax = serializers.IntegerField(help_text="The VAT on `net`.")
    total = serializers.IntegerField(help_text="The sum of `net` and `tax`.")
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

    name = serializers.CharField(help_text="The party's legal name.")
    street = serializers.CharField(help_text="The address's street and house number.")
    postcode = serializers.CharField(help_text="The address's postal code.")
    city = serializers.CharField(help_text="The address's town or city.")
    country = serializers.CharField(help_text="The ISO 3166 code of the address's country.")
    vat_id = serializers.CharField(help_text="The VAT identification number. Empty if there is none.")
    email = serializers.CharField(help_text="The party's address for mails about billing.")
    reference = serializers.CharField(help_text="The buyer's cost centre or purchase order.")


class LineUsageShape(ResponseSchema):
    """A cluster's part of a line."""

    id = serializers.UUIDField(help_text="The cluster's id.")
    name = serializers.CharField(help_text="The cluster's name.")
    region = serializers.CharField(help_text="The region in which the cluster ran.")
    quantity = serializers.IntegerField(help_text="The cluster's share of the line's `quantity`, in the same unit.")
    amount = serializers.IntegerField(help_text="The cluster's share of the line's `amount`.")


class PriceRuleShape(ResponseSchema):
    """`price` for each `per` hours, GiB-hours or instances beyond the first `above` of a month."""

    above = serializers.IntegerField(help_text="How many units of a month come before this price applies.")
    price = serializers.IntegerField(help_text="What `per` units cost, in the currency's minor unit.")
    per = serializers.IntegerField(help_text="How many units `price` pays for.")


class InvoiceLineShape(ResponseSchema):
    """One charge. The parts in `usage` add up to its quantity and amount."""

    kind = serializers.CharField(help_text="Such as `fee`, `usage`, `discount` or `adjustment`.")
    description = serializers.CharField(help_text="What is charged, for people.")
    since = serializers.DateTimeField(help_text="The beginning of the period that the line covers.")
    until = serializers.DateTimeField(help_text="The end of the period that the line covers.")
    meter = serializers.CharField(
        allow_blank=True, help_text="What was measured, such as `running_time`. Empty unless the line is for usage."
    )
    size = serializers.CharField(
        allow_blank=True, help_text="The size of the clusters whose running time is charged. Otherwise empty."
    )
    quantity = serializers.IntegerField(help_text="Seconds, MiB-seconds or instances.")
    amount = serializers.IntegerField(help_text="In the currency's minor unit, without tax. A discount is negative.")
    price_book = serializers.CharField(
        allow_blank=True, help_text="The name of the prices that applied. Empty if there were none."
    )
    price_rule = PriceRuleShape(
        source="tier",
        allow_null=True,
        help_text="The price from which `amount` was computed. Null unless the line is for usage.",
    )
    usage = LineUsageShape(source="shares", many=True, help_text="How the line divides among the clusters.")


class InvoiceDetailShape(InvoiceShape):
    """An invoice or a credit note with its parties and lines."""

    seller = InvoicePartyShape(help_text="Who has issued the document.")
    buyer = InvoicePartyShape(help_text="The organization's billing details, as the document states them.")
    converted_tax = ConvertedTaxShape(
        allow_null=True, help_text="The tax in the seller's currency. Null unless it was converted."
    )
    lines = InvoiceLineShape(many=True, help_text="The charges, whose amounts add up to `net`.")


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
