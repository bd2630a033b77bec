"""The route for a cluster's nodes."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from console.nodes import describe_nodes
from provisioning import selectors
from provisioning.api.base import ActorView
from provisioning.selectors import topology
from tenants.api.fields import one_of
from tenants.api.response_schema import ResponseSchema


class ClusterNodeShape(ResponseSchema):
    """A node. Each has a copy of every partition of its cell."""

    id = serializers.IntegerField(help_text="The node's number in its cluster, from 0 on.")
    cell = serializers.IntegerField(help_text="The number of the node's cell, from 1 on.")
    state = one_of(("running", "not_running", "stopped", "unknown"))(
        help_text="Whether the node runs, as far as Flowplane knows."
    )
    leads = serializers.ListField(child=serializers.IntegerField(), help_text="The partitions that it leads.")


class ClusterNodesShape(ResponseSchema):
    """All nodes of a cluster."""

    is_live = serializers.BooleanField(help_text="If false, the engine gave no answer, and no leader is known.")
    nodes = ClusterNodeShape(many=True, help_text="Each node, in the order of their numbers.")


class NodesView(ActorView):
    """One cluster's nodes."""

    @extend_schema(operation_id="get_cluster_nodes", summary="Read a cluster's nodes", responses=ClusterNodesShape)
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return which nodes run, and which partitions they lead."""
        cluster = selectors.cluster(self.actor, cluster_id)
        leadership = topology.leadership_of(self.actor, cluster)
        rows = describe_nodes(cluster, leadership).rows
        nodes = [{"id": row.number, "cell": row.cell, "state": row.code, "leads": sorted(row.leads)} for row in rows]
        return Response({"is_live": leadership is not None, "nodes": nodes})
