"""Turns a directory's users into memberships. The caller has locked the organization."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

from allauth.account.models import EmailAddress
from django.contrib.auth.hashers import make_password
from django.db.models import Exists, OuterRef, Q, QuerySet

from common.errors import Conflict, InvalidRequest, NotPermitted
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.errors import InvalidMember, NameTaken
from tenants.limits import Limits, StoredLimits, summarize
from tenants.models import AddressLoss, AuditEvent, Invitation, MemberGroup, Membership, ScimUser, User
from tenants.naming import MAX_MEMBER_NAME_LENGTH, clean_line
from tenants.recovery import LEAVING, confirmed_addresses
from tenants.roles import Permission, Role, permissions_of
from tenants.services.accounts import find_owner
from tenants.services.address_reuse import (
    create_stand_in,
    find_stand_in,
    free_address,
)
from tenants.services.federation.addresses import follow_rename, is_rename_pending
from tenants.services.federation.external_ids import (
    find_earlier_account,
    has_left_with_account,
    is_next_holder,
    lasting_id_in,
    names_in,
)
from tenants.services.federation.links import follow_names, restore_link
from tenants.services.former_addresses import addresses_of, former_addresses, record_arrival
from tenants.services.former_members import bar_address, find_former_member
from tenants.services.grants import end_lapsed_grants
from tenants.services.groups import add_to_group, mark_modified
from tenants.services.invitations import (
    MemberLimit,
    clean_address,
    find_returning_account,
    pending_invitations,
    require_seat,
    revoke_invitation,
)
from tenants.services.limits import starting_limits
from tenants.services.lost_addresses import allow_resets, block_resets
from tenants.services.organizations import remove_member
from tenants.verified_domains import domain_of, is_verified_address, verified_domains

MAX_USERS = 10_000
_HOW_TO_SWAP = "If two users swap theirs, give one of them a third one in between."
MAX_ATTRIBUTE_CHARACTERS = 4000


@dataclass(frozen=True, slots=True)
class Directory:
    """Who sends the changes, and the rules for new members. `sign_up_refusal` says why an address gets no account."""

    actor: Actor
    role: Role
    limits: StoredLimits | None
    member_limit: MemberLimit
    sign_up_refusal: Callable[[str], str]
    # The address that this request takes from each account. Unlike a row, it survives a rollback.
    renamed_from: dict[UUID, str] = field(default_factory=dict)


def users_of(actor: Actor) -> QuerySet[Any]:
    """Return the directory's users with `.is_member`."""
    actor.require(Permission.MEMBERS_READ)
    is_member = Exists(_members(actor).filter(user=OuterRef("user")))
    return ScimUser.objects.for_organization(actor.organization).annotate(is_member=is_member)


def save_user(*, directory: Directory, row: ScimUser | None, attributes: dict[str, Any]) -> ScimUser:
    """Store a new or changed user from its SCIM attributes, and begin or end the membership.

    Raises:
        Conflict: the name or the account is another user's, or this would deactivate the owner.
        EntitlementExceeded, InvalidRequest, NotPermitted.
    """
    actor, is_new = directory.actor, row is None
    row = row or ScimUser(organization_id=actor.organization)
    is_active = attributes.get("active", is_new or row.is_active)
    (actor if is_active else actor.for_revoking()).require(Permission.MEMBERS_WRITE)
    if is_next_holder(row, attributes) or (is_active and has_left_with_account(row)):
        _vacate(actor, row)
    was_active, old_address, is_changed = row.is_active, row.address, attributes != row.attributes
    row.is_active, old_names = is_active, _sign_in_names(row)
    address = _address_in(row, attributes)
    # An address outside the verified domains is never stored, but it replaces the former one all the same.
    is_renamed = address != old_address and any("@" in it for it in names_in(attributes))
    if row.user_id and is_renamed:
        directory.renamed_from[row.user_id] = old_address
    if row.user_id and is_changed and address not in ("", _address_in(row, row.attributes)):
        allow_resets(account_id=row.user_id, address=address)
    _store(row, attributes, address)
    member = _members(actor).filter(user=row.user_id).first()
    if not (member and address and row.is_active):
        block_former_addresses(directory=directory)
    if is_changed:
        pairs = {"email": (old_address or None, row.address or None), "active": (was_active, row.is_active)}
        changes = {name: pair for name, pair in pairs.items() if pair[0] != pair[1]}
        audit.record(actor, action="scim_user.created" if is_new else "scim_user.changed", target=row, changes=changes)
    if not row.is_active:
        _leave(actor, row, old_address)
        return row
    if member:
        follow_names(member, before=old_names, after=_sign_in_names(row))
    if member and (row.address != old_address or is_rename_pending(member)):
        obstacle = follow_rename(actor, member, former=old_address, address=row.address)
        if row.address != old_address:
            if obstacle:
                raise NameTaken(obstacle)
            allow_resets(account_id=member.user_id, address=row.address)
        row.refresh_from_db()
    # A mere change of attributes does not bring back somebody whom an admin has removed.
    elif row.address and not (was_active and old_address) and not member:
        _join(directory, row)
    if old_address and row.address != old_address and (not member or member.role == Role.OWNER):
        # A first sign-in with the new address would create a member without this person's role and limits.
        bar_address(actor.organization, row.address)
    _copy_name(actor, row)
    return row


def block_former_addresses(*, directory: Directory) -> None:
    """Block the former address of a rename that no membership follows, because the mailbox may be reused anyway."""
    for account_id, address in directory.renamed_from.items():
        if is_verified_address(directory.actor.organization, address):
            block_resets(account_id=account_id, address=address)


def delete_user(*, actor: Actor, row: ScimUser) -> None:
    """End the membership, and forget the user. Raises `LastOwner`."""
    _leave(actor, row, row.address)
    audit.record(actor, action="scim_user.deleted", target=row, changes={"email": (row.address or None, None)})
    row.refresh_from_db()
    mark_modified(row.group_ids)
    _forget(row)
    row.delete()


def _vacate(actor: Actor, row: ScimUser) -> None:
    """Take a leaver's account, role and groups from an entry, which another person is about to get."""
    if row.is_active:
        _leave(actor, row, row.address)
        row.refresh_from_db()
    mark_modified(row.group_ids)
    _forget(row)
    row.user, row.former_access, row.group_ids, row.is_active = None, None, [], False


def _forget(row: ScimUser) -> None:
    """Let the address go to a new person. Only the same lasting `externalId` shows that this one is back."""
    if row.user_id:
        left = former_addresses(row.organization_id).filter(account_id=row.user_id, reason=AddressLoss.LEFT)
        left.update(reason=AddressLoss.DELETED, external_id=lasting_id_in(row.attributes))


def _members(actor: Actor) -> QuerySet[Membership]:
    return Membership.objects.for_organization(actor.organization)


def _store(row: ScimUser, attributes: dict[str, Any], address: str) -> None:
    if len(json.dumps(attributes, ensure_ascii=False)) > MAX_ATTRIBUTE_CHARACTERS:
        raise InvalidRequest(f"A user’s attributes can have {MAX_ATTRIBUTE_CHARACTERS:,} characters. Send fewer.")
    others = ScimUser.objects.for_organization(row.organization_id).exclude(pk=row.pk)
    if row._state.adding and others.count() >= MAX_USERS:
        raise NotPermitted(f"A directory can have {MAX_USERS:,} users. Delete inactive ones first.")
    row.user_name = clean_line(attributes.get("userName", ""), field="userName", max_length=254)
    # Directories rename users as they deactivate them, and that must never fail for the address.
    if not address and "@" in row.user_name and (row.is_active or row._state.adding):
        raise _outside_domains(row.user_name)
    if others.filter(user_name__iexact=row.user_name).exists():
        raise NameTaken(f"Another user has the userName {row.user_name}. {_HOW_TO_SWAP}")
    if address and row.is_active and others.filter(address=address, is_active=True).exists():
        raise NameTaken(f"Another user has the address {address}. {_HOW_TO_SWAP}")
    if attributes != row.attributes:
        row.modified_at = database_now()
    row.address, row.attributes = address or row.address, attributes
    row.save()


def _sign_in_names(row: ScimUser) -> list[str]:
    """Return the names that a provider may send as this user's subject. A secondary address is not one of them."""
    return [row.user_name, names_in(row.attributes)[0]]


def _address_in(row: ScimUser, attributes: dict[str, Any]) -> str:
    """Return the first address in a verified domain, or ""."""
    domains = verified_domains(row.organization_id)
    for candidate in names_in(attributes):
        with suppress(InvalidMember):
            if domain_of(address := clean_address(candidate)) in domains and len(address) <= 254:
                return address
    return ""


def _outside_domains(address: str) -> InvalidMember:
    return InvalidMember(f"{address} is not an address in a domain that the organization’s owner has verified.")


def _copy_name(actor: Actor, row: ScimUser) -> None:
    parts = row.attributes.get("name", {})
    name = row.attributes.get("displayName") or parts.get("formatted")
    name = name or f"{parts.get('givenName', '')} {parts.get('familyName', '')}"
    # A name that cannot be shown must not keep a person out.
    with suppress(InvalidRequest):
        name = clean_line(name[:MAX_MEMBER_NAME_LENGTH], field="name", max_length=MAX_MEMBER_NAME_LENGTH)
        _members(actor).filter(user=row.user_id).update(display_name=name)


def _leave(actor: Actor, row: ScimUser, old_address: str) -> None:
    """Close every way in: the memberships under these addresses, open invitations, and the first sign-in."""
    addresses = {row.address, old_address} - {""}
    accounts = EmailAddress.objects.filter(email__in=addresses, verified=True).values("user")
    # An address may have passed to another of the directory's users.
    others = users_of(actor).filter(is_active=True, user__isnull=False).exclude(pk=row.pk).values("user")
    is_theirs = Q(user=row.user_id) | Q(user__in=accounts) & ~Q(role=Role.OWNER)
    # An account may still have an address that its member has lost to this user.
    renamed = former_addresses(actor.organization).filter(address__in=addresses, reason=AddressLoss.RENAMED)
    is_theirs &= Q(user=row.user_id) | ~Q(pk__in=renamed.values("membership_id"))
    for member in _members(actor).filter(is_theirs).exclude(user__in=others):
        remove_member(actor=actor, membership_id=member.pk)
    invitations = Invitation.objects.for_organization(actor.organization).filter(accepted_at=None, revoked_at=None)
    own = EmailAddress.objects.filter(user=row.user_id, verified=True).values("email")
    for invitation in invitations.filter(Q(email__in=addresses) | Q(email__in=own)):
        revoke_invitation(actor=actor, invitation_id=invitation.pk)
    for address in addresses:
        bar_address(actor.organization, address)


def _join(directory: Directory, row: ScimUser) -> None:
    actor = directory.actor
    if not is_verified_address(actor.organization, row.address):
        raise _outside_domains(row.address)
    end_lapsed_grants(actor.organization)
    user = _account_for(directory, row)
    earlier = users_of(actor).filter(user=user).exclude(pk=row.pk)
    if earlier.filter(is_active=True).exists():
        raise NameTaken(f"The account of {row.address} belongs to another user. Deactivate that one first.")
    earlier.update(user=None)
    access = row.former_access or _first_access(directory, user, row.address)
    member = _members(actor).filter(user=user).first()
    if is_new := member is None:
        require_seat(row.organization, directory.member_limit, pending=pending_invitations(actor.organization).count())
    member = member or Membership.objects.create(
        organization_id=actor.organization,
        user=user,
        role=access["role"],
        limits=access["limits"],
        awaited_address="" if row.address in confirmed_addresses(user) else row.address,
    )
    if is_new and user.pk == row.user_id:
        restore_link(member)
    _record_return(row, member)
    groups = MemberGroup.objects.for_organization(actor.organization).filter(pk__in=row.group_ids)
    for group in groups:
        add_to_group(actor=actor, group_id=group.pk, membership_id=member.pk)
    if is_new:
        # The database computes this column again, and leaves no cluster to a member whose limited groups are gone.
        _members(actor).filter(pk=member.pk).update(group_limits=access["group_limits"])
        changes = {"email": (None, user.email), "role": (None, member.role)}
        if limits := Limits.from_json(member.limits):
            changes["limits"] = (None, summarize(limits))
        audit.record(actor, action="member.provisioned", target=member, changes=changes)
    row.user, row.former_access, row.group_ids = user, None, []
    row.save()


def _first_access(directory: Directory, user: User, address: str) -> dict[str, Any]:
    """Return what a new user gets: what their invitation offers, and otherwise no more than they once had."""
    organization_id, role = directory.actor.organization, directory.role
    if invitation := pending_invitations(organization_id).filter(email__iexact=address).first():
        revoke_invitation(actor=directory.actor, invitation_id=invitation.pk)
        return {"role": invitation.role, "limits": invitation.limits, "group_limits": None}
    removals = AuditEvent.objects.for_organization(organization_id).filter(action="member.removed")
    former, limits = role, starting_limits(organization_id, user.pk, directory.limits)
    # A directory creates a user again who has closed their account, and the audit trail no longer names them.
    if known := find_former_member(organization_id, address):
        former, limits = Role(known.role), Limits().to_json() if known.was_limited else limits
    elif removal := removals.filter(changes__email__0=address).order_by("at").last():
        former = Role(removal.changes["role"][0])
    role = role if permissions_of(role) <= permissions_of(former) else former
    return {"role": role.value, "limits": limits, "group_limits": None}


def _account_for(directory: Directory, row: ScimUser) -> User:
    """Return the account that has confirmed the address, or a new one without a password."""
    address = row.address
    returning_id = _find_returning_account(row)
    if own := find_stand_in(address, returning_id):
        return own
    if waiting := _members(directory.actor).filter(awaited_address=address).first():
        return waiting.user
    is_free = _free_address_for(directory.actor, row, returning_id)
    if is_free and (user := find_owner(address=address)):
        is_known = user.pk == row.user_id or _members(directory.actor).filter(user=user).exists()
        if not is_known and user.email.lower() != address:
            raise Conflict(
                f"{address} is a secondary address of an account. Invite it, or have it made the primary one."
            )
        if user.closes_at:
            raise Conflict(f"The account of {address} is being closed. Try again afterwards.")
        if user.pk == returning_id and row.user_id is None:
            allow_resets(account_id=user.pk, address=address)
        return user
    if refusal := directory.sign_up_refusal(address):
        raise NotPermitted(f"{address} has no account. {refusal}")
    if not is_free:
        return create_stand_in(address)
    defaults = {"email": address, "password": make_password(None)}
    user, is_new = User.objects.get_or_create(email__iexact=address, defaults=defaults)
    if not is_new:
        # Anybody may have registered it, and would know its password.
        raise Conflict(f"An account has not confirmed {address}. Its user must sign in once. Then try again.")
    EmailAddress.objects.create(user=user, email=address, verified=True, primary=True)
    return user


def _find_returning_account(row: ScimUser) -> UUID | None:
    """Return the account that this person had before, if more than the address shows that."""
    return row.user_id or find_earlier_account(row) or find_returning_account(row.organization_id, row.address)


def _free_address_for(actor: Actor, row: ScimUser, returning_id: UUID | None) -> bool:
    """Call `free_address`, unless the address's last holder is this same person."""
    holder = find_owner(address=row.address)
    if holder is None or holder.pk == row.user_id:
        return True
    for other in users_of(actor).filter(user=holder):
        if not other.is_member:
            _forget(other)
        elif is_rename_pending(member := _members(actor).get(user=holder)):
            follow_rename(actor, member, former=row.address, address=other.address)
    return free_address(actor, actor.organization, row.address, returning_id=returning_id)


def _record_return(row: ScimUser, member: Membership) -> None:
    """Call `record_arrival` for a user whom the directory may have renamed while they were inactive."""
    rows = former_addresses(row.organization_id)
    left = rows.filter(account_id__in=[row.user_id] if row.user_id else [], reason__in=LEAVING).exclude(
        address__in=addresses_of(member)
    )
    lost = [it.pk for it in left if is_verified_address(row.organization_id, it.address)]
    record_arrival(member, row.address, former_account_id=row.user_id)
    rows.filter(pk__in=lost).update(reason=AddressLoss.RENAMED)
