"""The audit trail, as a list and as a download."""

from __future__ import annotations

from django.http import HttpResponse
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.documents.download import CSV
from provisioning.api.base import ActorView
from provisioning.selectors.audit_trail import audit_events_of
from provisioning.services.audit_download import download_audit_trail
from tenants.api.base import page_response, page_serializer
from tenants.api.queries import ChoiceParameter, PageQuery, Query
from tenants.api.serializers import AuditEventShape
from tenants.api.strict import AnyMediaType, accepts
from tenants.api.times import InstantField


class AuditFilters(Query):
    """Filters for audit events."""

    action = serializers.CharField(required=False, help_text="For example `credential.created`, or `credential.*`.")
    actor = serializers.CharField(required=False, help_text="A part of the actor's address or name, in any case.")
    actor_id = serializers.CharField(required=False)
    target_kind = serializers.CharField(required=False)
    target_id = serializers.CharField(required=False)
    cluster = serializers.UUIDField(required=False, help_text="Includes its backups, operations and credentials.")
    since = InstantField("At or after this time.", is_exact=True, required=False)
    until = InstantField("Before this time.", is_exact=True, required=False)
    order = ChoiceParameter(
        ("desc", "asc"),
        help_text="`asc` lists the oldest first, and holds an event back while an earlier one can still be committed.",
    )
    after = serializers.UUIDField(
        required=False, help_text="With `order=asc`: the id of the last event that you have, to follow the trail."
    )


class AuditPageQuery(PageQuery, AuditFilters):
    """One page of audit events."""


class AuditEventsView(ActorView):
    """The organization's audit trail."""

    @extend_schema(operation_id="list_audit_events", responses=page_serializer("AuditEvent", AuditEventShape))
    @accepts(AuditPageQuery)
    def get(self, request: Request) -> Response:
        """List audit events, by default newest first."""
        return page_response(audit_events_of(self.actor, self.page), lambda event: dict(AuditEventShape(event).data))


class AuditDownloadView(ActorView):
    """The audit trail in one file."""

    content_negotiation_class = AnyMediaType

    @extend_schema(
        operation_id="download_audit_events", responses={(200, CSV): OpenApiTypes.STR}, tags=["audit-events"]
    )
    @accepts(AuditFilters)
    def get(self, request: Request) -> HttpResponse:
        """Download all matching audit events as CSV, by default newest first."""
        return download_audit_trail(self.actor, self.query)
