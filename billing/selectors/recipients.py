"""Who gets mails about an organization's money."""

from __future__ import annotations

from collections.abc import Collection
from uuid import UUID

from billing.models import BillingAccount
from billing.pricing.parties import drop_repeated_addresses
from tenants.models import Membership
from tenants.models.organizations import IS_UNLIMITED
from tenants.recipients import list_addresses, pair_with_addresses
from tenants.roles import Role


def list_recipients(organization_id: UUID) -> list[str]:
    """Return the billing address, or else the owner's and the billing members', and then the further addresses."""
    return load_recipients([organization_id])[organization_id]


def list_warned(organization_id: UUID) -> list[str]:
    """Return who is warned of a debt: also the owner, because a finance department does not run the clusters."""
    owners = Membership.objects.filter(organization=organization_id, role=Role.OWNER, user__is_active=True)
    return drop_repeated_addresses([*list_recipients(organization_id), *list_addresses(owners)])


def load_recipients(organization_ids: Collection[UUID]) -> dict[UUID, list[str]]:
    """Return `list_recipients` for each of these organizations. Usually at most two queries."""
    accounts = BillingAccount.objects.filter(organization__in=organization_ids)
    rows = list(accounts.values_list("organization", "email", "cc_emails"))
    found = {key: [address] for key, address, _ in rows if address}
    others: dict[UUID, list[str]] = {key: [] for key in organization_ids if key not in found}
    members = Membership.objects.filter(
        IS_UNLIMITED, organization__in=others, role__in=(Role.OWNER, Role.BILLING), user__is_active=True
    )
    for key, address in sorted((member.organization_id, address) for member, address in pair_with_addresses(members)):
        others[key].append(address)
    found |= others
    return found | {key: drop_repeated_addresses([*found[key], *further]) for key, _, further in rows}
