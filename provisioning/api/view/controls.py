"""The routes for a cluster's limits, for pausing a process, and for removing instances and messages."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema, extend_schema_view
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors
from provisioning.api.view.shapes import shape, texts
from provisioning.api.view.views import LiveView, question
from provisioning.workflows import controls
from tenants.api.base import StrictSerializer, read_body
from tenants.api.queries import Flag, Query
from tenants.api.serializers import EmptyBody
from tenants.api.strict import accepts

_TAGS = ["view"]
_ANY_TIME = "Needs `workflows:write`. It works however far the view lags."


def _limit(name: str, help_text: str) -> serializers.IntegerField:
    low, high = controls.LIMIT_RANGES[name]
    return serializers.IntegerField(min_value=low, max_value=high, required=False, allow_null=True, help_text=help_text)


class EngineLimits(StrictSerializer):
    """The limits that are set. Null means the default."""

    instance_megabytes = _limit("instance_megabytes", "The memory of one instance with all that it has called.")
    chain_steps = _limit("chain_steps", "The steps that may follow from one command or timer.")
    message_megabytes = _limit("message_megabytes", "The memory of all buffered messages that nobody has received.")


class RemovalQuery(Query):
    """Parameters for a removal."""

    dry_run = Flag("If true, only count what would go, and name some of it.")


class Removal(StrictSerializer):
    """Removes all that is there now, or what a dry run has counted."""

    preview_id = serializers.CharField(max_length=1000, required=False, help_text="From a dry run.")


class MessageDeletion(Removal):
    """Which buffered messages go. A space is part of a name."""

    name = serializers.CharField(max_length=5000, trim_whitespace=False)
    correlation_key = serializers.CharField(max_length=5000, trim_whitespace=False, required=False, allow_blank=True)


_LIMITS = shape("Limits", base=EngineLimits, defaults=EngineLimits())
_USE = shape(
    "ResourceUse",
    "memory_size unreceived_size version_count models_size disk_free_size",
    memory_limit=serializers.IntegerField(allow_null=True),
    processes=shape("ProcessUse", "process_id count size largest_key? largest_size is_paused stopped_count")(many=True),
    messages=shape("MessageUse", "name count size")(many=True),
    disk_sizes=serializers.DictField(child=serializers.IntegerField()),
)
_PAUSE = shape("Pause", "process_id is_paused")
_REMOVED = shape("Removed", "count preview_id", samples=texts())
_ReadLimits: Any = question(
    "limits",
    "get_engine_limits",
    "Read the engine's limits, and what uses its memory and disk",
    shape("LimitsWithUse", base=_LIMITS, shortages=texts(), use=_USE()),
)


class LimitsView(_ReadLimits):  # type: ignore[misc]
    """A cluster's limits."""

    @extend_schema(
        operation_id="set_engine_limits",
        summary="Change the engine's limits",
        description="Needs `workflows:write` and `clusters:delete`. They apply at once.",
        request=EngineLimits,
        responses=_LIMITS,
        tags=_TAGS,
    )
    def patch(self, request: Request, cluster_id: UUID) -> Response:
        """Change the limits that the body names."""
        cluster = selectors.cluster(self.actor, cluster_id)
        return Response(controls.set_limits(actor=self.actor, cluster=cluster, body=read_body(EngineLimits, request)))


class PauseProcessView(LiveView):
    """Pauses a process."""

    is_paused = True

    @extend_schema(
        operation_id="pause_process",
        summary="Pause a process",
        description=_ANY_TIME,
        request=None,
        responses=_PAUSE,
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID, process_id: str) -> Response:
        """Change the process, and return whether it is paused."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        return Response(
            controls.pause_process(actor=self.actor, cluster=cluster, process_id=process_id, is_paused=self.is_paused)
        )


@extend_schema_view(post=extend_schema(operation_id="resume_process", summary="Resume a paused process"))
class ResumeProcessView(PauseProcessView):
    """Resumes a process."""

    is_paused = False


class CancellationView(LiveView):
    """Cancels the instances of a process."""

    @extend_schema(
        operation_id="cancel_process_instances",
        summary="Cancel all instances of a process",
        description=_ANY_TIME,
        request=Removal,
        responses=_REMOVED,
        tags=_TAGS,
    )
    @accepts(RemovalQuery)
    def post(self, request: Request, cluster_id: UUID, process_id: str) -> Response:
        """Cancel them, and return their number."""
        cluster, body = selectors.cluster(self.actor, cluster_id), read_body(Removal, request) | self.query
        return Response(controls.cancel_instances(actor=self.actor, cluster=cluster, process_id=process_id, body=body))


class MessageDeletionView(LiveView):
    """Deletes buffered messages."""

    @extend_schema(
        operation_id="delete_messages",
        summary="Delete buffered messages by their name",
        description=_ANY_TIME,
        request=MessageDeletion,
        responses=_REMOVED,
        tags=_TAGS,
    )
    @accepts(RemovalQuery)
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Delete them, and return their number."""
        cluster, body = selectors.cluster(self.actor, cluster_id), read_body(MessageDeletion, request) | self.query
        return Response(controls.delete_messages(actor=self.actor, cluster=cluster, body=body))
