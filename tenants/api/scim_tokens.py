"""REST views for the tokens of an organization's directory."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from tenants.api.base import StrictSerializer, actor_in, page_response, page_serializer, read_body
from tenants.api.fields import NameField, one_of
from tenants.api.idempotency import idempotent
from tenants.api.limits import AccessLimits
from tenants.api.queries import NameQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView, accepts
from tenants.paging import slice_newest_first
from tenants.roles import Role
from tenants.services.federation import scim_tokens
from tenants.services.federation.warnings import warn_of_tokens


class ScimTokenBody(StrictSerializer):
    """A new token for `/scim/v2`."""

    name = NameField(help_text="Which directory uses the token, for people.")
    role = one_of(it for it in Role if it is not Role.OWNER)(
        required=False, help_text="The role of the members whom it adds. At first `viewer`."
    )
    limits = AccessLimits(
        help_text="The limits of the members whom it adds. Two empty lists admit only what a member's groups add. "
        "Null gives all clusters to a member who is in no limited group. A new token has the limits of the "
        "organization's newest token by default, or else those of the last revoked one. The first token has none."
    )


class ScimTokenChangeBody(ScimTokenBody):
    """A token's changes. Existing members keep their roles and limits."""

    name = NameField(required=False, help_text="Which directory uses the token, for people.")


class ScimTokenShape(ResponseSchema):
    """A token for `/scim/v2`, which is valid until it is revoked."""

    id = serializers.UUIDField(help_text="Identifies the token in the routes that change or revoke it.")
    name = serializers.CharField(help_text="Which directory uses the token, for people.")
    role = serializers.CharField(help_text="The role of the members whom it adds.")
    limits = AccessLimits(help_text="The limits of the members whom it adds. Null sets none.")
    created_at = serializers.DateTimeField(help_text="When the token was issued.")
    last_used_at = serializers.DateTimeField(
        allow_null=True, help_text="When the directory last sent it, to the minute. Null if it never has."
    )
    warnings = serializers.SerializerMethodField(
        help_text="Says if new members may get more clusters than you intend, if `externalId` is only a name, "
        "or if members have unconfirmed accounts."
    )

    def get_warnings(self, token: Any) -> list[str]:
        """Return the token's warnings. A list passes those of all its tokens, to save queries."""
        known = self.context["warnings"] if "warnings" in self.context else warn_of_tokens([token])
        return list(known.get(token.pk, []))


class NewScimTokenShape(ScimTokenShape):
    """A token with its secret, which is shown only once."""

    token = serializers.CharField(
        allow_null=True, help_text="The bearer token for the directory. Store it now. Null in a repeated response."
    )


class ScimTokensView(StrictView):
    """The organization's SCIM tokens."""

    @extend_schema(operation_id="list_scim_tokens", responses=page_serializer("ScimToken", ScimTokenShape))
    @accepts(NameQuery)
    def get(self, request: Request) -> Response:
        """List SCIM tokens, newest first."""
        rows = slice_newest_first(scim_tokens.tokens_of(actor_in(request)), self.page)
        context = {"warnings": warn_of_tokens(rows.items)}
        return page_response(rows, lambda row: dict(ScimTokenShape(row, context=context).data))

    @extend_schema(operation_id="create_scim_token", request=ScimTokenBody, responses={201: NewScimTokenShape})
    @idempotent(secret_fields=("token",))
    def post(self, request: Request) -> Response:
        """Create a SCIM token. To rotate one, create another and then revoke the first."""
        row, secret = scim_tokens.create_token(actor=actor_in(request), **read_body(ScimTokenBody, request))
        return Response({**ScimTokenShape(row).data, "token": secret}, status=status.HTTP_201_CREATED)


class ScimTokenView(StrictView):
    """One SCIM token."""

    volatile = ("last_used_at", "warnings")

    @extend_schema(operation_id="get_scim_token", responses=ScimTokenShape)
    def get(self, request: Request, scim_token_id: UUID) -> Response:
        """Get the SCIM token, without its secret."""
        return Response(ScimTokenShape(scim_tokens.get_token(actor_in(request), scim_token_id)).data)

    @extend_schema(operation_id="update_scim_token", request=ScimTokenChangeBody, responses=ScimTokenShape)
    @idempotent()
    def patch(self, request: Request, scim_token_id: UUID) -> Response:
        """Rename the SCIM token, or change the role or the limits of future members."""
        body = read_body(ScimTokenChangeBody, request)
        row = scim_tokens.update_token(actor=actor_in(request), token_id=scim_token_id, **body)
        return Response(ScimTokenShape(row).data)

    @extend_schema(operation_id="revoke_scim_token", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, scim_token_id: UUID) -> Response:
        """Revoke the SCIM token at once. Members and groups stay."""
        scim_tokens.revoke_token(actor=actor_in(request), token_id=scim_token_id)
        return Response(status=status.HTTP_204_NO_CONTENT)
