"""The service notices that concern an organization."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning.api.base import ActorView
from provisioning.selectors.service_notices import page_of_notices, state_of
from tenants.api.base import page_response, page_serializer
from tenants.api.queries import PageQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import accepts


class NoticeUpdateSchema(serializers.Serializer[Any]):
    """News about a service notice."""

    id = serializers.UUIDField(help_text="Identifies the update within its notice.")
    at = serializers.DateTimeField(help_text="When the update was added.")
    text = serializers.CharField(help_text="The news, as plain text.")


class NoticeSchema(ResponseSchema):
    """A service notice."""

    id = serializers.UUIDField(help_text="Identifies the notice. It stays the same when the notice changes.")
    kind = serializers.CharField(help_text="`information`, `maintenance`, `disruption` or `outage`.")
    state = serializers.CharField(help_text="`draft`, `scheduled`, `ongoing` or `ended`.")
    text = serializers.CharField(help_text="What the operator announces, as plain text.")
    regions = serializers.ListField(child=serializers.CharField(), help_text="Empty: it concerns all organizations.")
    starts_at = serializers.DateTimeField(
        allow_null=True, help_text="Until this time, the notice is `scheduled`. Null if it applies at once."
    )
    ends_at = serializers.DateTimeField(
        allow_null=True, help_text="From this time on, the notice is `ended`. Null if no end is set."
    )
    published_at = serializers.DateTimeField(allow_null=True, help_text="When it became visible. Null in a draft.")
    updates = NoticeUpdateSchema(many=True, help_text="The newest first.")

    read_state = staticmethod(state_of)


class NoticesView(ActorView):
    """The console's banners."""

    @extend_schema(operation_id="list_notices", responses=page_serializer("Notice", NoticeSchema))
    @accepts(PageQuery)
    def get(self, request: Request) -> Response:
        """List the scheduled and ongoing service notices for everybody, and for the regions of your clusters."""
        return page_response(page_of_notices(self.actor, self.page), NoticeSchema.build)
