"""Organizations and their members."""

from __future__ import annotations

from uuid import UUID, uuid4

from allauth.account.models import EmailAddress
from django.db import transaction
from django.dispatch import Signal

from common.errors import Conflict, NotFound, NotPermitted
from tenants import audit
from tenants.actor import Actor, PrincipalKind
from tenants.errors import BeingClosed, InvalidMember, LastOwner, OrganizationSuspended
from tenants.models import Membership, Organization, User
from tenants.naming import clean_name
from tenants.roles import Permission, Role, grantable_with, permissions_of
from tenants.scoping import acting_in
from tenants.selectors import own_membership
from tenants.services.accounts import end_browser_sessions
from tenants.services.delegation import require_rights_of
from tenants.services.departures import record_departure
from tenants.services.former_members import bar_member
from tenants.services.grants import end_lapsed_grants
from tenants.services.ownership_limit import CountFree, within_ownership_limit

# For higher layers. It is sent with the `actor` and the `organization`, in its scope, once it has its owner.
organization_created = Signal()
# Sent with the `organization_id` before its owner hands it over. A receiver refuses that by raising.
transfer_requested = Signal()


@transaction.atomic
def create_organization(*, actor: Actor, name: str, count_free: CountFree) -> Organization:
    """Create an organization owned by the actor.

    Raises:
        EntitlementExceeded: the actor has too many on the free plan.
        InvalidName: empty, too long, or containing invisible characters.
        NotPermitted: the actor is not a user.
    """
    if actor.kind is not PrincipalKind.PERSON:
        raise NotPermitted("Only a user can create an organization. Sign in to the console.")
    organization = Organization(id=uuid4(), name=clean_name(name))
    with within_ownership_limit(actor, UUID(actor.principal_id), count_free), acting_in(organization.pk):
        organization.save(force_insert=True)
        Membership.objects.create(organization=organization, user_id=actor.principal_id, role=Role.OWNER.value)
        audit.record(
            actor, action="organization.created", target=organization, changes={"name": (None, organization.name)}
        )
        organization_created.send(Organization, organization=organization, actor=actor)
    return organization


@transaction.atomic
def rename_organization(*, actor: Actor, name: str) -> Organization:
    """Rename the actor's organization. Raises `InvalidName`, `NotPermitted`."""
    actor.require(Permission.ORGANIZATION_UPDATE)
    organization = lock_organization(actor.organization)
    before, organization.name = organization.name, clean_name(name)
    if organization.name != before:
        organization.save(update_fields=["name"])
        audit.record(
            actor, action="organization.renamed", target=organization, changes={"name": (before, organization.name)}
        )
    return organization


@transaction.atomic
def change_role(*, actor: Actor, membership_id: UUID, role: str) -> Membership:
    """Change a member's role.

    Raises:
        InvalidMember: no such role, or one that the actor may not grant.
        Conflict: a group sets the member's role.
        LastOwner: the owner's role changes only through a transfer.
        NotFound, NotPermitted.
    """
    actor.require(Permission.MEMBERS_WRITE)
    new_role = grantable_role(actor, role)
    membership = lock_member(actor, membership_id)
    _refuse_owner(membership)
    require_rights_of(actor, membership.role)
    if membership.own_role and new_role != membership.role:
        raise Conflict("A group sets this member’s role. Change the group’s role, or take the member out of it.")
    _set_role(actor, membership, new_role)
    end_lapsed_grants(actor.organization)
    return membership


@transaction.atomic
def remove_member(*, actor: Actor, membership_id: UUID) -> None:
    """Remove a member, effective from their next request. Members can remove themselves.

    Raises:
        LastOwner: the owner must transfer ownership first.
        NotFound, NotPermitted.
    """
    membership = lock_member(actor, membership_id)
    if str(membership.user_id) != actor.principal_id or actor.login_scopes is not None:
        actor.for_revoking().require(Permission.MEMBERS_WRITE)
        require_rights_of(actor, membership.role)
    _refuse_owner(membership)
    # `starting_limits` looks for this.
    limited = {"limited_account": (membership.user_id, None)} if membership.effective_limits else {}
    audit.record(
        actor,
        action="member.removed",
        target=membership,
        changes={"email": (membership.user.email, None), "role": (membership.role, None), **limited},
    )
    bar_member(membership)
    record_departure(membership)
    if membership.is_account_unconfirmed and str(membership.user_id) != actor.principal_id:
        # The account opens to its earlier holder again, who would see the member's sessions.
        end_browser_sessions(user=membership.user)
    membership.delete()
    end_lapsed_grants(actor.organization)


def leave_organization(*, actor: Actor) -> None:
    """Remove the actor's own membership. Raises `LastOwner`."""
    membership = own_membership(actor)
    remove_member(actor=actor, membership_id=membership.pk)


@transaction.atomic
def transfer_ownership(*, actor: Actor, membership_id: UUID, count_free: CountFree) -> None:
    """Make another member the owner; the old owner becomes an admin.

    Raises:
        EntitlementExceeded: the member has too many organizations on the free plan.
        InvalidMember: the member is already the owner, or their account is unconfirmed.
        NotFound, NotPermitted.
    """
    actor.require(Permission.ORGANIZATION_TRANSFER)
    lock_organization(actor.organization)
    new_owner = lock_member(actor, membership_id)
    owner = Membership.objects.for_organization(actor.organization).get(role=Role.OWNER.value)
    if str(owner.user_id) != actor.principal_id:
        raise NotPermitted("Only the owner can transfer ownership, and you are no longer the owner.")
    if new_owner.pk == owner.pk:
        raise InvalidMember("This member is already the owner.", field="member_id")
    _refuse_unconfirmed(new_owner.user, actor.organization, "Confirm or replace the account first.", field="member_id")
    transfer_requested.send(Organization, organization_id=actor.organization)
    # Demote first: the database never allows two owners, but allows none until the transaction commits.
    _set_role(actor, owner, Role.ADMIN)
    with within_ownership_limit(actor, new_owner.user_id, count_free):
        _set_role(actor, new_owner, Role.OWNER)
    Organization.objects.filter(pk=actor.organization, first_owner_id=None).update(first_owner_id=owner.user_id)


@transaction.atomic
def replace_owner(*, actor: Actor, organization_id: UUID, email: str) -> None:
    """Replace a deactivated owner, who becomes an admin. For operators.

    The plan's member limit does not apply, because there may be no member left who can free a seat.

    Raises:
        Conflict: the owner is active.
        InvalidMember: no active account has confirmed this address, or that account is unconfirmed.
    """
    organization = lock_organization(organization_id)
    members = Membership.objects.for_organization(organization_id).select_for_update(of=("self",))
    owner = members.filter(role=Role.OWNER.value).first()
    if owner is None and organization.closes_at:
        raise Conflict("This organization is closed.")
    if owner is not None and owner.user.is_active:
        raise Conflict(
            f"The owner, {owner.user.email}, can transfer ownership in the console. If they have left, deactivate "
            "their account first."
        )
    address = EmailAddress.objects.filter(
        email__iexact=email, verified=True, user__is_active=True, user__closes_at=None
    ).first()
    if address is None:
        raise InvalidMember(f"No active account has confirmed {email}. Ask the user to sign up first.", field="email")
    _refuse_unconfirmed(address.user, organization_id, "Choose another user, who can then review it.", field="email")
    if owner is not None:
        _set_role(actor, owner, Role.ADMIN)
    members.update_or_create(
        organization=organization, user=address.user, defaults={"role": Role.OWNER.value, "own_role": ""}
    )
    change = (owner.user.email if owner else None, address.user.email)
    audit.record(actor, action="operator.organization.handed_over", target=organization, changes={"owner": change})


def lock_organization(organization_id: UUID) -> Organization:
    """Lock the organization's row until the transaction ends. Take this lock before counting its resources.

    The lock does not block rows that only reference the organization. A transaction that has locked a member or
    invitation writes an audit event next, and would deadlock with a lock holder waiting for that member or invitation.
    """
    return Organization.objects.select_for_update(no_key=True).get(pk=organization_id)


def lock_unless_suspended(organization_id: UUID) -> None:
    """Lock the organization before adding an engine to it. The request may have begun before its suspension."""
    organization = lock_organization(organization_id)
    if organization.closes_at:
        raise BeingClosed.of("organization")
    if reason := organization.suspension_reason:
        raise OrganizationSuspended.because(reason)


def grantable_role(actor: Actor, role: str) -> Role:
    """Return the named role if the actor may grant it. Raises `InvalidMember`."""
    allowed = sorted(grantable_with(actor.permissions))
    if role in set(Role) - {Role.OWNER, *allowed}:
        missing = ", ".join(sorted(permissions_of(Role(role)) - actor.permissions))
        raise InvalidMember(f"“{role}” is not a role that you can grant, because you lack: {missing}.", field="role")
    if role not in allowed:
        raise InvalidMember(
            f"“{role}” is not a role that you can grant. Choose one of: {', '.join(allowed)}.", field="role"
        )
    return Role(role)


def lock_member(actor: Actor, membership_id: UUID) -> Membership:
    """Lock a member's row until the transaction ends. Raises `NotFound`."""
    members = Membership.objects.for_organization(actor.organization)
    membership = members.select_for_update(of=("self",)).select_related("user").filter(pk=membership_id).first()
    if membership is None:
        raise NotFound("There is no such member in this organization.")
    return membership


def _refuse_owner(membership: Membership) -> None:
    if membership.role == Role.OWNER:
        raise LastOwner(
            "An organization always has one owner. Transfer ownership to another member first, then try again."
        )


def _refuse_unconfirmed(new_owner: User, organization_id: UUID, advice: str, *, field: str) -> None:
    # An owner's account cannot be replaced, so the decision on it comes first.
    if organization_id in new_owner.unconfirmed_organization_ids:
        raise InvalidMember(
            f"Somebody else may have had the account of {new_owner.email} before. {advice}", field=field
        )


def _set_role(actor: Actor, membership: Membership, role: Role) -> None:
    before, membership.role = membership.role, role.value
    if before != role.value:
        membership.own_role = ""
        membership.save(update_fields=["role", "own_role"])
        audit.record(
            actor, action="member.role_changed", target=membership, changes={"role": (before, membership.role)}
        )
