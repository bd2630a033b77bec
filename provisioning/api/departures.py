"""REST views for what former members have left."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning.workflows.departures import MAX_COUNTED, list_leftovers, settle_departure
from tenants.api.base import StrictSerializer, actor_in, page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import PageQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView, accepts
from tenants.paging import slice_newest_first
from tenants.services.departures import departures_of, get_departure

_TAGS = ["members"]
_UNSETTLED = (
    "This cluster is not settled. Check that it runs and is not being restored or upgraded, that you may manage its "
    "tasks and settings, and that the successor may work on tasks. Candidate users need release 1.9.0. Then try again."
)


class DepartureShape(ResponseSchema):
    """A former member whose tasks and credentials no admin has settled yet."""

    id = serializers.UUIDField(help_text="The id that the member had.")
    email = serializers.CharField(help_text="The address that the member had.")
    created_at = serializers.DateTimeField(help_text="When the member left the organization.")
    reopened_at = serializers.DateTimeField(allow_null=True, help_text="When a restore last undid its settlement.")


class LeftoverShape(ResponseSchema):
    """Something that a former member has left."""

    kind = serializers.CharField(
        help_text="`api_credential`, `cluster_credential`, `webhook`, `scim_token`, or in a cluster `tasks`, "
        "`cluster_export`, `cluster_webhook`, `cluster_source` or `cluster_sender_key`. `cluster_settings` stands "
        "for the last four if the cluster has failed."
    )
    id = serializers.UUIDField(help_text="For what is in a cluster, the cluster's.")
    setting_id = serializers.CharField(help_text="The id of a cluster's export, webhook, source or sender key.")
    name = serializers.CharField(help_text="Empty if you may not read it.")
    last_used_at = serializers.DateTimeField(
        allow_null=True, help_text="When the credential or token was last used. Null if that is not known."
    )
    task_count = serializers.IntegerField(allow_null=True, help_text=f"Counted up to {MAX_COUNTED}.")
    problem = serializers.CharField(help_text="Why it could not be read or settled, or empty.")


class DepartureDetailShape(DepartureShape):
    """A former member, and what they have left."""

    leftovers = LeftoverShape(many=True, help_text="The tasks, credentials and integrations that the member has left.")


class SettlementBody(StrictSerializer):
    """What becomes of a former member's leftovers."""

    successor_id = serializers.UUIDField(
        required=False, allow_null=True, help_text="The member who gets the tasks. Without one, they are released."
    )
    keeps_credentials = serializers.BooleanField(
        help_text="True hands everything else to the successor too. False revokes or deletes it."
    )


class SettlementShape(ResponseSchema):
    """What could not be settled. If there is nothing, the departure is no longer listed."""

    leftovers = LeftoverShape(many=True, help_text="What remains to be settled. Each entry's `problem` says why.")


class DeparturesView(StrictView):
    """The organization's unsettled departures."""

    @extend_schema(operation_id="list_departures", responses=page_serializer("Departure", DepartureShape), tags=_TAGS)
    @accepts(PageQuery)
    def get(self, request: Request) -> Response:
        """List the former members who are not settled yet, newest first."""
        page = slice_newest_first(departures_of(actor_in(request)), self.page)
        return page_response(page, DepartureShape().to_representation)


class DepartureView(StrictView):
    """One departure."""

    @extend_schema(operation_id="get_departure", responses=DepartureDetailShape, tags=_TAGS)
    def get(self, request: Request, departure_id: UUID) -> Response:
        """Get what a former member has left."""
        row = get_departure(actor_in(request), departure_id)
        leftovers = LeftoverShape(list_leftovers(actor_in(request), row), many=True).data
        return Response({**DepartureShape(row).data, "leftovers": leftovers})


class SettlementView(StrictView):
    """The end of a departure."""

    @extend_schema(operation_id="settle_departure", request=SettlementBody, responses=SettlementShape, tags=_TAGS)
    @idempotent()
    def post(self, request: Request, departure_id: UUID) -> Response:
        """Hand over or revoke what a former member has left. Send a new request while something remains."""
        get_departure(actor_in(request), departure_id)
        left = settle_departure(
            actor=actor_in(request), departure_id=departure_id, **read_body(SettlementBody, request)
        )
        # The response is stored for its idempotency key, and a cluster's own message may quote workflow state.
        left = [replace(it, problem=_UNSETTLED) if it.is_in_cluster else it for it in left]
        return Response({"leftovers": LeftoverShape(left, many=True).data})
