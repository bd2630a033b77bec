"""The route for what one cluster costs."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors
from provisioning.api.base import ActorView
from provisioning.selectors.costs import cluster_costs
from tenants.api.response_schema import ResponseSchema


class RunningCostShape(ResponseSchema):
    """A cluster's cost in minor units, before discounts and tax. All is null if it has no price."""

    currency = serializers.CharField(allow_null=True, help_text="The ISO 4217 code of the amounts' currency.")
    monthly = serializers.IntegerField(allow_null=True, help_text="Running time and disk, as the cluster is now.")
    so_far = serializers.IntegerField(allow_null=True, help_text="In this month. Null without `billing:read`.")


class ClusterCostView(ActorView):
    """One cluster's cost."""

    @extend_schema(operation_id="get_cluster_cost", summary="Read a cluster's cost", responses=RunningCostShape)
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return what the cluster costs. Needs `billing:read` or `clusters:write`."""
        selectors.cluster(self.actor, cluster_id)
        return Response(RunningCostShape(cluster_costs(self.actor).get(cluster_id, {})).data)
