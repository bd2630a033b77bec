"""The REST views for payments and the card."""

from __future__ import annotations

from django.conf import settings
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.providers import has_provider
from billing.selectors.charges import OpenInvoice, PaymentOverview, list_payments, load_payment_overview
from billing.services.collecting import cards
from tenants.api.base import actor_in, page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import TimeRangeQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.serializers import EmptyBody
from tenants.api.strict import StrictView, accepts


class PaymentShape(ResponseSchema):
    """An amount that settles an invoice, or a failed attempt to."""

    id = serializers.UUIDField(help_text="Identifies the payment, as in `reverses`.")
    created_at = serializers.DateTimeField(help_text="When Flowplane recorded the payment or the attempt.")
    invoice_id = serializers.UUIDField(help_text="The invoice for which it pays.")
    invoice_number = serializers.CharField(
        source="invoice.number", help_text="The number that is printed on that invoice."
    )
    method = serializers.CharField(help_text="`allocation`, `card`, `bank_transfer` or `write_off`.")
    outcome = serializers.CharField(help_text="`pending`, `succeeded` or `failed`. Only `succeeded` counts.")
    currency = serializers.CharField(
        source="invoice.currency", help_text="The ISO 4217 code of the invoice's currency."
    )
    amount = serializers.IntegerField(help_text="In the currency's minor unit. Negative for what has gone back.")
    reference = serializers.CharField(
        allow_blank=True, help_text="The cost centre, the card, the bank's reference, or the reason for a write-off."
    )
    failure_code = serializers.CharField(
        source="public_failure_code",
        allow_blank=True,
        help_text="Stripe's code, such as `insufficient_funds`. A lost card or suspected fraud is `generic_decline`. "
        "`test_mode` is a sandbox's payment, which does not count under a live key.",
    )
    kind = serializers.CharField(help_text="`payment`, `refund`, `dispute` or `reversal`.")
    dispute_status = serializers.CharField(
        allow_blank=True,
        help_text="`open`, or `won` or `lost` by the seller. The outcome is `succeeded` while the bank has the money.",
    )
    reverses = serializers.UUIDField(allow_null=True, help_text="The payment that an operator has reversed.")
    livemode = serializers.BooleanField(allow_null=True, help_text="False in a sandbox. Null unless seen at Stripe.")


class PaymentsView(StrictView):
    """The organization's payments."""

    @extend_schema(operation_id="list_payments", responses=page_serializer("Payment", PaymentShape))
    @accepts(TimeRangeQuery)
    def get(self, request: Request) -> Response:
        """List allocations, charges, refunds, disputes, bank transfers and write-offs, newest first."""
        return page_response(list_payments(actor_in(request), self.page), lambda row: dict(PaymentShape(row).data))


class OpenInvoiceShape(ResponseSchema):
    """An invoice that is not paid in full."""

    id = serializers.UUIDField(source="row.pk", help_text="Identifies the invoice in the routes for invoices.")
    number = serializers.CharField(source="row.number", help_text="The number that is printed on the invoice.")
    currency = serializers.CharField(source="row.currency", help_text="The ISO 4217 code of the currency of `balance`.")
    balance = serializers.IntegerField(source="row.balance", help_text="What is left to pay, in minor units.")
    next_attempt_at = serializers.DateTimeField(allow_null=True, help_text="When the card is charged next.")
    stop_reason = serializers.CharField(
        allow_null=True,
        help_text="Why the stored card is not charged, even on request: `reopened`, `checkout_open`, `no_card`, "
        "`card_refused`, `authentication_required` or `too_many_attempts`. A member can still pay at `pay_url`.",
    )
    advice = serializers.CharField(allow_blank=True, help_text="`stop_reason` for people.")
    pay_url = serializers.SerializerMethodField(
        help_text="Where a signed-in member pays this invoice, with 3-D Secure. Null if no cards are taken."
    )

    def get_pay_url(self, invoice: OpenInvoice) -> str | None:
        """Return the invoice's button in the console. Stripe's own address would expire within an hour."""
        return f"{self.context['card_url']}#pay-{invoice.row.pk}" if has_provider() else None


class PaymentMethodShape(ResponseSchema):
    """How the organization pays, and what it still owes."""

    takes_cards = serializers.BooleanField(help_text="Whether this installation charges cards.")
    card = serializers.CharField(allow_blank=True, help_text="Its brand and last digits. Empty without a card.")
    cost_centre = serializers.CharField(
        allow_blank=True, help_text="The billing account's `reference`, to which invoices can be allocated."
    )
    is_charging = serializers.BooleanField(help_text="Whether the outcome of a charge is expected within moments.")
    open_invoices = OpenInvoiceShape(many=True, help_text="What is not paid in full, the oldest month first.")
    card_url = serializers.SerializerMethodField(help_text="Where a member enters a card. No route takes its number.")

    def get_card_url(self, overview: PaymentOverview) -> str | None:
        """Return the page, if the installation takes cards."""
        return self.context["card_url"] if overview.takes_cards else None


class PaymentMethodView(StrictView):
    """How the organization pays."""

    @extend_schema(operation_id="get_payment_method", responses=PaymentMethodShape)
    def get(self, request: Request) -> Response:
        """Get the card and the open invoices."""
        return _respond(request)


class PayView(StrictView):
    """Pays the open invoices."""

    @extend_schema(operation_id="pay_invoices", request=None, responses=PaymentMethodShape)
    @idempotent()
    def post(self, request: Request) -> Response:
        """Have the open invoices charged to the card now. `GET /billing/payments` then lists the outcome.

        If every invoice has a `stop_reason`, as when the bank asks for 3-D Secure, the answer is 409. Send a member
        to its `pay_url` from `GET /billing/payment-method`.
        """
        read_body(EmptyBody, request)
        cards.request_payment(actor=actor_in(request))
        return _respond(request)


def _respond(request: Request) -> Response:
    actor = actor_in(request)
    context = {"card_url": f"{settings.PUBLIC_URL}/payment?organization={actor.organization}"}
    return Response(PaymentMethodShape(load_payment_overview(actor), context=context).data)
