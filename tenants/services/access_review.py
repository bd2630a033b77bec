"""The organization's requirement of a second factor, and its members' names."""

from __future__ import annotations

from uuid import UUID

from django.conf import settings
from django.db import transaction

from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.models import Membership, Organization
from tenants.naming import MAX_MEMBER_NAME_LENGTH, clean_name
from tenants.roles import Permission
from tenants.services.organizations import lock_member, lock_organization


@transaction.atomic
def set_sign_in_policy(*, actor: Actor, requires_second_factor: bool, has_shown_factor: bool) -> Organization:
    """Require a second factor from every member's next request on, or stop. Raises `Conflict`, `NotPermitted`."""
    actor.require(Permission.SIGN_IN_WRITE)
    organization = lock_organization(actor.organization)
    if organization.requires_second_factor == requires_second_factor:
        return organization
    if requires_second_factor and not settings.SIGN_IN.has_mfa:
        raise Conflict("This installation offers no second factors. Ask an operator.")
    if requires_second_factor and not has_shown_factor:
        raise Conflict("This would lock you out. First set up or confirm your own second factor in this session.")
    organization.requires_second_factor = requires_second_factor
    organization.save(update_fields=["requires_second_factor"])
    changes = {"requires_second_factor": (not requires_second_factor, requires_second_factor)}
    audit.record(actor, action="organization.sign_in_policy_changed", target=organization, changes=changes)
    return organization


@transaction.atomic
def rename_member(*, actor: Actor, membership_id: UUID, name: str) -> Membership:
    """Set or clear a member's name. Members can set their own. Raises `InvalidName`, `NotFound`, `NotPermitted`."""
    member = lock_member(actor, membership_id)
    # A login may have been approved only for reading.
    if str(member.user_id) != actor.principal_id or actor.is_confined:
        actor.require(Permission.MEMBERS_WRITE)
    name = name.strip() and clean_name(name, max_length=MAX_MEMBER_NAME_LENGTH)
    if name != member.display_name:
        member.display_name = name
        member.save(update_fields=["display_name"])
        # Without the name, which the account's closure could not find in the trail.
        audit.record(actor, action="member.renamed", target=member)
    return member
