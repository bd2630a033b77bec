"""Which addresses prove that an account is somebody's own.

Whoever shows only an address gets an existing account only while nothing suggests that the address has changed hands.
Every such way in asks here: a password reset, the first sign-in through a provider, an invitation and a directory.
"""

from __future__ import annotations

from uuid import UUID

from allauth.account.models import EmailAddress
from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from tenants.models import AddressLoss, FormerAddress, Invitation, Membership, ScimUser, User
from tenants.models.organizations import IS_ACCOUNT_UNCONFIRMED
from tenants.scoping import acting_as, acting_in
from tenants.verified_domains import is_verified_address

LEAVING = (AddressLoss.LEFT, AddressLoss.DELETED)
# The former addresses whose mailbox may be somebody else's.
IS_LOST = Q(reason=AddressLoss.RENAMED) | Q(reason__in=LEAVING, reused_at__isnull=False)


def confirmed_addresses(user: User) -> list[str]:
    """Return the account's confirmed addresses, the primary one first."""
    rows = EmailAddress.objects.filter(user=user, verified=True).order_by("-primary", "pk")
    return [address.lower() for address in rows.values_list("email", flat=True)]


def stand_in_address(address: str, account_id: UUID) -> str:
    """Return the subaddress that this account would have as a stand-in."""
    name, _, domain = address.rpartition("@")
    suffix = f"+{account_id.hex[:8]}@{domain}"
    return name[: 254 - len(suffix)] + suffix


def mailbox_of(address: str, account_id: UUID) -> str:
    """Return the address whose holder reads this one's mails. They differ only for a stand-in."""
    return address.lower().replace(f"+{account_id.hex[:8]}@", "@")


@transaction.atomic
def is_lost(user: User, address: str) -> bool:
    """Return whether the domain's owner or the mailbox's reader has indicated that the address has a new holder."""
    address = mailbox_of(address, user.pk)
    if address in user.lost_addresses:
        return True
    with acting_as(user.pk):
        return FormerAddress.objects.filter(IS_LOST, account_id=user.pk, address=address).exists()


def list_unconfirmed_memberships(user: User) -> list[Membership]:
    """Return the memberships in which the account is unconfirmed, oldest first. No query for an unmarked account."""
    if not user.unconfirmed_organization_ids:
        return []
    with transaction.atomic(), acting_as(user.pk):
        marked = Membership.objects.filter(IS_ACCOUNT_UNCONFIRMED, user=user)
        return list(marked.select_related("organization", "user").order_by("created_at"))


@transaction.atomic
def find_company_address(member: Membership) -> str:
    """Return the address that the organization controls for this member, or "". It needs no scope."""
    with acting_in(member.organization_id):
        entry = ScimUser.objects.for_organization(member.organization_id).filter(user=member.user_id).first()
        return choose_company_address(member, entry)


def choose_company_address(member: Membership, entry: ScimUser | None) -> str:
    """Return `find_company_address` for a caller that has the member's entry in the directory.

    The account's own address comes last. It counts only if no other is in a verified domain, because that one could be
    the mailbox of an earlier holder who still works for the company.
    """
    if given := (entry.address if entry else "") or member.awaited_address or member.provider_address:
        return given
    own = [it for it in confirmed_addresses(member.user) if is_verified_address(member.organization_id, it)]
    return own[0] if len(own) == 1 else ""


def may_recover(user: User, address: str) -> bool:
    """Return whether whoever reads this mailbox may get into the account.

    Any address of an unconfirmed account but the company's may be that of an earlier holder.
    """
    mailbox = mailbox_of(address, user.pk)
    company_mailboxes = {mailbox_of(find_company_address(it), user.pk) for it in list_unconfirmed_memberships(user)}
    return company_mailboxes <= {mailbox} and is_still_held(user, address)


@transaction.atomic
def is_still_held(user: User, address: str) -> bool:
    """Return whether the account has this address, and nothing suggests that it has changed hands.

    An unconfirmed address of a confirmed account may be mistyped, and a member's former one may have a new holder.
    """
    address = address.lower()
    if address not in (confirmed_addresses(user) or [user.email.lower()]) or is_lost(user, address):
        return False
    return not is_invited_anew(user, address, unless_lapsed=True)


@transaction.atomic
def is_invited_anew(user: User, address: str, *, unless_lapsed: bool = False) -> bool:
    """Return whether an organization that the account has left is inviting a new person with this address."""
    address = mailbox_of(address, user.pk)
    left = FormerAddress.objects.filter(account_id=user.pk, address=address, reason__in=LEAVING)
    if unless_lapsed:
        left = left.exclude(doubted_until__lte=Now())
    pending = Invitation.objects.filter(email=address, accepted_at=None, revoked_at=None, expires_at__gt=Now())
    with acting_as(user.pk):
        organization_ids = set(left.values_list("organization", flat=True))
    is_invited = False
    # Row-level security would not show a stand-in the invitations to its plain address.
    for organization_id in organization_ids:
        with acting_in(organization_id):
            is_invited |= pending.filter(is_same_person=False, organization=organization_id).exists()
    return is_invited
