"""A directory's view of groups. It sees and changes only the places of its own users, also of inactive ones."""

from __future__ import annotations

from collections.abc import Collection
from uuid import UUID

from django.db.models import QuerySet

from common.errors import Conflict, InvalidRequest
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.models import MemberGroup, Membership
from tenants.roles import Permission
from tenants.services import groups
from tenants.services.federation.scim_users import users_of

MAX_EXTERNAL_ID_LENGTH = 255


def groups_of(actor: Actor) -> QuerySet[MemberGroup]:
    """Return all groups, so that a directory can take over those that admins have created."""
    actor.require(Permission.MEMBERS_READ)
    return MemberGroup.objects.for_organization(actor.organization)


def group_ids_of(actor: Actor, user_ids: Collection[UUID]) -> set[UUID]:
    """Return the ids of the groups that any of these users of the directory is in. Two queries."""
    users = users_of(actor).filter(pk__in=user_ids)
    joined = groups_of(actor).filter(places__membership__user__in=users.values("user")).values_list("pk", flat=True)
    return set(joined).union(*users.filter(is_member=False).values_list("group_ids", flat=True))


def users_in(
    actor: Actor, group_ids: Collection[UUID], *, among: Collection[UUID] | None = None
) -> dict[UUID, set[UUID]]:
    """Return the ids of the directory's users in each of these groups, or only those `among` some. Two queries."""
    users = users_of(actor) if among is None else users_of(actor).filter(pk__in=among)
    found: dict[UUID, set[UUID]] = {it: set() for it in group_ids}
    place = "user__memberships__places__group"
    for group_id, user_id in users.filter(**{f"{place}__in": group_ids}).values_list(place, "pk"):
        found[group_id].add(user_id)
    for row in users.filter(is_member=False, group_ids__overlap=list(group_ids)).only("group_ids"):
        for group_id in found.keys() & row.group_ids:
            found[group_id].add(row.pk)
    return found


def save_group(
    *, actor: Actor, group: MemberGroup | None, name: str, external_id: str, user_ids: set[UUID]
) -> MemberGroup:
    """Create or change a group of a locked organization. Raises `Conflict`, `InvalidRequest`, `NotPermitted`."""
    if len(external_id) > MAX_EXTERNAL_ID_LENGTH:
        raise InvalidRequest(f"An externalId can have {MAX_EXTERNAL_ID_LENGTH} characters.")
    if group is None:
        group = groups.create_group(actor=actor, name=name)
    elif name != group.name:
        group = groups.rename_group(actor=actor, group_id=group.pk, name=name)
    group.external_id = external_id
    group.modified_at = database_now()
    group.save(update_fields=["external_id", "modified_at"])
    changed = user_ids ^ users_in(actor, [group.pk])[group.pk]
    # An unknown id is skipped: that of a deleted user must not block the removal of another from the group.
    rows = users_of(actor).filter(pk__in=changed)
    members = Membership.objects.for_organization(actor.organization).filter(user__in=rows.values("user"))
    member_ids = dict(members.values_list("user", "pk"))
    for row in rows:
        if row.is_member:
            change = groups.add_to_group if row.pk in user_ids else groups.remove_from_group
            change(actor=actor, group_id=group.pk, membership_id=member_ids[row.user_id])
            continue
        kept = MemberGroup.objects.filter(pk__in=row.group_ids).exclude(pk=group.pk)
        row.group_ids = list(kept.values_list("pk", flat=True))
        if is_added := row.pk in user_ids:
            actor.require(Permission.MEMBERS_WRITE)
            row.group_ids.append(group.pk)
        if len(row.group_ids) > groups.MAX_GROUPS_OF_MEMBER:
            raise Conflict(f"A user can be in {groups.MAX_GROUPS_OF_MEMBER} groups.")
        row.save(update_fields=["group_ids"])
        pair = (None, group.name) if is_added else (group.name, None)
        audit.record(actor, action="scim_user.changed", target=row, changes={"group": pair})
    group.refresh_from_db(fields=["modified_at"])
    return group
