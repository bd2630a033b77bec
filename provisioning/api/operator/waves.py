"""The operator API's routes of fleet upgrades."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any
from uuid import UUID

from django.urls import path
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning.api.operator.queries import WaveMemberQuery
from provisioning.api.operator.views import OperatorApiView, ReasonBody, read_routes
from provisioning.api.queries import DryRunQuery
from provisioning.policy.waves import FleetState, MemberStatus
from provisioning.selectors.operator_lists import FLEET_UPGRADES, WAVE_MEMBERS
from provisioning.services.maintenance.waves.controls import CONTROLS, control_upgrade
from provisioning.services.maintenance.waves.planning import NUMBERS, URGENT_HELP, FleetResult, start_upgrade
from tenants.api.base import read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import PageQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import accepts


def _number(name: str) -> serializers.IntegerField:
    low, high, text = NUMBERS[name]
    return serializers.IntegerField(min_value=low, max_value=high, required=False, help_text=text)


class FleetUpgradeBody(ReasonBody):
    """The release, and how fast it reaches the fleet."""

    release = serializers.CharField(help_text="The engine release to which the clusters are upgraded.")
    from_release = serializers.CharField(required=False, help_text="Only the clusters on this release.")
    is_urgent = serializers.BooleanField(required=False, help_text=URGENT_HELP)
    notice_days = _number("notice_days")
    observe_minutes = _number("observe_minutes")
    max_parallel = _number("max_parallel")


class WaveShape(serializers.Serializer[Any]):
    """One wave. Number 0 is the rehearsal."""

    number = serializers.IntegerField(help_text="The wave's place in the order. 0 is the rehearsal.")
    title = serializers.CharField(help_text="Which clusters the wave has, for people.")
    counts = serializers.DictField(child=serializers.IntegerField(), help_text="Its members, by status.")


class FleetUpgradeSchema(ResponseSchema):
    """A release on its way to the fleet. A rollback takes clusters away from its release."""

    id = serializers.UUIDField(help_text="Identifies it in routes, and as `upgrade_id` in its members.")
    release = serializers.CharField(
        source="release_id", help_text="The engine release that clusters get, or that a rollback takes them away from."
    )
    from_release = serializers.CharField(
        allow_blank=True, help_text="Only clusters on this release take part. Empty: all that have a path."
    )
    is_rollback = serializers.BooleanField(help_text="If true, it takes clusters away from `release`.")
    reason = serializers.CharField(help_text="Why it was started.")
    is_urgent = serializers.BooleanField(help_text="If true, it waits for no notice period or maintenance window.")
    notice_days = serializers.IntegerField(help_text="The days from the teams’ first mail to the first upgrade.")
    observe_minutes = serializers.IntegerField(
        allow_null=True, help_text="How long each cluster must run well. Null if that depends on the wave."
    )
    max_parallel = serializers.IntegerField(help_text="How many upgrades run at a time in each region.")
    state = serializers.CharField(help_text=f"One of: {', '.join(FleetState)}.")
    wave = serializers.IntegerField(help_text="The `number` of the wave that it has reached.")
    waves = WaveShape(many=True, help_text="All waves in their order, with their members' counts.")
    stop_reason = serializers.CharField(allow_blank=True, help_text="Why it has stopped, for people. Otherwise empty.")
    waits_for = serializers.CharField(
        allow_blank=True, help_text="What keeps the wave from ending, other than time. Usually empty."
    )
    created_at = serializers.DateTimeField(help_text="When the fleet upgrade was started.")


class FleetResultSchema(ResponseSchema):
    """The fleet upgrade after the request. A dry run saves none of it."""

    upgrade = FleetUpgradeSchema(help_text="The fleet upgrade with the request applied.")
    notes = serializers.ListField(child=serializers.CharField(), help_text="What else it does, and what it leaves out.")


class WaveMemberSchema(ResponseSchema):
    """A cluster's place in a fleet upgrade."""

    id = serializers.UUIDField(help_text="Identifies this entry. A cluster whose backup is rehearsed has two.")
    upgrade_id = serializers.UUIDField(help_text="The fleet upgrade to which the entry belongs.")
    cluster_id = serializers.UUIDField(help_text="The cluster that is upgraded or rehearsed.")
    wave = serializers.IntegerField(help_text="The `number` of the cluster's wave. 0 is the rehearsal.")
    from_release = serializers.CharField(source="source", help_text="The engine release that the cluster leaves.")
    to_release = serializers.CharField(source="target", help_text="The engine release that the cluster gets.")
    status = serializers.CharField(help_text=f"One of: {', '.join(MemberStatus)}.")
    detail = serializers.CharField(allow_blank=True, help_text="Why it has this status, for people. It may be empty.")
    operation_id = serializers.UUIDField(
        allow_null=True, help_text="The operation of its upgrade or rehearsal. Null until that has started."
    )

    @staticmethod
    def read_operation_id(row: Any) -> Any:
        return row.maintenance.operation_id if row.maintenance else row.rehearsal_id


def _view(key: str, description: str, body: type[ReasonBody], service: Callable[..., FleetResult]) -> Any:
    class FleetView(OperatorApiView):
        @extend_schema(
            operation_id=f"fleet_upgrade_{key}",
            description=f"{description} Needs the role fleet.",
            request=body,
            responses={200: FleetResultSchema, 202: FleetResultSchema},
        )
        @accepts(DryRunQuery)
        @idempotent()
        def post(self, request: Request, object_id: UUID | None = None) -> Response:
            is_dry_run, target = self.query["dry_run"], {"upgrade_id": object_id} if object_id else {}
            result = service(actor=self.actor, is_dry_run=is_dry_run, **target, **read_body(body, request))
            return Response(
                FleetResultSchema.build(result), status.HTTP_200_OK if is_dry_run else status.HTTP_202_ACCEPTED
            )

    return FleetView.as_view()


urlpatterns = [
    *read_routes("fleet-upgrade", FLEET_UPGRADES, FleetUpgradeSchema, PageQuery),
    *read_routes("wave-member", WAVE_MEMBERS, WaveMemberSchema, WaveMemberQuery),
    path("fleet-upgrades/start", _view("start", "Start a fleet upgrade.", FleetUpgradeBody, start_upgrade)),
    *(
        path(
            f"fleet-upgrades/<uuid:object_id>/{it.name}",
            _view(it.key, it.description, ReasonBody, partial(control_upgrade, it)),
        )
        for it in CONTROLS
    ),
]
