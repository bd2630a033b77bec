"""The REST views of a cluster's maintenance window and its pending maintenance."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from billing.pricing.hours import WEEKDAYS, format_hours, parse_window
from provisioning import selectors
from provisioning.api.base import IF_MATCH, ActorView, WriteView, describe_action
from provisioning.api.queries import DryRunQuery
from provisioning.selectors import maintenance as read
from provisioning.services.maintenance import requests
from tenants.api.base import StrictSerializer, read_body
from tenants.api.fields import one_of
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.serializers import EmptyBody
from tenants.api.strict import accepts
from tenants.db_time import database_now


class MaintenanceWindowChange(StrictSerializer):
    """The hours in which Flowplane may upgrade or move a cluster."""

    weekdays = serializers.ListField(child=one_of(WEEKDAYS)(), help_text="The days on which the window begins.")
    starts = serializers.CharField(help_text="Such as 02:00.")
    ends = serializers.CharField(help_text="At least an hour after the start. The end may be on the next day.")
    time_zone = serializers.CharField(help_text="An IANA name, such as Europe/Berlin.")
    is_volunteer = serializers.BooleanField(default=False, help_text="Whether it gets new releases in the first wave.")


class MaintenanceWindowSchema(MaintenanceWindowChange):
    """A cluster's maintenance window."""

    is_default = serializers.BooleanField(help_text="True until the team chooses one.")


class PendingMaintenanceSchema(ResponseSchema):
    """An operation that Flowplane will request."""

    id = serializers.UUIDField(source="row.pk", help_text="Identifies it in the routes that start or postpone it.")
    kind = serializers.CharField(source="row.kind", help_text="upgrade or move.")
    target = serializers.CharField(source="row.target", allow_blank=True, help_text="A move has none until it starts.")
    reason = serializers.CharField(source="row.reason", help_text="Why the change is needed, for people.")
    not_before = serializers.DateTimeField(
        source="row.not_before", help_text="The earliest time at which Flowplane starts it by itself."
    )
    starts_at = serializers.DateTimeField(allow_null=True, help_text="Null before it has a date, and once it started.")
    deadline = serializers.DateTimeField(source="row.deadline", allow_null=True, help_text="Then no window applies.")
    postpones_to = serializers.DateTimeField(allow_null=True, help_text="Null if it cannot be postponed.")
    waits_for = serializers.CharField(allow_blank=True, help_text="What it is waiting for, for people. Usually empty.")
    operation_id = serializers.UUIDField(
        source="row.operation_id",
        allow_null=True,
        help_text="The operation that carries it out. Null until it has started.",
    )


class ClusterMaintenanceSchema(serializers.Serializer[Any]):
    """What is ahead of a cluster."""

    pending = PendingMaintenanceSchema(
        many=True, help_text="The upgrades and moves that Flowplane has planned for the cluster."
    )
    supported_until = serializers.DateField(allow_null=True, help_text="The last day of support for its release.")


class MaintenanceWindowView(ActorView):
    """One cluster's maintenance window."""

    @extend_schema(
        operation_id="get_maintenance_window", summary="Read a maintenance window", responses=MaintenanceWindowSchema
    )
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the hours in which Flowplane may upgrade or move the cluster."""
        return _respond_with(read.window_of(selectors.cluster(self.actor, cluster_id).row))

    @extend_schema(
        operation_id="set_maintenance_window",
        summary="Set a maintenance window",
        request=MaintenanceWindowChange,
        responses=MaintenanceWindowSchema,
    )
    @idempotent()
    def put(self, request: Request, cluster_id: UUID) -> Response:
        """Set the window. Pending maintenance moves with it, but never past its deadline."""
        selectors.cluster(self.actor, cluster_id)
        body = read_body(MaintenanceWindowChange, request)
        hours = parse_window(body["weekdays"], body["starts"], body["ends"], body["time_zone"])
        window = requests.save_window(
            actor=self.actor, cluster_id=cluster_id, hours=hours, is_volunteer=body["is_volunteer"], now=database_now()
        )
        return _respond_with(window)

    @extend_schema(operation_id="reset_maintenance_window", summary="Reset a maintenance window", responses={204: None})
    @idempotent()
    def delete(self, request: Request, cluster_id: UUID) -> Response:
        """Go back to the default window, and stop volunteering."""
        requests.reset_window(actor=self.actor, cluster_id=cluster_id, now=database_now())
        return Response(status=status.HTTP_204_NO_CONTENT)


class ClusterMaintenanceView(ActorView):
    """One cluster's pending maintenance."""

    @extend_schema(
        operation_id="get_maintenance", summary="Read pending maintenance", responses=ClusterMaintenanceSchema
    )
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the maintenance that waits or runs: at most one of each kind."""
        cluster = selectors.cluster(self.actor, cluster_id).row
        pending = [PendingMaintenanceSchema.build(it) for it in read.list_pending(cluster)]
        return Response({"pending": pending, "supported_until": cluster.release.supported_until})


@describe_action("apply_maintenance", "Apply maintenance now", "Start pending maintenance outside the window.")
class ApplyMaintenanceView(WriteView):
    """Apply now."""

    @accepts(DryRunQuery, IF_MATCH)
    @idempotent()
    def post(self, request: Request, cluster_id: UUID, maintenance_id: UUID) -> Response:
        """Submit the change and return without waiting for it."""
        read_body(EmptyBody, request)
        return self.submit_cluster_change(cluster_id, requests.apply_now, maintenance_id=maintenance_id)


class PostponeMaintenanceView(ActorView):
    """Postpone."""

    @extend_schema(
        operation_id="postpone_maintenance",
        summary="Postpone maintenance",
        request=None,
        responses=PendingMaintenanceSchema,
    )
    @idempotent()
    def post(self, request: Request, cluster_id: UUID, maintenance_id: UUID) -> Response:
        """Move it to the next window. Returns 409 if that is past its deadline."""
        read_body(EmptyBody, request)
        ids = {"cluster_id": cluster_id, "maintenance_id": maintenance_id}
        return Response(PendingMaintenanceSchema.build(requests.postpone(actor=self.actor, now=database_now(), **ids)))


def _respond_with(window: read.WindowDetail) -> Response:
    return Response(format_hours(window.hours) | {"is_volunteer": window.is_volunteer, "is_default": window.is_default})
