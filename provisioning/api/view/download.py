"""The download of a cluster's workflow data."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request

from billing.documents.download import CSV, ZIP, zip_response
from provisioning import selectors
from provisioning.api.view.proxy import LiveView
from provisioning.api.view.requests import make_query
from provisioning.workflows.contract import ROUTES, find_read_route
from provisioning.workflows.download import download, download_instances
from provisioning.workflows.performance import TABLES, download_performance
from tenants.api.strict import AnyMediaType, accepts

_TABLE = serializers.ChoiceField(
    list(TABLES), required=False, help_text="`time` by default. `split` needs `variables:read`."
)


class WorkflowDownloadView(LiveView):
    """All that the view shows, in one file."""

    content_negotiation_class = AnyMediaType

    @extend_schema(operation_id="download_workflows", responses={(200, ZIP): OpenApiTypes.BINARY}, tags=["view"])
    def get(self, request: Request, cluster_id: UUID) -> HttpResponse:
        """Download the workflow data as a ZIP file of JSON Lines. Needs `workflows:read` and `variables:read`."""
        return zip_response(f"workflows-{cluster_id}", download(self.actor, selectors.cluster(self.actor, cluster_id)))


class InstanceDownloadView(LiveView):
    """A list of instances, without pages."""

    content_negotiation_class = AnyMediaType

    @extend_schema(operation_id="download_instances", responses={(200, CSV): OpenApiTypes.STR}, tags=["view"])
    @accepts(type("InstanceFilter", (make_query(find_read_route("instances")),), {"limit": None, "cursor": None}))
    def get(self, request: Request, cluster_id: UUID) -> HttpResponse:
        """Download all instances that match as CSV. Needs `workflows:read`."""
        return download_instances(self.actor, selectors.cluster(self.actor, cluster_id), dict(self.query))


class PerformanceDownloadView(LiveView):
    """One table of a process's performance."""

    content_negotiation_class = AnyMediaType

    @extend_schema(operation_id="download_performance", responses={(200, CSV): OpenApiTypes.STR}, tags=["view"])
    @accepts(type("PerformanceTable", (make_query(ROUTES["get_performance"]),), {"table": _TABLE}))
    def get(self, request: Request, cluster_id: UUID, process_id: str) -> HttpResponse:
        """Download a table of a process's performance as CSV. Needs `workflows:read`."""
        wanted = dict(self.query)
        table = wanted.pop("table", "time")
        return download_performance(self.actor, selectors.cluster(self.actor, cluster_id), process_id, table, wanted)
