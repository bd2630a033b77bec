"""Deploys a version to another cluster. It involves two clusters, so the view's contract does not have it."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors
from provisioning.api.view.proxy import LiveView
from provisioning.api.view.requests import document_parameters, make_query
from provisioning.api.view.responses import make_response
from provisioning.workflows.contract import ROUTES, max_length
from provisioning.workflows.promotions import promote
from tenants.api.base import StrictSerializer, read_body
from tenants.api.strict import accepts

_DEPLOY = ROUTES["deploy_models"]


class NewPromotion(StrictSerializer):
    """Where a version is deployed."""

    target_cluster_id = serializers.UUIDField(help_text="The cluster that gets the version, with all that it calls.")
    preview_id = serializers.CharField(
        max_length=max_length("NewDeployment", "preview_id"),
        default="",
        help_text="From a dry run. Returns 409 if the files, or their latest versions in the target, have changed.",
    )
    note = serializers.CharField(
        max_length=max_length("NewDeployment", "note"),
        default="",
        allow_blank=True,
        help_text="For the target's change log.",
    )


class Promotion(serializers.Serializer[Any]):
    """What was deployed to the target, or what would be."""

    omissions = serializers.ListField(child=serializers.CharField(), help_text="The calls that were not followed.")
    preview = make_response(_DEPLOY, _DEPLOY.dry_run_response)(required=False, help_text="Only of a dry run.")
    deployment = make_response(_DEPLOY, _DEPLOY.response)(
        required=False, help_text="What the target has deployed. A dry run lacks it."
    )


class PromotionView(LiveView):
    """The deployment of one cluster's version to another."""

    @extend_schema(
        operation_id="promote_resource",
        summary="Deploy a version, with what it calls, to another cluster",
        description="Needs `workflows:read`, `workflows:write` and `models:write`, and access to both clusters.",
        parameters=document_parameters(ROUTES["get_bundle"]),
        request=NewPromotion,
        responses=Promotion,
        tags=["view"],
    )
    @accepts(make_query(_DEPLOY))
    def post(self, request: Request, cluster_id: UUID, resource_key: str) -> Response:
        """Read the files from this cluster, and send them to the target."""
        source = selectors.cluster(self.actor, cluster_id)
        body = read_body(NewPromotion, request)
        target = selectors.cluster(self.actor, body["target_cluster_id"])
        dry_run = bool(self.query.get("dry_run"))
        result = promote(
            self.actor, source, resource_key, target, preview_id=body["preview_id"], dry_run=dry_run, note=body["note"]
        )
        return Response(result)
