"""The routes of a cluster's sources."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors, workflows
from provisioning.api.view import answers
from provisioning.api.view.kafka import KafkaConnection
from provisioning.api.view.views import LiveView, question
from tenants.api.base import StrictSerializer, read_body
from tenants.api.serializers import EmptyBody

_TAGS = ["view"]


class MessageRule(StrictSerializer):
    """How a record becomes a message."""

    name = serializers.CharField(
        max_length=256, required=False, allow_blank=True, help_text="The event's type by default."
    )
    correlation_key = serializers.CharField(
        max_length=256,
        required=False,
        allow_blank=True,
        help_text="`subject`, `key` for the record's, or a path such as `data.order.id`. None by default.",
    )
    time_to_live_seconds = serializers.IntegerField(required=False, help_text="600 by default, and at most a week.")


class NewSource(StrictSerializer):
    """Kafka topics that a cluster reads."""

    kind = serializers.CharField(
        max_length=100, help_text="`events` stores CloudEvents, `messages` publishes messages."
    )
    kafka = KafkaConnection()
    topics = serializers.ListField(child=serializers.CharField(max_length=5000), max_length=20)
    start = serializers.CharField(
        max_length=100, required=False, help_text="`earliest`, the default for events, or `latest`, that for messages."
    )
    message = MessageRule(required=False, help_text="Only for messages.")


_SourceList: Any = question("sources", "list_sources", "List sources with their state and lag", answers.SOURCES)


class SourcesView(_SourceList):  # type: ignore[misc]
    """A cluster's sources."""

    @extend_schema(
        operation_id="create_source",
        summary="Read events or messages from Kafka topics",
        description="Needs `workflows:write` and `workflows:read`. No response has the credentials.",
        request=NewSource,
        responses={201: answers.SOURCE},
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Create a source and return it."""
        cluster = selectors.cluster(self.actor, cluster_id)
        source = workflows.create_source(actor=self.actor, cluster=cluster, body=read_body(NewSource, request))
        return Response(source, status.HTTP_201_CREATED)


class SourceView(LiveView):
    """One source."""

    @extend_schema(
        operation_id="delete_source",
        summary="Remove a source",
        description="Needs `workflows:write`. Its events and messages stay.",
        responses={204: None},
        tags=_TAGS,
    )
    def delete(self, request: Request, cluster_id: UUID, source_id: str) -> Response:
        """Delete the source."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        workflows.delete_source(actor=self.actor, cluster=cluster, source_id=source_id)
        return Response(status=status.HTTP_204_NO_CONTENT)
