"""The routes for an organization's budget."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from billing.enums import BudgetAction, BudgetBasis
from billing.pricing.hours import parse_time_of_day
from billing.pricing.thresholds import BudgetRules, Threshold
from billing.selectors.budgets import get_budget, load_currency, report_budget
from billing.services import budgets
from tenants.api.base import StrictSerializer, actor_in, read_body
from tenants.api.fields import one_of
from tenants.api.idempotency import idempotent
from tenants.api.queries import ChoiceParameter
from tenants.api.response_schema import ResponseSchema
from tenants.api.serializers import EmptyBody
from tenants.api.strict import StrictView
from tenants.db_time import database_now


class BudgetThresholdBody(StrictSerializer):
    """What is to happen at a percentage of the budget."""

    percent = serializers.IntegerField(
        min_value=1,
        max_value=budgets.MAX_PERCENT,
        help_text="The share of the budget's `amount` at which the threshold fires.",
    )
    basis = ChoiceParameter(
        BudgetBasis,
        default=BudgetBasis.SPENT.value,
        help_text="Whether the amount spent or the month's forecast is compared with the budget.",
    )
    action = ChoiceParameter(
        BudgetAction,
        default=BudgetAction.TELL.value,
        help_text="What happens when the threshold fires. Every action also sends a mail.",
    )


class BudgetBody(StrictSerializer):
    """A whole budget. An omitted field gets its default."""

    amount = serializers.IntegerField(min_value=1, help_text="For a month, in minor units, without tax.")
    currency = serializers.CharField(required=False, help_text="It must be the organization's, which is the default.")
    thresholds = serializers.ListField(
        child=BudgetThresholdBody(),
        default=list,
        max_length=budgets.MAX_THRESHOLDS,
        help_text="What happens as the costs approach the amount. Each fires once a month.",
    )
    night_starts = serializers.CharField(
        default="20:00", max_length=20, help_text="When `suspend_at_night` suspends clusters, as HH:MM in `time_zone`."
    )
    night_ends = serializers.CharField(
        default="07:00", max_length=20, help_text="When `suspend_at_night` resumes clusters, as HH:MM in `time_zone`."
    )
    time_zone = serializers.CharField(default="UTC", max_length=64, help_text="An IANA name, such as Europe/Berlin.")


class BudgetArmingBody(StrictSerializer):
    """The state of the budget that was simulated."""

    revision = serializers.UUIDField(help_text="From `GET /billing/budget/simulation`.")


class BudgetThresholdShape(ResponseSchema):
    """What happens when the amount spent or forecast reaches a percentage of the budget."""

    percent = serializers.IntegerField(
        source="rule.percent", help_text="The share of the budget's `amount` at which the threshold fires."
    )
    basis = one_of(BudgetBasis)(
        source="rule.basis", help_text="Whether the amount spent or the month's forecast is compared with the budget."
    )
    action = one_of(BudgetAction)(
        source="rule.action", help_text="What happens when the threshold fires. Every action also sends a mail."
    )
    fired_at = serializers.DateTimeField(allow_null=True, help_text="When it fired this month.")


class BudgetShape(ResponseSchema):
    """A budget, and how this month stands. Amounts are in minor units, without tax."""

    amount = serializers.IntegerField(
        source="rules.amount", help_text="What the organization intends to spend in a month."
    )
    currency = serializers.CharField(
        source="rules.currency", help_text="The ISO 4217 code of the currency of `amount`."
    )
    night_starts = serializers.TimeField(
        source="rules.night_starts",
        format="%H:%M",
        help_text="When `suspend_at_night` suspends clusters, as HH:MM in `time_zone`.",
    )
    night_ends = serializers.TimeField(
        source="rules.night_ends",
        format="%H:%M",
        help_text="When `suspend_at_night` resumes clusters, as HH:MM in `time_zone`.",
    )
    time_zone = serializers.CharField(
        source="rules.time_zone", help_text="The IANA name of the zone in which the night's hours count."
    )
    is_armed = serializers.BooleanField(help_text="Whether thresholds may suspend development clusters.")
    has_question = serializers.BooleanField(help_text="Whether a threshold asks which clusters to suspend.")
    thresholds = BudgetThresholdShape(
        many=True, help_text="What happens as the costs approach the amount. Each fires once a month."
    )
    billed_currency = serializers.CharField(help_text="That of the figures below. If it differs, no threshold fires.")
    spent = serializers.IntegerField(help_text="What this month has cost so far.")
    forecast = serializers.IntegerField(source="forecast.net", help_text="What the whole month is expected to cost.")
    forecast_low = serializers.IntegerField(
        source="forecast.low", help_text="The lower end of the range in which about nine of ten months end."
    )
    forecast_high = serializers.IntegerField(
        source="forecast.high", help_text="The upper end of the range in which about nine of ten months end."
    )


class BudgetView(StrictView):
    """The organization's budget."""

    volatile = ("spent", "forecast", "forecast_low", "forecast_high", "fired_at", "has_question")

    @extend_schema(operation_id="get_budget", responses=BudgetShape)
    def get(self, request: Request) -> Response:
        """Get the budget, with what is spent and forecast this month. Without a budget, the status is 404."""
        return budget_response(request)

    @extend_schema(operation_id="set_budget", request=BudgetBody, responses=BudgetShape)
    @idempotent()
    def put(self, request: Request) -> Response:
        """Set or replace the budget. Any change disarms it."""
        actor, body, now = actor_in(request), read_body(BudgetBody, request), database_now()
        thresholds = tuple(
            Threshold(it["percent"], BudgetBasis(it["basis"]), BudgetAction(it["action"])) for it in body["thresholds"]
        )
        starts, ends = (parse_time_of_day(body[name], field=name) for name in ("night_starts", "night_ends"))
        currency = body.get("currency", "").upper() or load_currency(actor.organization, now)
        rules = BudgetRules(body["amount"], currency, thresholds, starts, ends, body["time_zone"])
        budgets.save_budget(actor=actor, rules=rules, now=now)
        return budget_response(request)

    @extend_schema(operation_id="delete_budget", responses={204: None})
    @idempotent()
    def delete(self, request: Request) -> Response:
        """Remove the budget. The clusters that it has suspended by itself are resumed."""
        budgets.remove_budget(actor=actor_in(request))
        return Response(status=status.HTTP_204_NO_CONTENT)


class ArmBudgetView(StrictView):
    """Arms the budget."""

    @extend_schema(operation_id="arm_budget", request=BudgetArmingBody, responses=BudgetShape)
    @idempotent()
    def post(self, request: Request) -> Response:
        """Let the budget suspend development clusters. This also needs `clusters:write`."""
        revision = str(read_body(BudgetArmingBody, request)["revision"])
        budgets.arm_budget(actor=actor_in(request), revision=revision, now=database_now())
        return budget_response(request)


class DisarmBudgetView(StrictView):
    """Disarms the budget."""

    @extend_schema(operation_id="disarm_budget", request=None, responses=BudgetShape)
    @idempotent()
    def post(self, request: Request) -> Response:
        """Keep the budget from suspending clusters. Those that it has suspended by itself are resumed."""
        read_body(EmptyBody, request)
        budgets.disarm_budget(actor=actor_in(request))
        return budget_response(request)


def budget_response(request: Request) -> Response:
    """Return the budget as it is now. Raises `NotFound`."""
    return Response(BudgetShape(report_budget(get_budget(actor_in(request)), database_now())).data)
