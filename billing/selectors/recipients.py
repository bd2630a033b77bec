"""Who gets mails about an organization's money."""

from __future__ import annotations

from collections.abc import Collection
from uuid import UUID

from billing.models import BillingAccount
from tenants.models import Membership
from tenants.models.organizations import IS_UNLIMITED
from tenants.roles import Role


def list_recipients(organization_id: UUID) -> list[str]:
    """Return the billing address, or else the addresses of the owner and the members with the billing role."""
    return load_recipients([organization_id])[organization_id]


def load_recipients(organization_ids: Collection[UUID]) -> dict[UUID, list[str]]:
    """Return `list_recipients` for each of these organizations. At most two queries."""
    accounts = BillingAccount.objects.filter(organization__in=organization_ids).exclude(email="")
    found = {key: [address] for key, address in accounts.values_list("organization", "email")}
    others: dict[UUID, list[str]] = {key: [] for key in organization_ids if key not in found}
    members = Membership.objects.filter(
        IS_UNLIMITED, organization__in=others, role__in=(Role.OWNER, Role.BILLING), user__is_active=True
    )
    for key, address in sorted(members.values_list("organization", "user__email")):
        others[key].append(address)
    return found | others
