"""Mails a member with an unconfirmed account the link that the account's earlier holder cannot get.

See docs/design/access.md#unconfirmed-accounts.
"""

from __future__ import annotations

from hashlib import sha256
from uuid import UUID

from django.conf import settings
from django.core.cache import cache
from django.db import transaction
from django.urls import reverse

from common.errors import Conflict, NotFound
from tenants.errors import CompanyAddressRequired
from tenants.models import MailKind, Membership
from tenants.recovery import find_company_address
from tenants.scoping import acting_as
from tenants.services.mails import queue_mail
from tenants.tokens.address_links import LIFETIME, is_address_link_valid

# The earlier holder can ask for mails too. Each link also works for the member, so that locks nobody out.
_PAUSE_SECONDS = 300


def ask_for_proof(member: Membership, refused: str) -> CompanyAddressRequired:
    """Return the error that leads to the link. `refused` is what a password does not do, such as "open it"."""
    return CompanyAddressRequired(
        f"Somebody else may have had your account before. Until the owner of “{member.organization.name}” has "
        f"reviewed it, a password or passkey alone does not {refused}.",
        url=f"{settings.PUBLIC_URL}{reverse('company_address', args=[member.pk])}",
        action="Prove your company address",
    )


@transaction.atomic
def get_own_membership(*, user_id: UUID, membership_id: UUID) -> Membership:
    """Return one of the user's memberships, although their session may not open it yet. Raises `NotFound`."""
    with acting_as(user_id):
        own = Membership.objects.filter(user_id=user_id).select_related("organization", "user")
        member = own.filter(pk=membership_id).first()
    if member is None:
        raise NotFound("This link is for another account, or its membership has ended. Sign out, and open it again.")
    return member


def use_address_link(*, member: Membership, key: str) -> bool:
    """Return whether the key proves the member's address. It does so once, and therefore for one session."""
    if not is_address_link_valid(key, member.pk):
        return False
    if not cache.add(f"used-company-address-link:{sha256(key.encode()).hexdigest()}", True, LIFETIME.total_seconds()):
        return False
    cache.delete(_pause_key(member))  # the member's next browser needs another link
    return True


@transaction.atomic
def send_address_link(*, member: Membership) -> None:
    """Queue the link for the member's company address. Raises `Conflict`."""
    address = find_company_address(member)
    if not address:
        raise Conflict("Flowplane cannot tell which company address is yours.")
    if not cache.add(_pause_key(member), True, _PAUSE_SECONDS):
        raise Conflict("A link was sent within the last five minutes. Open that one, or ask again later.")
    queue_mail(kind=MailKind.COMPANY_ADDRESS, address=address, user=member.user, subject_id=str(member.pk))


def _pause_key(member: Membership) -> str:
    return f"company-address:{member.pk}"
