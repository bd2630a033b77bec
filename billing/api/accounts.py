"""The route for an organization's billing details."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.selectors.accounts import get_account
from billing.services.accounts import DETAILS, MAX_CC_EMAILS, change_details
from tenants.api.base import StrictSerializer, actor_in, read_body
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView


class BillingAccountShape(ResponseSchema):
    """What invoices say about the organization. A detail that nobody has entered is empty."""

    legal_name = serializers.CharField(source="row.legal_name", help_text="If empty, the organization's name is used.")
    street = serializers.CharField(source="row.street", help_text="The address's street and house number.")
    postcode = serializers.CharField(source="row.postcode", help_text="The address's postal code.")
    city = serializers.CharField(source="row.city", help_text="The address's town or city.")
    country = serializers.CharField(source="row.country", help_text="An ISO 3166 code.")
    vat_id = serializers.CharField(
        source="row.vat_id", help_text="The VAT identification number. Empty if there is none."
    )
    email = serializers.CharField(source="row.email", help_text="The billing address that gets the invoices.")
    cc_emails = serializers.ListField(
        source="row.cc_emails", child=serializers.CharField(), help_text="Further addresses that get the invoices."
    )
    due_days = serializers.IntegerField(help_text="The term of payment, which only an operator can change.")
    reference = serializers.CharField(source="row.reference", help_text="A cost centre or a purchase order.")
    currency = serializers.CharField(help_text="The ISO 4217 code of this month's currency.")
    next_currency = serializers.CharField(help_text="Next month's. It differs after an operator has changed it.")
    tax_category = serializers.CharField(
        source="tax.category", help_text="EN 16931's code: S (standard rate), AE (reverse charge) or O (no tax)."
    )
    tax_percent = serializers.DecimalField(
        source="tax.percent", max_digits=5, decimal_places=2, help_text="The rate of VAT in percent, such as `19.00`."
    )
    needs_address = serializers.BooleanField(help_text="Invoices stay drafts until street, city and country are set.")
    vat_id_status = serializers.CharField(
        help_text="The last check's result: `unconfirmed`, `confirmed` or `invalid`. Empty without reverse charge."
    )


class BillingAccountBody(StrictSerializer):
    """The billing details to change. An empty text removes one."""

    def get_fields(self) -> dict[str, Any]:
        """Return a field for each detail. The service validates them."""
        shown = BillingAccountShape().fields
        texts = {
            name: serializers.CharField(
                required=False, allow_blank=True, max_length=1000, help_text=shown[name].help_text
            )
            for name in DETAILS
        }
        cc_emails = serializers.ListField(
            child=serializers.CharField(max_length=254),
            required=False,
            max_length=MAX_CC_EMAILS,
            help_text=shown["cc_emails"].help_text,
        )
        return {**texts, "cc_emails": cc_emails}


class AccountView(StrictView):
    """The organization's billing details."""

    @extend_schema(operation_id="get_billing_account", responses=BillingAccountShape)
    def get(self, request: Request) -> Response:
        """Get the billing details, the currency, and the tax that the next invoice will have."""
        return Response(BillingAccountShape(get_account(actor_in(request))).data)

    @extend_schema(operation_id="update_billing_account", request=BillingAccountBody, responses=BillingAccountShape)
    @idempotent()
    def patch(self, request: Request) -> Response:
        """Change billing details. Invoices that are already final keep theirs."""
        change_details(actor=actor_in(request), details=read_body(BillingAccountBody, request))
        return Response(BillingAccountShape(get_account(actor_in(request))).data)
