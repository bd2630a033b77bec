"""The REST view of an organization's sign-in policy."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from tenants import selectors
from tenants.api.base import StrictSerializer, actor_in, read_body
from tenants.api.idempotency import idempotent
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView
from tenants.auth.second_factor import shown_factors
from tenants.services.access_review import set_sign_in_policy


class SignInPolicyBody(StrictSerializer):
    """What members must show."""

    requires_second_factor = serializers.BooleanField(help_text="To turn it on, your own session must have shown one.")


class SignInPolicyShape(ResponseSchema):
    """What members must show. Credentials, and sessions from the organization's own provider, are exempt."""

    requires_second_factor = serializers.BooleanField(
        help_text="If true, browser sessions and command-line logins need a second factor."
    )


class SignInPolicyView(StrictView):
    """The current organization's sign-in policy."""

    @extend_schema(operation_id="get_sign_in_policy", responses=SignInPolicyShape)
    def get(self, request: Request) -> Response:
        """Get whether members need a second factor."""
        return Response(SignInPolicyShape(selectors.organization(actor_in(request))).data)

    @extend_schema(operation_id="set_sign_in_policy", request=SignInPolicyBody, responses=SignInPolicyShape)
    @idempotent()
    def put(self, request: Request) -> Response:
        """Require a second factor of all members, or stop requiring it."""
        body, has_shown = read_body(SignInPolicyBody, request), shown_factors(request._request).exists()
        organization = set_sign_in_policy(actor=actor_in(request), has_shown_factor=has_shown, **body)
        return Response(SignInPolicyShape(organization).data)
