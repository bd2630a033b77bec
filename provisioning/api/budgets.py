"""The budget's routes that name clusters, which `billing` does not know."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema, extend_schema_serializer
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.api.budgets import BudgetShape, BudgetThresholdShape, budget_response
from billing.selectors.budgets import get_budget
from provisioning.api.base import ActorView
from provisioning.selectors import suspensions
from provisioning.services.cluster.suspension_requests import answer_budget
from tenants.api.base import StrictSerializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.db_time import database_now


@extend_schema_serializer(component_name="SimulatedSleepShape")
class SimulatedSuspensionShape(ResponseSchema):
    """A cluster that the budget would have suspended, and for how long."""

    name = serializers.CharField(help_text="The cluster's name.")
    seconds = serializers.IntegerField(help_text="For how long it would have been suspended in all.")


class BudgetSimulationShape(ResponseSchema):
    """What the armed budget would have done last month. Amounts are in minor units, without tax."""

    revision = serializers.UUIDField(help_text="Arms the budget as it is now.")
    month = serializers.CharField(source="result.period", help_text="The simulated month, such as `2026-11`.")
    actual_net = serializers.IntegerField(source="result.actual_net", help_text="What that month really cost.")
    saving = serializers.IntegerField(
        source="result.saving", help_text="How much less it would have cost with the armed budget."
    )
    thresholds = BudgetThresholdShape(
        many=True, help_text="The budget's thresholds, with the times at which they would have fired."
    )
    slept = SimulatedSuspensionShape(many=True, help_text="The clusters that the budget would have suspended.")
    clusters = serializers.ListField(child=serializers.UUIDField(), help_text="Those that it may suspend today.")


class BudgetAnswerBody(StrictSerializer):
    """The answer to a budget's question."""

    clusters = serializers.ListField(
        child=serializers.UUIDField(), max_length=1000, help_text="Unprotected clusters to suspend. It may be empty."
    )


class BudgetSimulationView(ActorView):
    """The budget's simulation."""

    @extend_schema(operation_id="simulate_budget", responses=BudgetSimulationShape)
    def get(self, request: Request) -> Response:
        """Replay last month under the budget. This also needs `clusters:read`."""
        budget, clusters = get_budget(self.actor), suspensions.list_development_clusters(self.actor)
        simulation = suspensions.simulate_budget(budget, database_now())
        fired_at = simulation.result.fired_at
        data = {
            "revision": budget.revision,
            "result": simulation.result,
            "thresholds": [{"rule": rule, "fired_at": fired_at.get(rule)} for rule in budget.rules.thresholds],
            "slept": [{"name": name, "seconds": seconds} for name, seconds in simulation.suspended],
            "clusters": [row.pk for row in clusters],
        }
        return Response(BudgetSimulationShape(data).data)


class BudgetAnswerView(ActorView):
    """Answers the budget's question."""

    @extend_schema(operation_id="answer_budget", request=BudgetAnswerBody, responses=BudgetShape)
    @idempotent()
    def post(self, request: Request) -> Response:
        """Close the budget's question, and suspend these clusters until somebody resumes them."""
        chosen = {str(key) for key in read_body(BudgetAnswerBody, request)["clusters"]}
        answer_budget(actor=self.actor, cluster_ids=chosen, now=database_now())
        return budget_response(request)
