"""REST views for the owner's decision on a member's unconfirmed account."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from tenants.api.base import actor_in, read_body
from tenants.api.idempotency import idempotent
from tenants.api.serializers import EmptyBody, MemberShape
from tenants.api.strict import StrictView
from tenants.services.federation.unconfirmed_accounts import confirm_account, replace_account


class ConfirmAccountView(StrictView):
    """Confirms a member's account."""

    @extend_schema(operation_id="confirm_member_account", request=EmptyBody, responses={200: MemberShape})
    @idempotent()
    def post(self, request: Request, member_id: UUID) -> Response:
        """Confirm that nobody but this member has had their unconfirmed account."""
        read_body(EmptyBody, request)
        return Response(MemberShape(confirm_account(actor=actor_in(request), membership_id=member_id)).data)


class ReplaceAccountView(StrictView):
    """Replaces a member's account."""

    @extend_schema(operation_id="replace_member_account", request=EmptyBody, responses={200: MemberShape})
    @idempotent()
    def post(self, request: Request, member_id: UUID) -> Response:
        """Give a member a new account instead of an unconfirmed one. They keep their access, under a new `id`."""
        read_body(EmptyBody, request)
        return Response(MemberShape(replace_account(actor=actor_in(request), membership_id=member_id)).data)
