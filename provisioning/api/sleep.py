"""The REST view of a cluster's sleep calendar."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from uuid import UUID

from django.db import transaction
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from billing.pricing.hours import WEEKDAYS, format_hours, parse_hours
from provisioning import selectors
from provisioning.api.base import ActorView
from provisioning.api.queries import DryRunQuery
from provisioning.selectors import sleep as read
from provisioning.services.cluster import sleep_requests
from tenants.api.base import StrictSerializer, read_body
from tenants.api.fields import one_of
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import accepts
from tenants.db_time import database_now

if TYPE_CHECKING:
    from provisioning.models import Cluster, SleepCalendar


class _Hours(StrictSerializer):
    weekdays = serializers.ListField(child=one_of(WEEKDAYS)(), help_text="The days on which the cluster starts to run.")
    starts = serializers.CharField(help_text="When the cluster is resumed, such as 08:00.")
    ends = serializers.CharField(help_text="When it is suspended. Unless later than `starts`, on the next day.")
    time_zone = serializers.CharField(help_text="An IANA name, such as Europe/Berlin.")


class SleepCalendarChange(_Hours):
    """The hours in which a cluster runs."""

    is_confirmed = serializers.BooleanField(
        default=False, help_text="Required, and only from a person, if the cluster is protected or not for development."
    )


class SleepPreviewSchema(ResponseSchema):
    """What a calendar would mean. `since` and `until` are those of the present or next sleep."""

    hours_asleep = serializers.FloatField(help_text="In a week.")
    saving = serializers.IntegerField(help_text="In a month, in minor units.")
    currency = serializers.CharField()
    since = serializers.DateTimeField()
    until = serializers.DateTimeField()
    is_asleep_now = serializers.BooleanField()


class SleepCalendarSchema(_Hours):
    """The hours in which a cluster runs. It sleeps at all other times."""

    is_active = serializers.BooleanField(help_text="False if the cluster now needs a confirmation that this lacks.")
    confirmed_by = serializers.CharField(allow_null=True)
    preview = SleepPreviewSchema(required=False, help_text="Only in a dry run.")


class SleepCalendarView(ActorView):
    """One cluster's sleep calendar."""

    @extend_schema(operation_id="get_sleep_calendar", summary="Read a sleep calendar", responses=SleepCalendarSchema)
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the hours in which the cluster runs, or 404 if it has no calendar."""
        cluster = selectors.cluster(self.actor, cluster_id).row
        return Response(_represent(read.get_calendar(cluster), cluster))

    @extend_schema(
        operation_id="set_sleep_calendar",
        summary="Set a sleep calendar",
        request=SleepCalendarChange,
        responses=SleepCalendarSchema,
    )
    @accepts(DryRunQuery)
    @idempotent()
    def put(self, request: Request, cluster_id: UUID) -> Response:
        """Set the hours in which the cluster runs. Outside them it is suspended, also right now."""
        cluster = selectors.cluster(self.actor, cluster_id).row
        body = read_body(SleepCalendarChange, request)
        hours = parse_hours(body["weekdays"], body["starts"], body["ends"], body["time_zone"])
        now = database_now()
        with transaction.atomic():
            calendar = sleep_requests.save_calendar(
                actor=self.actor, cluster_id=cluster_id, hours=hours, is_confirmed=body["is_confirmed"], now=now
            )
            transaction.set_rollback(self.query["dry_run"])
        result = _represent(calendar, cluster)
        if self.query["dry_run"]:
            result["preview"] = SleepPreviewSchema(read.preview_calendar(cluster, hours, now)).data
        return Response(result)

    @extend_schema(operation_id="delete_sleep_calendar", summary="Remove a sleep calendar", responses={204: None})
    @idempotent()
    def delete(self, request: Request, cluster_id: UUID) -> Response:
        """Remove the calendar. If it has suspended the cluster, the cluster is resumed."""
        sleep_requests.remove_calendar(actor=self.actor, cluster_id=cluster_id, now=database_now())
        return Response(status=status.HTTP_204_NO_CONTENT)


def _represent(calendar: SleepCalendar, cluster: Cluster) -> dict[str, Any]:
    return {
        **format_hours(calendar.hours),
        "is_active": read.is_calendar_active(calendar, cluster),
        "confirmed_by": calendar.confirmed_by or None,
    }
