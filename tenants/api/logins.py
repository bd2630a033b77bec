"""REST views for members' logins."""

from __future__ import annotations

from uuid import UUID

from django.urls import path
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from tenants.api.base import actor_in, page_response, page_serializer
from tenants.api.idempotency import idempotent
from tenants.api.queries import PageQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView, accepts
from tenants.services import logins


class LoginShape(ResponseSchema):
    """A device that a member has confirmed. It begins at `POST /oauth/device_authorization`."""

    id = serializers.UUIDField(help_text="Identifies the login in the route that ends it.")
    member_id = serializers.UUIDField(source="membership_id", help_text="The member who has confirmed the device.")
    email = serializers.CharField(source="membership.user.email", help_text="That member's address.")
    scopes = serializers.ListField(child=serializers.CharField(), help_text="As far as the member's role has them.")
    source_address = serializers.CharField(help_text="From where the device last asked for tokens.")
    created_at = serializers.DateTimeField(help_text="When the member confirmed the device.")
    refreshed_at = serializers.DateTimeField(help_text="When the device last got tokens.")
    expires_at = serializers.DateTimeField(help_text="When the login ends, unless a refresh extends it before then.")


class LoginsView(StrictView):
    """The logins in the organization."""

    @extend_schema(operation_id="list_logins", responses=page_serializer("Login", LoginShape))
    @accepts(PageQuery)
    def get(self, request: Request) -> Response:
        """List your logins, or everybody's with `members:write`, newest first."""
        return page_response(logins.list_logins(actor_in(request), self.page), lambda it: dict(LoginShape(it).data))


class LoginView(StrictView):
    """One login."""

    volatile = ("source_address", "refreshed_at", "expires_at")

    @extend_schema(operation_id="get_login", responses=LoginShape)
    def get(self, request: Request, login_id: UUID) -> Response:
        """Get a login."""
        return Response(LoginShape(logins.get_login(actor_in(request), login_id)).data)

    @extend_schema(operation_id="revoke_login", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, login_id: UUID) -> Response:
        """Revoke the login. Its tokens stop working at once."""
        logins.revoke_login(actor=actor_in(request), login_id=login_id)
        return Response(status=status.HTTP_204_NO_CONTENT)


urlpatterns = [path("logins", LoginsView.as_view()), path("logins/<uuid:login_id>", LoginView.as_view())]
