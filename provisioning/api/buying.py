"""The routes for the public offer, the organization's plan and terms, and the removal of its card."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from billing.api.prices import PriceListSchema
from billing.selectors.service import get_public_offer
from billing.services.terms_of_service import accept_terms
from provisioning.api.base import ActorView, WriteView
from provisioning.api.queries import DryRunQuery
from provisioning.selectors import shop
from provisioning.services import buying
from tenants.api.base import StrictSerializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView, accepts

_REQUIREMENT = "What anything priced requires: `card`, `approval`, or nothing."
_EXAMPLES = "One for each plan, the cheapest first. A plan whose prices are all in other currencies has none."


class PlanLimitsSchema(ResponseSchema):
    """A plan and its limits. Null is no limit."""

    slug = serializers.CharField(help_text="The plan's permanent id, by which requests name it.")
    name = serializers.CharField(help_text="What the console calls the plan.")
    max_clusters = serializers.IntegerField(help_text="How many clusters the organization may have.")
    max_members = serializers.IntegerField(help_text="How many members the organization may have.")
    max_credentials_per_cluster = serializers.IntegerField(
        help_text="How many active credentials each cluster may have."
    )
    max_memory_mib = serializers.IntegerField(allow_null=True, help_text="For all nodes together. Null: no limit.")
    max_disk_mib = serializers.IntegerField(allow_null=True, help_text="For all nodes together. Null: no limit.")


class OfferedPlanSchema(ResponseSchema):
    """A plan that owners can choose."""

    plan = PlanLimitsSchema(help_text="The plan's name and limits.")
    requirement = serializers.CharField(source="plan.requirement", allow_blank=True, help_text=_REQUIREMENT)
    price_list = PriceListSchema(source="current", allow_null=True, help_text="Null if nothing costs anything.")
    increases_at = serializers.ListField(
        source="increases", child=serializers.DateTimeField(), help_text="When published higher prices begin."
    )


class ExampleLineSchema(ResponseSchema):
    """One line of an example month."""

    title = serializers.CharField(help_text="What is used, and how much of it, for people.")
    amount = serializers.IntegerField(help_text="What it costs. It is 0 for what the plan includes.")


class ExampleMonthSchema(ResponseSchema):
    """What a typical month costs on a plan, as its card shows it. Amounts are in minor units and without tax."""

    plan = serializers.CharField(source="limits.slug", help_text="The `slug` of the plan.")
    currency = serializers.CharField(help_text="The ISO 4217 code of the amounts' currency.")
    lines = ExampleLineSchema(source="example.lines", many=True, help_text="The plan's fee and the example's usage.")
    total = serializers.IntegerField(source="example.total", help_text="The sum of the lines' amounts.")


class ServiceTermsSchema(ResponseSchema):
    """The legal texts, and how to get support."""

    terms_version = serializers.CharField(
        help_text="The present version of the terms, which an owner sends to accept them."
    )
    terms_url = serializers.CharField(help_text="Where the terms of service can be read.")
    privacy_url = serializers.CharField(help_text="Where the privacy policy can be read.")
    imprint_url = serializers.CharField(
        allow_blank=True, help_text="Where the seller's legal notice can be read. It may be empty."
    )
    support_email = serializers.CharField(help_text="The address to which customers write for help.")


class PublicSellerSchema(ResponseSchema):
    """Who sells the service."""

    legal_name = serializers.CharField(allow_blank=True, help_text="The name under which the seller issues invoices.")
    street = serializers.CharField(allow_blank=True, help_text="The address's street and house number.")
    postcode = serializers.CharField(allow_blank=True, help_text="The address's postal code.")
    city = serializers.CharField(allow_blank=True, help_text="The address's town or city.")
    country = serializers.CharField(allow_blank=True, help_text="The ISO 3166 code of the address's country.")
    vat_id = serializers.CharField(allow_blank=True, help_text="The VAT identification number. Empty if there is none.")
    legal_notice = serializers.CharField(
        allow_blank=True, help_text="Further legal details that the seller's invoices state."
    )


class PublicOfferSchema(ResponseSchema):
    """What a visitor may know before signing up."""

    service = ServiceTermsSchema(source="rules", help_text="The legal texts, and how to get support.")
    seller = PublicSellerSchema(
        allow_null=True, help_text="Who sells the service. Null if the operator has entered no seller."
    )
    plans = OfferedPlanSchema(many=True, help_text="The plans that owners can choose, with their prices.")
    example_months = ExampleMonthSchema(source="examples", many=True, help_text=_EXAMPLES)


class TermsAcceptanceSchema(ResponseSchema):
    """The version of the terms that the owner has accepted last."""

    version = serializers.CharField(help_text="The `terms_version` that was accepted.")
    url = serializers.CharField(help_text="Where those terms could be read.")
    accepted_at = serializers.DateTimeField(help_text="When the owner agreed to them.")


class PlanOverviewSchema(ResponseSchema):
    """The organization's plan and terms."""

    plan = PlanLimitsSchema(source="limits", help_text="The present plan and its limits.")
    requirement = serializers.CharField(allow_blank=True, help_text=_REQUIREMENT)
    is_approved = serializers.BooleanField(
        help_text="Whether an operator has approved the organization, which then needs no card."
    )
    service = ServiceTermsSchema(source="rules", allow_null=True, help_text="Null while the service rules are off.")
    acceptance = TermsAcceptanceSchema(
        allow_null=True, help_text="The terms that the owner has accepted last. Null if there are none."
    )
    other_plans = OfferedPlanSchema(source="others", many=True, help_text="The plans to which the owner can change.")
    example_months = ExampleMonthSchema(source="examples", many=True, help_text=_EXAMPLES)


class PlanChangeSchema(ResponseSchema):
    """A change of plan. Amounts are for an average month of the present clusters, in minor units and without tax."""

    target = OfferedPlanSchema(help_text="The new plan, with its prices.")
    limits_before = PlanLimitsSchema(help_text="The limits that apply without the change.")
    limits_after = PlanLimitsSchema(help_text="The limits that apply on the new plan.")
    currency = serializers.CharField(source="prices.currency", help_text="The ISO 4217 code of the amounts' currency.")
    monthly_before = serializers.IntegerField(help_text="What an average month costs on the present plan.")
    monthly_after = serializers.IntegerField(help_text="What an average month costs on the new plan.")
    quote = serializers.CharField(help_text="Stands for the new prices.")


class PlanChoiceBody(StrictSerializer):
    """The plan to change to."""

    plan = serializers.CharField(max_length=32, help_text="The `slug` of one of the organization's `other_plans`.")
    terms_version = serializers.CharField(max_length=40, required=False, help_text="Accepts the terms of this version.")
    quote = serializers.CharField(
        max_length=16, required=False, help_text="From a dry run. The answer is 409 if the prices have changed since."
    )


class TermsBody(StrictSerializer):
    """The terms to accept."""

    version = serializers.CharField(max_length=40, help_text="The service's present `terms_version`.")


class PublicOfferView(StrictView):
    """The public offer."""

    authentication_classes = ()
    permission_classes = ()

    @extend_schema(operation_id="get_offer", summary="Get the public offer", responses=PublicOfferSchema)
    def get(self, request: Request) -> Response:
        """Return the plans, the seller and the terms, or 404 if nothing is offered. No token is required."""
        offer = get_public_offer()
        examples = shop.keep_priced(shop.list_public_cards(offer.plans))
        content = {"rules": offer.rules, "seller": offer.seller, "plans": offer.plans, "examples": examples}
        return Response(PublicOfferSchema(content).data)


class PlanView(WriteView):
    """The organization's plan."""

    @extend_schema(operation_id="get_plan", summary="Get the plan", responses=PlanOverviewSchema)
    def get(self, request: Request) -> Response:
        """Return the limits, the accepted terms and the other plans."""
        return Response(PlanOverviewSchema(buying.load_overview(self.actor)).data)

    @extend_schema(
        operation_id="change_plan", summary="Change the plan", request=PlanChoiceBody, responses=PlanChangeSchema
    )
    @accepts(DryRunQuery)
    @idempotent()
    def post(self, request: Request) -> Response:
        """Change to an offered plan from now on. Only the owner can, in a session."""
        change = buying.change_plan(actor=self.actor, is_dry_run=self.is_dry_run, **read_body(PlanChoiceBody, request))
        return Response(PlanChangeSchema(change).data)


class TermsView(ActorView):
    """Accepts the terms of service."""

    @extend_schema(
        operation_id="accept_terms", summary="Accept the terms", request=TermsBody, responses=PlanOverviewSchema
    )
    @idempotent()
    def post(self, request: Request) -> Response:
        """Accept the present terms for the organization. Only the owner can, in a session."""
        accept_terms(actor=self.actor, **read_body(TermsBody, request))
        return Response(PlanOverviewSchema(buying.load_overview(self.actor)).data)


class CardView(ActorView):
    """The organization's card."""

    @extend_schema(operation_id="remove_card", summary="Remove the card", responses={204: None})
    @idempotent()
    def delete(self, request: Request) -> Response:
        """Remove the card, unless the plan requires one for what the organization has."""
        buying.remove_card(actor=self.actor)
        return Response(status=status.HTTP_204_NO_CONTENT)
