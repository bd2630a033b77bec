"""The REST view with which an organization grants and revokes support access."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from tenants.api.base import StrictSerializer, actor_in, read_body
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView
from tenants.roles import Permission
from tenants.services import support_access


class SupportAccessBody(StrictSerializer):
    """For how long operators may read the organization's workflows."""

    hours = serializers.IntegerField(
        min_value=1, max_value=support_access.MAX_HOURS, help_text="For how long operators may read, from now on."
    )
    with_variables = serializers.BooleanField(
        default=False, help_text="Whether operators may also read variables and other business data."
    )


class SupportAccessShape(ResponseSchema):
    """What operators may read of the organization's workflows."""

    expires_at = serializers.DateTimeField(allow_null=True, help_text="Null while they have no access.")
    with_variables = serializers.BooleanField(
        help_text="Whether operators may also read variables and other business data."
    )


class SupportAccessView(StrictView):
    """The current organization's support access."""

    @extend_schema(operation_id="get_support_access", responses=SupportAccessShape)
    def get(self, request: Request) -> Response:
        """Get until when operators may read the workflows."""
        actor = actor_in(request)
        actor.require(Permission.ORGANIZATION_READ)
        grant = support_access.find_grant(actor.organization)
        return Response(SupportAccessShape(grant or {"expires_at": None, "with_variables": False}).data)

    @extend_schema(operation_id="grant_support_access", request=SupportAccessBody, responses=SupportAccessShape)
    @idempotent()
    def put(self, request: Request) -> Response:
        """Let operators with the support role read the workflows for a time."""
        grant = support_access.grant_access(actor=actor_in(request), **read_body(SupportAccessBody, request))
        return Response(SupportAccessShape(grant).data)

    @extend_schema(operation_id="revoke_support_access", responses={204: None})
    @idempotent()
    def delete(self, request: Request) -> Response:
        """End support access at once."""
        support_access.revoke_access(actor=actor_in(request))
        return Response(status=status.HTTP_204_NO_CONTENT)
