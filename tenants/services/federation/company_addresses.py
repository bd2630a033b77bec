"""Mails a member with an unconfirmed account the link that the account's earlier holder cannot get.

See docs/design/access.md#unconfirmed-accounts.
"""

from __future__ import annotations

from uuid import UUID

from django.conf import settings
from django.core.cache import cache
from django.db import transaction
from django.urls import reverse

from common.errors import Conflict, NotFound
from tenants.actor import Actor
from tenants.errors import CompanyAddressRequired
from tenants.models import MailKind, Membership, ScimUser
from tenants.models.organizations import IS_ACCOUNT_UNCONFIRMED
from tenants.recovery import confirmed_addresses
from tenants.scoping import acting_as, acting_in
from tenants.services.federation.domains import is_verified_address
from tenants.services.mails import queue_mail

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
def require_proven_addresses(actor: Actor, refused: str) -> None:
    """Guard an action on the account that reaches into all of its organizations. Raises `CompanyAddressRequired`."""
    user_id = UUID(actor.principal_id)
    with acting_as(user_id):
        marked = Membership.objects.filter(IS_ACCOUNT_UNCONFIRMED, user_id=user_id)
        unproven = marked.exclude(pk__in=actor.proven_membership_ids).select_related("organization")
        member = unproven.order_by("created_at").first()
    if member:
        raise ask_for_proof(member, refused)


@transaction.atomic
def get_own_membership(*, user_id: UUID, membership_id: UUID) -> Membership:
    """Return one of the user's memberships, although their session may not open it yet. Raises `NotFound`."""
    with acting_as(user_id):
        own = Membership.objects.filter(user_id=user_id).select_related("organization", "user")
        member = own.filter(pk=membership_id).first()
    if member is None:
        raise NotFound("This link is for another account, or its membership has ended. Sign out, and open it again.")
    return member


@transaction.atomic
def find_company_address(member: Membership) -> str:
    """Return the address that the organization controls for this member, or "".

    The account's own address comes last. It counts only if no other is in a verified domain, because that one could be
    the mailbox of an earlier holder who still works for the company.
    """
    with acting_in(member.organization_id):
        entry = ScimUser.objects.for_organization(member.organization_id).filter(user=member.user_id).first()
        if given := (entry.address if entry else "") or member.awaited_address or member.provider_address:
            return given
        own = [it for it in confirmed_addresses(member.user) if is_verified_address(member.organization_id, it)]
        return own[0] if len(own) == 1 else ""


@transaction.atomic
def send_address_link(*, member: Membership) -> None:
    """Queue the link for the member's company address. Raises `Conflict`."""
    address = find_company_address(member)
    if not address:
        raise Conflict("Flowplane cannot tell which company address is yours.")
    if not cache.add(f"company-address:{member.pk}", True, _PAUSE_SECONDS):
        raise Conflict("A link was sent within the last five minutes. Open that one, or ask again later.")
    queue_mail(kind=MailKind.COMPANY_ADDRESS, address=address, user=member.user, subject_id=str(member.pk))
