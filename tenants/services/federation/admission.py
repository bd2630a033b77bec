"""From the claims of an organization's identity provider to a membership of that organization."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from django.db import transaction
from django.db.models import Q

from common.errors import ControlPlaneError
from tenants import audit, tokens
from tenants.actor import SYSTEM, Actor
from tenants.errors import InvalidName, SignInRefused
from tenants.federation.claims import Claims, address_in, claims_refusal, name_in, omission_refusal, values_of
from tenants.limits import summarize
from tenants.models import GroupMember, IdentityProvider, MailKind, MemberGroup, Membership, ScimUser, User
from tenants.naming import MAX_MEMBER_NAME_LENGTH, clean_name
from tenants.recovery import is_lost
from tenants.roles import Role
from tenants.scoping import scope
from tenants.services import accounts, invitations
from tenants.services.address_reuse import (
    create_stand_in,
    find_stand_in,
    free_address,
)
from tenants.services.federation import links
from tenants.services.federation.addresses import follow_rename, is_rename_pending
from tenants.services.federation.identity_providers import find_provider
from tenants.services.federation.links import Identity
from tenants.services.former_addresses import addresses_of, record_arrival
from tenants.services.former_members import is_barred
from tenants.services.grants import end_lapsed_grants
from tenants.services.group_roles import apply_group_roles
from tenants.services.groups import MAX_GROUPS_OF_MEMBER, mark_modified
from tenants.services.invitations import MemberLimit
from tenants.services.limits import starting_limits
from tenants.services.lost_addresses import allow_resets, block_resets
from tenants.services.mails import queue_mail
from tenants.services.organizations import lock_organization
from tenants.verified_domains import is_verified_address

ActorFor = Callable[[User], Actor]


def admit(
    *, provider: IdentityProvider, claims: Claims, sign_up_refusal: str, actor_for: ActorFor, member_limit: MemberLimit
) -> Membership:
    """Return the membership that checked claims open, with its groups up to date. A first sign-in may create it.

    Raises:
        Conflict, EntitlementExceeded, NotPermitted: with a message for the visitor.
    """
    try:
        return _admit(provider, claims, sign_up_refusal, actor_for, member_limit)
    except ControlPlaneError:
        _record_refusal(provider, claims)
        raise


@transaction.atomic
def _record_refusal(provider: IdentityProvider, claims: Claims) -> None:
    """Block the former address of a member who was refused under a new one, because the mailbox may be reused."""
    scope(organization_id=provider.organization_id)
    members = Membership.objects.for_organization(provider.organization_id)
    if member := links.find_linked(members, links.read_identity(provider, claims)):
        former = member.provider_address or member.user.email.lower()
        if address_in(claims) not in ("", former) and is_verified_address(provider.organization_id, former):
            block_resets(account_id=member.user_id, address=former)


@transaction.atomic
def _admit(
    provider: IdentityProvider, claims: Claims, sign_up_refusal: str, actor_for: ActorFor, member_limit: MemberLimit
) -> Membership:
    scope(organization_id=provider.organization_id)
    lock_organization(provider.organization_id)
    identity, current = links.read_identity(provider, claims), find_provider(provider.organization_id)
    if current is None or links.digest_of(current, claims["sub"]) != identity.subject:
        raise SignInRefused("The organization has just changed its provider. Try again.")
    address = _accepted_address(current, claims)
    members = Membership.objects.for_organization(current.organization_id).select_for_update(of=("self",))
    member = links.find_linked(members, identity)
    if member and links.has_passed_on(current, member, identity, address):
        links.end_link(member)
        member = None
    listed = ScimUser.objects.for_organization(current.organization_id).filter(address=address, is_active=True)
    is_addressed = Q(user__in=listed.values("user")) | Q(awaited_address=address)
    known = member or members.filter(is_addressed).exclude(role=Role.OWNER).first()
    if known and not member:
        _require_holder(known.user, address)
    if known and _is_renamed(known, address):
        follow_rename(actor_for(known.user), known, former=known.provider_address, address=address)
    user = known.user if known else _account_of(current, address, identity, sign_up_refusal, actor_for)
    if not user.is_active or user.closes_at:
        raise SignInRefused("Your account is deactivated or being closed.")
    actor = actor_for(user)
    scope(user_id=user.pk)
    if member is None:
        if members.filter(user=user).first():
            _require_holder(user, address)
        else:
            _join(actor, current, user, address, identity, member_limit)
        member = members.get(user=user)
        _link(actor, current, member, identity, name_in(claims))
    else:
        # Only a lasting id that was linked before shows that the same person still has the address.
        if links.is_proven(member, identity):
            allow_resets(account_id=user.pk, address=address)
        else:
            _require_holder(user, address)
        links.save_link(member, identity)
    members.filter(pk=member.pk).update(provider_address=address)
    _update_groups(actor, current, member, claims)
    apply_group_roles(actor, member.organization_id, [member.pk], is_checked=False)
    end_lapsed_grants(member.organization_id)
    audit.record(actor, action="member.signed_in", target=member, changes={"provider": (None, current.name)})
    return member


def _require_holder(user: User, address: str) -> None:
    """Refuse a sign-in that shows only an address or a name, if the member may no longer have that address."""
    if is_lost(user, address):
        raise SignInRefused(
            f"{address} may have changed hands, so it does not open the membership that has it. "
            "Ask an admin to complete that member’s rename, or to remove the member and to invite you. "
            "If two members swap their addresses, one of them needs a third address in between."
        )


def _accepted_address(provider: IdentityProvider, claims: Claims) -> str:
    if not (address := address_in(claims)):
        raise SignInRefused("The provider sent no valid e-mail address. Ask its administrators to share it as “email”.")
    if not is_verified_address(provider.organization_id, address):
        raise SignInRefused(f"The organization has not verified the domain of {address}. Tell its owner.")
    if refusal := claims_refusal(claims, provider.required_claims):
        raise SignInRefused(refusal)
    return address


def _is_renamed(member: Membership, address: str) -> bool:
    """Return whether the provider's address is news. If it always differs from SCIM's, SCIM's stays."""
    if member.subject_digest and member.provider_address not in ("", address):
        return True
    entries = ScimUser.objects.for_organization(member.organization_id).filter(user=member.user_id, is_active=True)
    if entries.exclude(address=address).exists():
        return False
    if is_rename_pending(member):
        return True
    # Earlier releases did not record the provider's address.
    held = addresses_of(member)
    is_unknown = not member.provider_address and address not in held
    return is_unknown and any(is_verified_address(member.organization_id, it) for it in held)


def _account_of(
    provider: IdentityProvider, address: str, identity: Identity, sign_up_refusal: str, actor_for: ActorFor
) -> User:
    returning_id = invitations.find_returning_account(provider.organization_id, address, proofs=identity.proofs)
    if stand_in := find_stand_in(address, returning_id):
        return stand_in
    is_free = free_address(SYSTEM, provider.organization_id, address, returning_id=returning_id)
    user = accounts.find_owner(address=address) if is_free else None
    if user is None:
        if sign_up_refusal:
            raise SignInRefused(f"{address} has no account. {sign_up_refusal}")
        if not is_free:
            return create_stand_in(address)
        if User.objects.filter(email__iexact=address, is_staff=True).exists():
            raise SignInRefused(f"Confirm {address} by mail first.")
        user = accounts.claim_address(address=address)
        changes = {"email": (None, address)}
        accounts.record_account_change(actor=actor_for(user), user=user, action="account.created", changes=changes)
    if user.email.lower() != address:
        raise SignInRefused(
            f"{address} is a secondary address of an account. "
            "Sign in to that account, and make it primary or remove it."
        )
    return user


def _join(
    actor: Actor, provider: IdentityProvider, user: User, address: str, identity: Identity, member_limit: MemberLimit
) -> None:
    organization = provider.organization
    pending = invitations.pending_invitations(organization.pk)
    awaited = "" if address == user.email.lower() else address
    end_lapsed_grants(organization.pk)
    if invitation := pending.filter(email__iexact=address).first():
        token = tokens.token_of(invitation)
        invitations.accept_invitation(actor=actor, token=token, member_limit=member_limit, proofs=identity.proofs)
        return
    if not provider.default_role or is_barred(organization.pk, address, {identity.subject, *identity.proofs}):
        raise SignInRefused(f"{address} is not a member of this organization. Ask an admin for an invitation.")
    if organization.suspension_reason or organization.closes_at:
        raise SignInRefused("This organization is suspended or being closed, and takes no new members.")
    invitations.require_seat(organization, member_limit, pending=pending.count())
    member = Membership.objects.create(
        organization=organization,
        user=user,
        role=provider.default_role,
        limits=starting_limits(organization.pk, user.pk, provider.default_limits),
        awaited_address=awaited,
    )
    record_arrival(member, address)
    changes = {"email": (None, user.email), "role": (None, member.role)}
    if limits := member.effective_limits:
        changes["limits"] = (None, summarize(limits))
    audit.record(actor, action="member.joined", target=member, changes=changes)


def _link(actor: Actor, provider: IdentityProvider, member: Membership, identity: Identity, name: str) -> None:
    user = member.user
    if not links.may_link(provider, member, identity):
        raise SignInRefused(
            f"The member {user.email} is linked to another user at the provider, who may have had this address before. "
            "If that member has a new address, they must sign in once. Otherwise, ask an admin to remove them "
            "and to invite you."
        )
    links.save_link(member, identity)
    with suppress(InvalidName):
        member.display_name = member.display_name or clean_name(name, max_length=MAX_MEMBER_NAME_LENGTH)
    member.save(update_fields=["display_name"])
    accounts.record_account_change(actor=actor, user=user, action="account.provider_linked")
    if user.last_login:
        queue_mail(kind=MailKind.SECURITY_NOTICE, address=user.email, user=user, subject_id="provider_linked")


def _update_groups(actor: Actor, provider: IdentityProvider, member: Membership, claims: Claims) -> None:
    """Follow the claim for the mapped groups only. Providers leave the claim out for a user without groups."""
    if provider.group_mappings and (refusal := omission_refusal(claims, provider.groups_claim)):
        raise SignInRefused(refusal)
    values = values_of(claims, provider.groups_claim)
    mapped = {it["group_id"] for it in provider.group_mappings}
    joined = set(map(str, member.places.values_list("group", flat=True)))
    wanted = joined - mapped | {it["group_id"] for it in provider.group_mappings if it["value"] in values}
    if len(wanted) > MAX_GROUPS_OF_MEMBER:
        raise SignInRefused(f"A member can be in {MAX_GROUPS_OF_MEMBER} groups. Ask the owner to map fewer of yours.")
    for group in MemberGroup.objects.for_organization(member.organization_id).filter(pk__in=wanted ^ joined):
        mark_modified([group.pk])
        changes = {"group": [None, group.name], "email": [None, member.user.email]}
        if str(group.pk) in wanted:
            GroupMember.objects.create(organization_id=member.organization_id, group=group, membership=member)
            audit.record(actor, action="group.member_added", target=group, changes=changes)
        else:
            member.places.filter(group=group).delete()
            changes = {name: pair[::-1] for name, pair in changes.items()}
            audit.record(actor, action="group.member_removed", target=group, changes=changes)
