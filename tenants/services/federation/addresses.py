"""Lets a membership follow its address in the directory.

A directory only asserts an address. So nobody keeps a password or a session from one address to the next: that would
open other organizations' invitations for the new one. And a directory leaves alone an account that opens anything else.
The callers have locked the organization.
"""

from __future__ import annotations

from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Q

from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.models import AddressLoss, Login, MailKind, Membership, ScimUser, User
from tenants.recovery import confirmed_addresses, stand_in_address
from tenants.roles import Role
from tenants.services import accounts
from tenants.services.address_reuse import (
    create_stand_in,
    free_address,
    is_shared_account,
    record_release,
    take_address,
)
from tenants.services.former_addresses import (
    addresses_of,
    former_addresses,
    record_arrival,
    record_loss,
    record_recovery,
)
from tenants.services.mails import queue_mail
from tenants.verified_domains import domain_of, verified_domains


def is_rename_pending(member: Membership) -> bool:
    """Return whether the member's account still has a former address, or lacks the present one."""
    own = former_addresses(member.organization_id).filter(membership_id=member.pk, reason=AddressLoss.RENAMED)
    return bool(member.awaited_address) or own.filter(address__in=addresses_of(member)).exists()


def follow_rename(actor: Actor, member: Membership, *, former: str, address: str) -> str:
    """Give a member a new address in a verified domain. Return what prevents that, or "".

    The former address opens nothing afterwards, even if the rename has to wait, unless the caller rolls back.
    """
    returning_id = record_recovery(member, address)
    former = _find_former(member, former, address)
    is_news = bool(former) and record_loss(member, former, AddressLoss.RENAMED)
    before = member.user.email
    obstacle = ""
    try:
        with transaction.atomic():
            outcome = _apply(actor, member, former, address, returning_id)
    except Conflict as error:
        outcome, obstacle = "pending", error.message
    member.refresh_from_db()
    record_arrival(member, address)
    if member.user.email != before:
        audit.record(actor, action="member.address_changed", target=member, changes={"email": (before, address)})
    if outcome and (is_news or member.user.email != before):
        queue_mail(kind=MailKind.ADDRESS_CHANGED, address=address, user=member.user, subject_id=outcome)
    return obstacle


def _find_former(member: Membership, named: str, address: str) -> str:
    """Return the address that the member loses. The directory speaks only for its verified domains."""
    held = addresses_of(member)
    lost = former_addresses(member.organization_id).filter(membership_id=member.pk, reason=AddressLoss.RENAMED)
    candidates = [named, *lost.values_list("address", flat=True)]
    if address not in held:
        candidates += [member.awaited_address, member.user.email.lower(), *sorted(held)]
    domains = verified_domains(member.organization_id)
    return next((it for it in candidates if it in held - {address} and domain_of(it) in domains), "")


def _apply(actor: Actor, member: Membership, former: str, address: str, returning_id: UUID | None) -> str:
    """Change the account or move the membership. Return which mail the member needs, if any."""
    organization_id = member.organization_id
    user = User.objects.select_for_update(no_key=True).get(pk=member.user_id)
    held = confirmed_addresses(user)
    is_shared = is_shared_account(user, organization_id)
    was_used = bool(user.last_login) or user.has_usable_password()
    if address in held:
        Membership.objects.filter(pk=member.pk).update(awaited_address="")
        if user.email.lower() == former:
            if is_shared:
                # The primary address also gets the other organizations' mails, so only its user may change it.
                _await_address(member, address)
                return "pending"
            accounts.make_primary(user=user, address=address)
        if former in held and not is_shared:
            take_address(actor, organization_id, user, former)
        return ""
    # A directory must neither choose the owner nor lift an operator's ban.
    if member.role == Role.OWNER or not user.is_active or user.closes_at:
        _await_address(member, address)
        return "pending"
    if (allowed := settings.SIGN_IN.sign_up_domains) and domain_of(address) not in allowed:
        raise Conflict(f"This installation accepts only addresses at {', '.join(allowed)}.")
    is_free = free_address(actor, organization_id, address, returning_id=returning_id)
    if not is_free and user.email == stand_in_address(address, user.pk):
        return ""
    is_only_for_this = not is_shared and set(held) <= {former, stand_in_address(member.awaited_address, user.pk)}
    is_unknown = not accounts.find_owner(address=address) and not User.objects.filter(email__iexact=address).exists()
    for other in held:
        record_loss(member, other, AddressLoss.MOVED)
    if is_only_for_this and is_unknown:
        record_release(actor, organization_id, user, user.email)
        accounts.reset_account(user=user, address=address)
    else:
        _move(member, claim_account(organization_id, address) if is_free else create_stand_in(address))
        if former in held and not is_shared:
            take_address(actor, organization_id, user, former)
    Membership.objects.filter(pk=member.pk).update(awaited_address="" if is_free else address)
    if not was_used:
        # Nobody has used the account, so the address may have been a mistake, and still be its holder's.
        former_addresses(organization_id).filter(account_id=user.pk).update(reason=AddressLoss.MOVED)
        return ""
    return "shared" if is_shared else "changed"


def _await_address(member: Membership, address: str) -> None:
    """Let tasks use the address before it is the account's primary one, unless it names another member."""
    others = Membership.objects.for_organization(member.organization_id).exclude(pk=member.pk)
    if not others.filter(Q(user=accounts.find_owner(address=address)) | Q(awaited_address=address)).exists():
        Membership.objects.filter(pk=member.pk).update(awaited_address=address)


def claim_account(organization_id: UUID, address: str) -> User:
    """Return the account that a member gets with an address that `free_address` has freed. Raises `Conflict`."""
    user = accounts.find_owner(address=address)
    if user is None:
        if User.objects.filter(email__iexact=address, is_staff=True).exists():
            raise Conflict(f"An account has not confirmed {address}. Its user must sign in once. Then try again.")
        user = accounts.claim_address(address=address)
    if Membership.objects.for_organization(organization_id).filter(user=user).exists():
        raise Conflict(f"{address} belongs to another member. Remove or rename that member first.")
    if user.email.lower() != address:
        raise Conflict(f"{address} is a secondary address of another account. Have it made primary, or removed.")
    if user.closes_at or not user.is_active:
        raise Conflict(f"The account of {address} is deactivated or being closed.")
    return user


def _move(member: Membership, user: User) -> None:
    entries = ScimUser.objects.for_organization(member.organization_id)
    entries.filter(user=user).update(user=None)
    entries.filter(user=member.user_id).update(user=user)
    Login.objects.filter(membership=member).delete()
    Membership.objects.filter(pk=member.pk).update(user=user)
