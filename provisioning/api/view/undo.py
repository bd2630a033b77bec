"""Undoes a logged change. It runs other operations with their own permissions, so the view's contract lacks it."""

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
from provisioning.workflows.contract import ROUTES
from provisioning.workflows.undo import undo_change
from tenants.api.base import StrictSerializer, read_body
from tenants.api.strict import accepts

_DEPLOY = ROUTES["deploy_models"]


class ChangeUndo(StrictSerializer):
    """The condition of an undo."""

    preview_id = serializers.CharField(
        max_length=100,
        default="",
        help_text="From a dry run. Returns 409 if the setting or the models have changed since.",
    )


class RestoredValue(serializers.Serializer[Any]):
    """A field before and after the undo, as JSON text."""

    name = serializers.CharField(help_text="The field of the setting that the undo changes.")
    before = serializers.CharField(allow_null=True, help_text="Its value without the undo. Null if it has none.")
    after = serializers.CharField(allow_null=True, help_text="Its value with the undo. Null if it has none.")


class StayingModel(serializers.Serializer[Any]):
    """A model that the deployment has added, and that its undo leaves deployed."""

    kind = serializers.CharField(help_text="`process`, `dmn` or `form`.")
    id = serializers.CharField(help_text="The id that the model has in its file.")
    resource_key = serializers.CharField(help_text="The key by which you can delete the model's version.")


class UndoneChange(serializers.Serializer[Any]):
    """What the undo has changed, or would change."""

    differences = RestoredValue(many=True, help_text="The values that the undo changes.")
    warnings = serializers.ListField(
        child=serializers.CharField(), help_text="What to know before you undo the change, for people."
    )
    staying_models = StayingModel(many=True, help_text="What the deployment has added, and the undo leaves deployed.")
    preview_id = serializers.CharField(
        help_text="Send it with the real request, so that it does what the dry run has shown."
    )
    preview = make_response(_DEPLOY, _DEPLOY.dry_run_response)(required=False, help_text="Of a deployment's dry run.")
    deployment = make_response(_DEPLOY, _DEPLOY.response)(
        required=False, help_text="What the undo of a deployment has deployed. A dry run lacks it."
    )


class UndoView(LiveView):
    """The way back from one entry of the change log."""

    @extend_schema(
        operation_id="undo_change",
        summary="Undo a deployment, or the change of a setting",
        description="Needs `workflows:read`, `workflows:write`, and all that the same change would need by hand.",
        parameters=document_parameters(ROUTES["get_change"]),
        request=ChangeUndo,
        responses=UndoneChange,
        tags=["view"],
    )
    @accepts(make_query(_DEPLOY))
    def post(self, request: Request, cluster_id: UUID, change_id: str) -> Response:
        """Read the cluster's plan, and run it."""
        cluster = selectors.cluster(self.actor, cluster_id)
        preview_id = read_body(ChangeUndo, request)["preview_id"]
        dry_run = bool(self.query.get("dry_run"))
        return Response(undo_change(self.actor, cluster, change_id, preview_id=preview_id, dry_run=dry_run))
