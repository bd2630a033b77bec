"""The routes of a cluster's exports."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import PolymorphicProxySerializer, extend_schema
from rest_framework import status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors, workflows
from provisioning.api.view import answers
from provisioning.api.view.export_requests import NEW_EXPORTS, ExportKind
from provisioning.api.view.views import LiveView, question
from tenants.api.base import read_body
from tenants.api.serializers import EmptyBody

_TAGS = ["view"]
_ExportList: Any = question("exports", "list_exports", "List exports with their state and lag", answers.EXPORTS)


class ExportsView(_ExportList):  # type: ignore[misc]
    """A cluster's exports."""

    @extend_schema(
        operation_id="create_export",
        summary="Export to a search server, a Kafka topic, a webhook or a collector of traces",
        description="Needs `workflows:write` and `workflows:read`. Only this response has a webhook's `secret`.",
        request=PolymorphicProxySerializer("NewExport", {**NEW_EXPORTS}, resource_type_field_name="kind"),
        responses={201: answers.NEW_EXPORT},
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Create an export and return it."""
        cluster = selectors.cluster(self.actor, cluster_id)
        body = read_body(NEW_EXPORTS[read_body(ExportKind, request)["kind"]], request)
        export = workflows.create_export(actor=self.actor, cluster=cluster, body=body)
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
