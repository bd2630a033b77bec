"""Who gets mails about an organization's money."""

from __future__ import annotations

from uuid import UUID

from billing.models import BillingAccount
from tenants.models import Membership
from tenants.roles import Role


def list_recipients(organization_id: UUID) -> list[str]:
    """Return the billing address, or else the addresses of the owner and the members with the billing role."""
    account = BillingAccount.objects.for_organization(organization_id).exclude(email="").first()
    if account:
        return [account.email]
    members = Membership.objects.for_organization(organization_id).filter(
        role__in=(Role.OWNER, Role.BILLING), user__is_active=True
    )
    return sorted(members.values_list("user__email", flat=True))
