"""An operator's session in an organization that has granted support access."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpRequest

from tenants.auth import second_factor
from tenants.models import User
from tenants.roles import SUPPORT_ACCESS, OperatorRole, Permission
from tenants.scoping import acting_in
from tenants.services.support_access import SupportGrant, find_grant

_OPENED_KEY = "support_access"


def remember(request: HttpRequest, organization_id: UUID, grant: SupportGrant) -> None:
    """Let the session use this grant. A later one must be opened again, so that the audit trail shows each use."""
    request.session[_OPENED_KEY] = {str(organization_id): grant.expires_at.isoformat()}


def permissions_in(request: HttpRequest, user: User, organization: str) -> frozenset[Permission]:
    """Return what the session may read in an organization of which its user is no member. Asked for every request."""
    opened = OperatorRole.SUPPORT in user.roles_in_force and request.session.get(_OPENED_KEY, {}).get(
        organization.lower()
    )
    if not opened or second_factor.is_missing(request):
        return frozenset()
    with acting_in(UUID(organization)):
        grant = find_grant(UUID(organization))
    if grant is None or grant.expires_at.isoformat() != opened:
        return frozenset()
    return SUPPORT_ACCESS | {Permission.VARIABLES_READ} if grant.with_variables else SUPPORT_ACCESS
