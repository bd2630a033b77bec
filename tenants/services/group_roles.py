"""Gives members the role of their groups. The owner's role never depends on a group."""

from __future__ import annotations

from collections.abc import Collection
from uuid import UUID

from tenants import audit
from tenants.actor import Actor
from tenants.models import GroupMember, Membership
from tenants.roles import Role
from tenants.services.delegation import require_rights_of


def apply_group_roles(
    actor: Actor, organization_id: UUID, member_ids: Collection[UUID], *, is_checked: bool = True
) -> None:
    """Give each member the highest role of their groups, or else their own. The organization is locked.

    Raises:
        NotPermitted: the actor lacks the rights of a new role. A sign-in is not checked, because the owner
            has mapped its groups.
    """
    places = GroupMember.objects.filter(membership__in=member_ids, group__role__isnull=False)
    offered = set(places.values_list("membership", "group__role"))
    members = Membership.objects.for_organization(organization_id).filter(pk__in=member_ids).exclude(role=Role.OWNER)
    for member in members.select_for_update():
        own = member.own_role or member.role
        highest = next((role.value for role in Role if (member.pk, role) in offered), "")
        role = highest or own
        if highest or member.own_role:
            members.filter(pk=member.pk).update(role=role, own_role=own if highest else "")
        if role != member.role:
            if is_checked:
                require_rights_of(actor, role)
            audit.record(actor, action="member.role_changed", target=member, changes={"role": (member.role, role)})
