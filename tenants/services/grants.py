"""Ends open invitations and support access together with the right of whoever granted them.

The audit trail names the grantor, also for a grant that an earlier release has made. A right can end without a request,
as when a credential expires, so each use of a grant checks it again.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from functools import cache
from uuid import UUID

from django.db.models import Q
from django.db.models.functions import Now

from tenants import audit
from tenants.actor import SYSTEM, PrincipalKind
from tenants.models import AuditEvent, Credential, Invitation, Membership, Organization
from tenants.models.organizations import IS_UNLIMITED
from tenants.periodic import skip_locked
from tenants.roles import Role
from tenants.services.former_addresses import former_addresses

# No grant lasts longer than a week.
_OLDEST_GRANT = timedelta(days=8)
_GRANTING = ("invitation.created", "invitation.resent", "invitation.updated", "support_access.granted")


def find_lapsed(organization_id: UUID, target_ids: Iterable[UUID]) -> set[UUID]:
    """Return the grants whose last grantor has lost the right. The organization's id stands for support access."""
    events = AuditEvent.objects.for_organization(organization_id).filter(
        at__gt=Now() - _OLDEST_GRANT, action__in=_GRANTING, target_id__in=[str(it) for it in target_ids]
    )
    latest = {event.target_id: event for event in events.order_by("at")}
    may_grant = cache(_may_grant)
    return {UUID(key) for key, it in latest.items() if not may_grant(organization_id, it.actor_kind, it.actor_id)}


def end_lapsed_grants(organization_id: UUID) -> None:
    """Revoke those grants, so that they stay ended if the right returns. Call it after taking a right away."""
    invitations = Invitation.objects.for_organization(organization_id).filter(accepted_at=None, revoked_at=None)
    supported = Organization.objects.filter(pk=organization_id, support_until__gt=Now())
    granted = invitations.values_list("pk", flat=True).union(supported.values_list("pk", flat=True))
    lapsed = find_lapsed(organization_id, granted)
    # Waiting could deadlock with the holder of a lock. A skipped grant is still refused at its use.
    for row in skip_locked(invitations.filter(pk__in=lapsed)):
        invitations.filter(pk=row.pk).update(revoked_at=Now())
        audit.record(SYSTEM, action="invitation.revoked", target=row, changes={"email": (row.email, None)})
    for organization in skip_locked(supported.filter(pk__in=lapsed)):
        supported.update(support_until=None, support_sees_variables=False)
        audit.record(SYSTEM, action="support_access.revoked", target=organization)


def _may_grant(organization_id: UUID, kind: str, principal_id: str) -> bool:
    if kind == PrincipalKind.CREDENTIAL:
        active = Credential.objects.for_organization(organization_id).filter(revoked_at=None, disabled_at=None)
        return active.filter(pk=principal_id).exclude(expires_at__lte=Now()).exists()
    if kind != PrincipalKind.PERSON:
        return True
    admins = Membership.objects.for_organization(organization_id).filter(
        IS_UNLIMITED, role__in=(Role.OWNER, Role.ADMIN), user__is_active=True, user__closes_at=None
    )
    # A rename may have moved the membership to another account.
    moved = former_addresses(organization_id).filter(account_id=principal_id).values("membership_id")
    return admins.filter(Q(user=principal_id) | Q(pk__in=moved)).exists()
