"""Support access: an organization lets operators read its workflows for a limited time."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from common.errors import InvalidRequest, NotPermitted
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.models import Organization
from tenants.naming import clean_reason
from tenants.roles import SUPPORT_ACCESS, OperatorRole, Permission
from tenants.services.grants import find_lapsed
from tenants.services.organizations import lock_organization

MAX_HOURS = 7 * 24


@dataclass(frozen=True, slots=True)
class SupportGrant:
    """Support access that is in force."""

    expires_at: datetime
    with_variables: bool


def find_grant(organization_id: UUID) -> SupportGrant | None:
    """Return the organization's grant, unless it or its grantor's right has ended."""
    row = Organization.objects.filter(pk=organization_id, support_until__gt=Now()).first()
    if row is None or row.support_until is None or find_lapsed(row.pk, [row.pk]):
        return None
    return SupportGrant(row.support_until, row.support_sees_variables)


@transaction.atomic
def grant_access(*, actor: Actor, hours: int, with_variables: bool = False) -> SupportGrant:
    """Grant access from now on, in place of any earlier grant. Raises `InvalidRequest`, `NotPermitted`."""
    actor.require(Permission.ORGANIZATION_UPDATE)
    actor.for_revoking().require_all(SUPPORT_ACCESS | {Permission.VARIABLES_READ} if with_variables else SUPPORT_ACCESS)
    if not 1 <= hours <= MAX_HOURS:
        raise InvalidRequest(f"Support access lasts 1 to {MAX_HOURS} hours.", field="hours")
    row, until = lock_organization(actor.organization), database_now() + timedelta(hours=hours)
    Organization.objects.filter(pk=row.pk).update(support_until=until, support_sees_variables=with_variables)
    changes = {"hours": (None, hours), "with_variables": (None, with_variables)}
    audit.record(actor, action="support_access.granted", target=row, changes=changes)
    return SupportGrant(until, with_variables)


@transaction.atomic
def revoke_access(*, actor: Actor) -> None:
    """End the access with the operators' next request. Idempotent."""
    actor.require(Permission.ORGANIZATION_UPDATE)
    row = lock_organization(actor.organization)
    if find_grant(row.pk):
        Organization.objects.filter(pk=row.pk).update(support_until=None, support_sees_variables=False)
        audit.record(actor, action="support_access.revoked", target=row)


def open_access(*, actor: Actor, organization: Organization, reason: str) -> SupportGrant:
    """Record that an operator starts to use the grant, and return it. Raises `InvalidRequest`, `NotPermitted`."""
    actor.require_role(OperatorRole.SUPPORT)
    if (grant := find_grant(organization.pk)) is None:
        raise NotPermitted("This organization grants no support access now. An admin can grant it under “Settings”.")
    audit.record(
        actor, action="support_access.opened", target=organization, changes={"reason": (None, clean_reason(reason))}
    )
    return grant
