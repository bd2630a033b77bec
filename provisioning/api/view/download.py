"""The download of a cluster's workflow data."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework.request import Request

from billing.documents.download import ZIP, zip_response
from provisioning import selectors
from provisioning.api.view.proxy import LiveView
from provisioning.workflows.download import download
from tenants.api.strict import AnyMediaType


class WorkflowDownloadView(LiveView):
    """All that the view shows, in one file."""

    content_negotiation_class = AnyMediaType

    @extend_schema(operation_id="download_workflows", responses={(200, ZIP): OpenApiTypes.BINARY}, tags=["view"])
    def get(self, request: Request, cluster_id: UUID) -> HttpResponse:
        """Download the workflow data as a ZIP file of JSON Lines. Needs `workflows:read` and `variables:read`."""
        return zip_response(f"workflows-{cluster_id}", download(self.actor, selectors.cluster(self.actor, cluster_id)))
