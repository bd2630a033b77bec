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
from provisioning.services import buying
from tenants.api.base import StrictSerializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView, accepts

_REQUIREMENT = "What anything priced requires: `card`, `approval`, or nothing."


class PlanLimitsSchema(ResponseSchema):
    """A plan and its limits. Null is no limit."""

    slug = serializers.CharField()
    name = serializers.CharField()
    max_clusters = serializers.IntegerField()
    max_members = serializers.IntegerField()
    max_credentials_per_cluster = serializers.IntegerField()
    max_memory_mib = serializers.IntegerField(allow_null=True)
    max_disk_mib = serializers.IntegerField(allow_null=True)


class OfferedPlanSchema(ResponseSchema):
    """A plan that owners can choose."""

    plan = PlanLimitsSchema()
    requirement = serializers.CharField(source="plan.requirement", allow_blank=True, help_text=_REQUIREMENT)
    price_list = PriceListSchema(source="current", allow_null=True, help_text="Null if nothing costs anything.")
    increases_at = serializers.ListField(
        source="increases", child=serializers.DateTimeField(), help_text="When published higher prices begin."
    )


class ServiceTermsSchema(ResponseSchema):
    """The legal texts, and how to get support."""

    terms_version = serializers.CharField()
    terms_url = serializers.CharField()
    privacy_url = serializers.CharField()
    imprint_url = serializers.CharField(allow_blank=True)
    support_email = serializers.CharField()


class PublicSellerSchema(ResponseSchema):
    """Who sells the service."""

    legal_name = serializers.CharField(allow_blank=True)
    street = serializers.CharField(allow_blank=True)
    postcode = serializers.CharField(allow_blank=True)
    city = serializers.CharField(allow_blank=True)
    country = serializers.CharField(allow_blank=True)
    vat_id = serializers.CharField(allow_blank=True)
    legal_notice = serializers.CharField(allow_blank=True)


class PublicOfferSchema(ResponseSchema):
    """What a visitor may know before signing up."""

    service = ServiceTermsSchema(source="rules")
    seller = PublicSellerSchema(allow_null=True)
    plans = OfferedPlanSchema(many=True)


class TermsAcceptanceSchema(ResponseSchema):
    """The version of the terms that the owner has accepted last."""

    version = serializers.CharField()
    url = serializers.CharField()
    accepted_at = serializers.DateTimeField()


class PlanOverviewSchema(ResponseSchema):
    """The organization's plan and terms."""

    plan = PlanLimitsSchema(source="limits")
    requirement = serializers.CharField(allow_blank=True, help_text=_REQUIREMENT)
    is_approved = serializers.BooleanField()
    service = ServiceTermsSchema(source="rules", allow_null=True, help_text="Null while the service rules are off.")
    acceptance = TermsAcceptanceSchema(allow_null=True)
    other_plans = OfferedPlanSchema(source="others", many=True)


class PlanChangeSchema(ResponseSchema):
    """A change of plan. Amounts are for an average month of the present clusters, in minor units and without tax."""

    target = OfferedPlanSchema()
    limits_before = PlanLimitsSchema()
    limits_after = PlanLimitsSchema()
    currency = serializers.CharField(source="prices.currency")
    monthly_before = serializers.IntegerField()
    monthly_after = serializers.IntegerField()
    quote = serializers.CharField(help_text="Stands for the new prices.")


class PlanChoiceBody(StrictSerializer):
    """The plan to change to."""

    plan = serializers.CharField(max_length=32)
    terms_version = serializers.CharField(max_length=40, required=False, help_text="Accepts the terms of this version.")
    quote = serializers.CharField(
        max_length=16, required=False, help_text="From a dry run. The answer is 409 if the prices have changed since."
    )


class TermsBody(StrictSerializer):
    """The terms to accept."""

    version = serializers.CharField(max_length=40)


class PublicOfferView(StrictView):
    """The public offer."""

    authentication_classes = ()
    permission_classes = ()

    @extend_schema(operation_id="get_offer", summary="Get the public offer", responses=PublicOfferSchema)
    def get(self, request: Request) -> Response:
        """Return the plans, the seller and the terms, or 404 if nothing is offered. No token is required."""
        return Response(PublicOfferSchema(get_public_offer()).data)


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
