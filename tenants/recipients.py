"""Chooses where the mails to a member or to an account go.

The primary address of an unconfirmed account may be an earlier holder's.
See docs/design/access.md#unconfirmed-accounts.
"""

from __future__ import annotations

from django.db.models import QuerySet

from tenants.models import Membership, User
from tenants.recovery import find_company_address, list_unconfirmed_memberships


def choose_address(member: Membership) -> str:
    """Return where the organization's mails to this member go, or "" if no address is safe."""
    return find_company_address(member) if member.is_account_unconfirmed else member.user.email


def pair_with_addresses(members: QuerySet[Membership]) -> list[tuple[Membership, str]]:
    """Return the members who can be mailed, with their addresses. One query, unless an account is unconfirmed."""
    return [(member, address) for member in members.select_related("user") if (address := choose_address(member))]


def list_addresses(members: QuerySet[Membership]) -> list[str]:
    """Return where the organization's mails to these members go."""
    return [address for _, address in pair_with_addresses(members)]


def list_account_addresses(user: User, usual: str) -> list[str]:
    """Return where a mail about the account itself goes: to the `usual` address, unless the account is unconfirmed."""
    addresses = {choose_address(member) for member in list_unconfirmed_memberships(user)} or {usual}
    return sorted(addresses - {""})
