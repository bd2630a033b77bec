"""REST views for groups of members."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from tenants import selectors
from tenants.api.base import StrictSerializer, actor_in, page_response, page_serializer, read_body
from tenants.api.fields import documented
from tenants.api.idempotency import idempotent
from tenants.api.limits import AccessLimits
from tenants.api.queries import NameQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.serializers import EmptyBody
from tenants.api.strict import StrictView, accepts
from tenants.naming import MAX_GROUP_NAME_LENGTH
from tenants.services import groups
from tenants.services.limits import limit_group

_GroupName = documented(serializers.CharField, type="string", minLength=1, maxLength=MAX_GROUP_NAME_LENGTH)
_ROLE_HELP = "The role of its members, except the owner. Of several groups' roles, the highest counts."


class GroupBody(StrictSerializer):
    """A new group."""

    name = _GroupName(allow_blank=True, help_text="Tasks name it as a candidate group, in any case.")
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")
    role = serializers.CharField(required=False, allow_null=True, help_text=_ROLE_HELP)


class GroupChangeBody(GroupBody):
    """A group's new name, limits or role. Omitted fields are unchanged."""

    name = _GroupName(allow_blank=True, required=False, help_text="Tasks name it as a candidate group, in any case.")


class GroupShape(ResponseSchema):
    """A group of members. Tasks name it as a candidate group, in any case."""

    id = serializers.UUIDField(help_text="Identifies the group in routes and mappings. It stays after a rename.")
    name = serializers.CharField(help_text="Tasks name it as a candidate group, in any case.")
    member_count = serializers.IntegerField(help_text="`GET /members?group=ID` lists them.")
    created_at = serializers.DateTimeField(help_text="When the group was added.")
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")
    role = serializers.CharField(allow_null=True, help_text=_ROLE_HELP)


class GroupsView(StrictView):
    """The organization's groups."""

    @extend_schema(operation_id="list_groups", responses=page_serializer("Group", GroupShape))
    @accepts(NameQuery)
    def get(self, request: Request) -> Response:
        """List groups, newest first."""
        return page_response(selectors.groups_of(actor_in(request), self.page), GroupShape().to_representation)

    @extend_schema(operation_id="create_group", request=GroupBody, responses={201: GroupShape})
    @idempotent()
    def post(self, request: Request) -> Response:
        """Create a group."""
        group = groups.create_group(actor=actor_in(request), **read_body(GroupBody, request))
        return Response(GroupShape(group).data, status=status.HTTP_201_CREATED)


class GroupView(StrictView):
    """One group."""

    volatile = ("member_count",)

    @extend_schema(operation_id="get_group", responses=GroupShape)
    def get(self, request: Request, group_id: UUID) -> Response:
        """Get a group."""
        return Response(GroupShape(selectors.group(actor_in(request), group_id)).data)

    @extend_schema(operation_id="rename_group", request=GroupChangeBody, responses=GroupShape)
    @idempotent()
    def patch(self, request: Request, group_id: UUID) -> Response:
        """Change the group's limits, role or name. Its members see the tasks that have the new name."""
        if not (body := read_body(GroupChangeBody, request)):
            raise serializers.ValidationError({"name": ["Send a name, limits or a role."]})
        if "name" in body:
            group = groups.rename_group(actor=actor_in(request), group_id=group_id, name=body["name"])
        if "limits" in body:
            group = limit_group(actor=actor_in(request), group_id=group_id, limits=body["limits"])
        if "role" in body:
            group = groups.set_group_role(actor=actor_in(request), group_id=group_id, role=body["role"])
        return Response(GroupShape(group).data)

    @extend_schema(operation_id="delete_group", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, group_id: UUID) -> Response:
        """Delete the group. Its members keep the tasks that are assigned to them."""
        groups.delete_group(actor=actor_in(request), group_id=group_id)
        return Response(status=status.HTTP_204_NO_CONTENT)


class GroupMemberView(StrictView):
    """A member's place in a group."""

    @extend_schema(operation_id="add_group_member", request=EmptyBody, responses={204: None})
    @idempotent()
    def put(self, request: Request, group_id: UUID, member_id: UUID) -> Response:
        """Add the member to the group."""
        read_body(EmptyBody, request)
        groups.add_to_group(actor=actor_in(request), group_id=group_id, membership_id=member_id)
        return Response(status=status.HTTP_204_NO_CONTENT)

    @extend_schema(operation_id="remove_group_member", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, group_id: UUID, member_id: UUID) -> Response:
        """Remove the member from the group."""
        groups.remove_from_group(actor=actor_in(request), group_id=group_id, membership_id=member_id)
        return Response(status=status.HTTP_204_NO_CONTENT)
