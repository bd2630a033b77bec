"""Groups of members. Each change locks the organization, so that counts and names are checked one at a time."""

from __future__ import annotations

from collections.abc import Collection
from uuid import UUID

from django.db import transaction
from django.db.models import Value
from django.db.models.functions import Lower, Now

from common.errors import Conflict
from tenants import audit, selectors
from tenants.actor import Actor
from tenants.errors import NameTaken
from tenants.limits import Limits
from tenants.models import GroupMember, MemberGroup
from tenants.naming import MAX_GROUP_NAME_LENGTH, clean_name, fold_name
from tenants.roles import Permission
from tenants.services.delegation import require_rights_of, require_rights_over
from tenants.services.grants import end_lapsed_grants
from tenants.services.group_roles import apply_group_roles
from tenants.services.limits import refuse_lockout, save_limits
from tenants.services.organizations import grantable_role, lock_member, lock_organization

MAX_GROUPS = 1000
# Each of them is in the member's token for a cluster.
MAX_GROUPS_OF_MEMBER = 100


@transaction.atomic
def create_group(*, actor: Actor, name: str, limits: Limits | None = None, role: str | None = None) -> MemberGroup:
    """Create an empty group. Raises `Conflict`, `InvalidName`, `NotPermitted`."""
    _begin(actor)
    if MemberGroup.objects.for_organization(actor.organization).count() >= MAX_GROUPS:
        raise Conflict(f"An organization can have {MAX_GROUPS:,} groups. Delete one first.")
    group = MemberGroup(organization_id=actor.organization, role=_clean_role(actor, role))
    _set_name(group, name)
    group.save(force_insert=True)
    changes = {"name": (None, group.name), **save_limits(group, limits)}
    if role:
        changes["role"] = (None, role)
    audit.record(actor, action="group.created", target=group, changes=changes)
    return selectors.group(actor, group.pk)


@transaction.atomic
def rename_group(*, actor: Actor, group_id: UUID, name: str) -> MemberGroup:
    """Rename a group. Raises `InvalidName`, `NameTaken`, `NotFound`, `NotPermitted`."""
    _begin(actor)
    group = selectors.group(actor, group_id)
    require_rights_over(actor, group)
    before = group.name
    _set_name(group, name)
    if group.name != before:
        group.save(update_fields=["name"])
        mark_modified([group.pk])
        audit.record(actor, action="group.renamed", target=group, changes={"name": (before, group.name)})
    return group


@transaction.atomic
def set_group_role(*, actor: Actor, group_id: UUID, role: str | None) -> MemberGroup:
    """Give a group's members a role, or with None their own again. Raises `InvalidMember`, `NotPermitted`."""
    _begin(actor)
    group = selectors.group(actor, group_id)
    require_rights_over(actor, group)
    if role != group.role:
        changes = {"group": (None, group.name), "role": (group.role, role)}
        group.role = _clean_role(actor, role)
        group.save(update_fields=["role"])
        audit.record(actor, action="group.role_changed", target=group, changes=changes)
        _update_access(actor, list(group.places.values_list("membership", flat=True)))
    return group


@transaction.atomic
def delete_group(*, actor: Actor, group_id: UUID) -> None:
    """Delete a group. Its members stay in the organization. Raises `NotFound`, `NotPermitted`."""
    _begin(actor.for_revoking())
    group = selectors.group(actor, group_id)
    require_rights_over(actor, group)
    audit.record(actor, action="group.deleted", target=group, changes={"name": (group.name, None)})
    member_ids = list(group.places.values_list("membership", flat=True))
    group.delete()
    _update_access(actor, member_ids)


@transaction.atomic
def add_to_group(*, actor: Actor, group_id: UUID, membership_id: UUID) -> None:
    """Put a member into a group, if they are not in it. Raises `Conflict`, `NotFound`, `NotPermitted`."""
    _begin(actor)
    group, member = selectors.group(actor, group_id), lock_member(actor, membership_id)
    require_rights_of(actor, member.role)
    joined = set(member.places.values_list("group", flat=True))
    if group.pk in joined:
        return
    if len(joined) >= MAX_GROUPS_OF_MEMBER:
        raise Conflict(f"A member can be in {MAX_GROUPS_OF_MEMBER} groups. Remove this member from another one first.")
    GroupMember.objects.create(organization_id=actor.organization, group=group, membership=member)
    if group.limits is not None:
        refuse_lockout(actor)
    changes = {"group": (None, group.name), "email": (None, member.user.email)}
    audit.record(actor, action="group.member_added", target=group, changes=changes)
    _follow_change(actor, group, member.pk)


@transaction.atomic
def remove_from_group(*, actor: Actor, group_id: UUID, membership_id: UUID) -> None:
    """Take a member out of a group, if they are in it. Raises `NotFound`, `NotPermitted`."""
    _begin(actor.for_revoking())
    group, member = selectors.group(actor, group_id), lock_member(actor, membership_id)
    require_rights_of(actor, member.role)
    if member.places.filter(group=group).delete()[0]:
        changes = {"group": (group.name, None), "email": (member.user.email, None)}
        audit.record(actor, action="group.member_removed", target=group, changes=changes)
        _follow_change(actor, group, member.pk)


def mark_modified(group_ids: Collection[UUID]) -> None:
    """Record for SCIM that these groups have another name or other members."""
    MemberGroup.objects.filter(pk__in=group_ids).update(modified_at=Now())


def _follow_change(actor: Actor, group: MemberGroup, member_id: UUID) -> None:
    mark_modified([group.pk])
    if group.role or group.limits is not None:
        _update_access(actor, [member_id])


def _update_access(actor: Actor, member_ids: Collection[UUID]) -> None:
    apply_group_roles(actor, actor.organization, member_ids)
    end_lapsed_grants(actor.organization)


def _clean_role(actor: Actor, role: str | None) -> str | None:
    return None if role is None else grantable_role(actor, role).value


def _begin(actor: Actor) -> None:
    actor.require(Permission.MEMBERS_WRITE)
    lock_organization(actor.organization)


def _set_name(group: MemberGroup, name: str) -> None:
    group.name = clean_name(name, max_length=MAX_GROUP_NAME_LENGTH)
    others = MemberGroup.objects.for_organization(group.organization_id).exclude(pk=group.pk)
    # The database's lower case depends on its locale, and may differ from an engine's.
    for other, lowered, own in others.values_list("name", Lower("name"), Lower(Value(group.name))):
        if lowered == own or fold_name(other) == fold_name(group.name):
            raise NameTaken(f"The group “{other}” already has this name. Choose another.", field="name")
