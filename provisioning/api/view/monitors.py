"""The routes that change a cluster's monitors, and the parameters of the questions about them and their events."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors
from provisioning.api.view import monitor_answers
from provisioning.api.view.requests import ListQuery
from provisioning.api.view.views import LiveView, question
from provisioning.workflows import monitors
from tenants.api.base import StrictSerializer, read_body
from tenants.api.queries import ChoiceParameter, Query
from tenants.api.serializers import EmptyBody

_TAGS = ["view"]
_NEEDS = "Needs `workflows:write` and `workflows:read`."


def _text(help_text: str, **options: Any) -> Any:
    return serializers.CharField(required=False, help_text=help_text, **options)


def _texts(help_text: str) -> Any:
    return serializers.ListField(child=serializers.CharField(), required=False, help_text=help_text)


class EventQuery(ListQuery):
    """Filters for listing outside events. Each is an exact value."""

    type = _text("The event's `type`.")
    source = _text("The event's `source`.")
    subject = _text("The event's `subject`.")
    id = _text("The `id` that the sender gave it.")


class CaseQuery(ListQuery):
    """Filters for listing a monitor's cases."""

    key = _text("The exact business key.", trim_whitespace=False)
    activity = _text("The id of an activity that the case has passed.")
    last_activity = _text("The id of the activity of its last step.")
    variant = _text("The id of its variant.")
    stall = _text("The id of a stall that holds it.")
    stuck = ChoiceParameter(["true"], help_text="Only the cases that a stall holds.")
    has_returns = ChoiceParameter(["true"], help_text="Only the cases with a return.")


class StepQuery(Query):
    """Which case is meant."""

    # The view refuses a request without it, after the caller's right to the cluster has been checked.
    key = _text("Its business key, which must be given.", trim_whitespace=False)


class MonitorDefinition(StrictSerializer):
    """Which events and instances make one process, and where they have their business key."""

    name = serializers.CharField(max_length=100)
    id = _text("Lower-case letters, digits and hyphens. By default it is made from the name. It cannot change.")
    event_types = _texts("Patterns, in which `*` is any text. Without types and sources, no outside event counts.")
    event_sources = _texts("Patterns for the events' sources.")
    event_key = _text("An attribute, or a path such as `data.order.id`. `subject` by default.")
    processes = _texts("The ids of the engine's processes.")
    variable_key = _text("Needed with `processes`: a variable, or a path such as `order.id`.", allow_blank=True)
    end_activities = _texts("The ids or names of the activities at which a case is complete. Learned by default.")
    includes_own_events = serializers.BooleanField(required=False, help_text="Also take what this cluster exports.")


class MonitorModel(StrictSerializer):
    """A BPMN file."""

    content_base64 = serializers.CharField()
    file_name = _text("Shown beside the comparison.")


_MonitorList: Any = question("monitors", "list_monitors", "List monitors", monitor_answers.MONITORS)
_Monitor: Any = question("monitors/{monitor_id}", "get_monitor", "Read a monitor", monitor_answers.MONITOR)


class MonitorsView(_MonitorList):  # type: ignore[misc]
    """A cluster's monitors."""

    @extend_schema(
        operation_id="create_monitor",
        summary="Create a monitor",
        description=f"{_NEEDS} The monitor begins with the history that the cluster has.",
        request=MonitorDefinition,
        responses={201: monitor_answers.MONITOR},
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Create a monitor and return it."""
        cluster, body = selectors.cluster(self.actor, cluster_id), read_body(MonitorDefinition, request)
        return Response(monitors.create_monitor(actor=self.actor, cluster=cluster, body=body), status.HTTP_201_CREATED)


class MonitorView(_Monitor):  # type: ignore[misc]
    """One monitor."""

    @extend_schema(
        operation_id="change_monitor",
        summary="Replace a monitor's definition",
        description=f"{_NEEDS} Unless only `name` or `end_activities` change, the monitor reads the history again.",
        request=MonitorDefinition,
        responses=monitor_answers.MONITOR,
        tags=_TAGS,
    )
    def put(self, request: Request, cluster_id: UUID, monitor_id: str) -> Response:
        """Change the monitor and return it."""
        cluster, body = selectors.cluster(self.actor, cluster_id), read_body(MonitorDefinition, request)
        return Response(monitors.change_monitor(actor=self.actor, cluster=cluster, monitor_id=monitor_id, body=body))

    @extend_schema(
        operation_id="delete_monitor",
        summary="Delete a monitor",
        description=f"{_NEEDS} The events and instances stay.",
        responses={204: None},
        tags=_TAGS,
    )
    def delete(self, request: Request, cluster_id: UUID, monitor_id: str) -> Response:
        """Delete the monitor."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        monitors.delete_monitor(actor=self.actor, cluster=cluster, monitor_id=monitor_id)
        return Response(status=status.HTTP_204_NO_CONTENT)


class ModelView(LiveView):
    """The model that a monitor is compared with."""

    @extend_schema(
        operation_id="store_monitor_model",
        summary="Store or replace a monitor's model",
        description=f"{_NEEDS} The model is never deployed.",
        request=MonitorModel,
        responses=monitor_answers.STORED_MODEL,
        tags=_TAGS,
    )
    def put(self, request: Request, cluster_id: UUID, monitor_id: str) -> Response:
        """Store the model and return its description."""
        cluster, body = selectors.cluster(self.actor, cluster_id), read_body(MonitorModel, request)
        return Response(monitors.store_model(actor=self.actor, cluster=cluster, monitor_id=monitor_id, body=body))

    @extend_schema(
        operation_id="delete_monitor_model",
        summary="Remove a monitor's model",
        description=_NEEDS,
        responses={204: None},
        tags=_TAGS,
    )
    def delete(self, request: Request, cluster_id: UUID, monitor_id: str) -> Response:
        """Remove the model."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        monitors.delete_model(actor=self.actor, cluster=cluster, monitor_id=monitor_id)
        return Response(status=status.HTTP_204_NO_CONTENT)
