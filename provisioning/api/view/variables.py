"""An instance's variables in one answer. It takes several of the view's pages, so the view's contract lacks it."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors
from provisioning.api.view.proxy import LiveView
from provisioning.api.view.requests import document_parameters
from provisioning.workflows.contract import ROUTES
from provisioning.workflows.variables import read_variables


class CurrentVariables(serializers.Serializer[Any]):
    """The variables of an instance's own scope, with their whole values."""

    document = serializers.CharField(help_text="An object, as JSON text. A start takes it as its `variables`.")


class CurrentVariablesView(LiveView):
    """What *Copy all* copies."""

    @extend_schema(
        operation_id="get_current_variables",
        summary="Get an instance's variables as one object",
        description="Needs `workflows:read` and `variables:read`. Local variables are left out. "
        "Returns 409 instead of a part if they are too large.",
        parameters=document_parameters(ROUTES["get_instance"]),
        responses=CurrentVariables,
        tags=["view"],
    )
    def get(self, request: Request, cluster_id: UUID, instance_key: str) -> Response:
        """Read the pages of variables, and join them."""
        cluster = selectors.cluster(self.actor, cluster_id)
        return Response({"document": read_variables(self.actor, cluster, instance_key)})
