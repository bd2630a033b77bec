"""The REST view of a cluster's suspension schedule, whose fixed name in the API is `sleep-calendar`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from uuid import UUID

from django.db import transaction
from drf_spectacular.utils import extend_schema, extend_schema_serializer
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from billing.pricing.hours import WEEKDAYS, format_hours, parse_hours
from provisioning import selectors
from provisioning.api.base import ActorView
from provisioning.api.queries import DryRunQuery
from provisioning.selectors import suspensions as read
from provisioning.services.cluster import suspension_requests
from tenants.api.base import StrictSerializer, read_body
from tenants.api.fields import one_of
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import accepts
from tenants.db_time import database_now

if TYPE_CHECKING:
    from provisioning.models import Cluster, SuspensionSchedule


class _Hours(StrictSerializer):
    weekdays = serializers.ListField(child=one_of(WEEKDAYS)(), help_text="The days on which the cluster starts to run.")
    starts = serializers.CharField(help_text="When the cluster is resumed, such as 08:00.")
    ends = serializers.CharField(help_text="When it is suspended. Unless later than `starts`, on the next day.")
    time_zone = serializers.CharField(help_text="An IANA name, such as Europe/Berlin.")


@extend_schema_serializer(component_name="SleepCalendarChange")
class SuspensionScheduleChange(_Hours):
    """The hours in which a cluster runs."""

    is_confirmed = serializers.BooleanField(
        default=False, help_text="Required, and only from a person, if the cluster is protected or not for development."
    )


@extend_schema_serializer(component_name="SleepPreviewSchema")
class SchedulePreviewSchema(ResponseSchema):
    """What a schedule would mean. `since` and `until` are those of the present or next suspension."""

    hours_asleep = serializers.FloatField(source="hours_suspended", help_text="The hours suspended in a week.")
    saving = serializers.IntegerField(help_text="In a month, in minor units.")
    currency = serializers.CharField(help_text="The ISO 4217 code of the currency of `saving`.")
    since = serializers.DateTimeField(help_text="When the present or next suspension begins.")
    until = serializers.DateTimeField(help_text="When the present or next suspension ends.")
    is_asleep_now = serializers.BooleanField(source="is_suspended_now", help_text="Whether that suspension has begun.")


@extend_schema_serializer(component_name="SleepCalendarSchema")
class SuspensionScheduleSchema(_Hours):
    """The hours in which a cluster runs. It is suspended at all other times."""

    is_active = serializers.BooleanField(help_text="False if the cluster now needs a confirmation that this lacks.")
    confirmed_by = serializers.CharField(
        allow_null=True, help_text="The person who has confirmed the schedule. Null if nobody has."
    )
    preview = SchedulePreviewSchema(required=False, help_text="Only in a dry run.")


class SuspensionScheduleView(ActorView):
    """One cluster's suspension schedule."""

    @extend_schema(
        operation_id="get_sleep_calendar", summary="Read a suspension schedule", responses=SuspensionScheduleSchema
    )
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the hours in which the cluster runs, or 404 if it has no schedule."""
        cluster = selectors.cluster(self.actor, cluster_id).row
        return Response(_represent(read.get_schedule(cluster), cluster))

    @extend_schema(
        operation_id="set_sleep_calendar",
        summary="Set a suspension schedule",
        request=SuspensionScheduleChange,
        responses=SuspensionScheduleSchema,
    )
    @accepts(DryRunQuery)
    @idempotent()
    def put(self, request: Request, cluster_id: UUID) -> Response:
        """Set the hours in which the cluster runs. Outside them it is suspended, also right now."""
        cluster = selectors.cluster(self.actor, cluster_id).row
        body = read_body(SuspensionScheduleChange, request)
        hours = parse_hours(body["weekdays"], body["starts"], body["ends"], body["time_zone"])
        now = database_now()
        with transaction.atomic():
            schedule = suspension_requests.save_schedule(
                actor=self.actor, cluster_id=cluster_id, hours=hours, is_confirmed=body["is_confirmed"], now=now
            )
            transaction.set_rollback(self.query["dry_run"])
        result = _represent(schedule, cluster)
        if self.query["dry_run"]:
            result["preview"] = SchedulePreviewSchema(read.preview_schedule(cluster, hours, now)).data
        return Response(result)

    @extend_schema(operation_id="delete_sleep_calendar", summary="Remove a suspension schedule", responses={204: None})
    @idempotent()
    def delete(self, request: Request, cluster_id: UUID) -> Response:
        """Remove the schedule. If it has suspended the cluster, the cluster is resumed."""
        suspension_requests.remove_schedule(actor=self.actor, cluster_id=cluster_id, now=database_now())
        return Response(status=status.HTTP_204_NO_CONTENT)


def _represent(schedule: SuspensionSchedule, cluster: Cluster) -> dict[str, Any]:
    return {
        **format_hours(schedule.hours),
        "is_active": read.is_schedule_active(schedule, cluster),
        "confirmed_by": schedule.confirmed_by or None,
    }
