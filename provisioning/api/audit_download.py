"""The download of the audit trail."""

from __future__ import annotations

from django.http import HttpResponse
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework.request import Request

from billing.documents.download import CSV
from provisioning.api.base import ActorView
from provisioning.services.audit_download import download_audit_trail
from tenants.api.strict import AnyMediaType


class AuditDownloadView(ActorView):
    """The whole audit trail in one file."""

    content_negotiation_class = AnyMediaType

    @extend_schema(
        operation_id="download_audit_events", responses={(200, CSV): OpenApiTypes.STR}, tags=["audit-events"]
    )
    def get(self, request: Request) -> HttpResponse:
        """Download all audit events as CSV, newest first."""
        return download_audit_trail(self.actor)
