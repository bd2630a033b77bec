"""The routes of a cluster's exports."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors, workflows
from provisioning.api.view import answers
from provisioning.api.view.views import LiveView, question
from tenants.api.base import StrictSerializer, read_body
from tenants.api.serializers import EmptyBody

_TAGS = ["view"]


def _optional(help_text: str, max_length: int = 2000, **options: Any) -> serializers.CharField:
    return serializers.CharField(
        required=False, allow_blank=True, max_length=max_length, help_text=help_text, **options
    )


class SearchDestination(StrictSerializer):
    """OpenSearch or Elasticsearch. Give either `username` and `password`, or `api_key`."""

    url = serializers.CharField(max_length=2000, help_text="An HTTPS URL with a public address.")
    username = _optional("For basic authentication.")
    password = _optional("For basic authentication.", trim_whitespace=False)
    api_key = _optional("Encoded, or as `ID:KEY`.")
    ca_certificate = _optional("In PEM. It is trusted instead of the system's authorities.", 20_000)
    index_prefix = serializers.CharField(
        max_length=100, required=False, help_text="`flowplane` by default. Each cluster needs its own."
    )


class NewExport(StrictSerializer):
    """Where a cluster's records go."""

    kind = serializers.ChoiceField(workflows.EXPORT_KINDS)
    destination = SearchDestination()
    includes_variables = serializers.BooleanField(required=False, help_text="Needs `variables:read`.")


_ExportList: Any = question("exports", "list_exports", "List exports with their state and lag", answers.EXPORTS)


class ExportsView(_ExportList):  # type: ignore[misc]
    """A cluster's exports."""

    @extend_schema(
        operation_id="create_export",
        summary="Export a cluster's records to a search server",
        description="Needs `workflows:write` and `workflows:read`. No response has the credentials.",
        request=NewExport,
        responses={201: answers.EXPORT},
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Create an export and return it."""
        cluster = selectors.cluster(self.actor, cluster_id)
        export = workflows.create_export(actor=self.actor, cluster=cluster, body=read_body(NewExport, request))
        return Response(export, status.HTTP_201_CREATED)


class ExportView(LiveView):
    """One export."""

    @extend_schema(
        operation_id="delete_export",
        summary="Remove an export",
        description="Needs `workflows:write`. The destination keeps what it has.",
        responses={204: None},
        tags=_TAGS,
    )
    def delete(self, request: Request, cluster_id: UUID, export_id: str) -> Response:
        """Delete the export."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        workflows.delete_export(actor=self.actor, cluster=cluster, export_id=export_id)
        return Response(status=status.HTTP_204_NO_CONTENT)
