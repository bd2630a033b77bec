"""Names the routes that leave the caller's account alone. Every other route counts as the account's."""

from __future__ import annotations

import re

from django.http import HttpRequest
from rest_framework.request import Request

# Beside every view that is made with `organization_page`.
_PAGES = frozenset(
    {
        *("account_logout", "sso_discover", "sso_login", "sso_callback", "sso_metadata", "healthz", "readyz"),
        *("console:home", "console:organization_switch", "console:manual", "console:closure", "console:plans"),
        *("console:cluster_live", "console:form_frame", "console:form_session"),
    }
)
_API = re.compile(
    r"api/v1/(me|invitations|invitations/<uuid.*|(api-credentials|audit-events|backups|billing|catalogue|clusters"
    r"|domains|find|groups|members|metrics|notices|notifications|openapi|operations|organizations/current|trust"
    r"|departures|logins|scim-tokens|webhooks)([/.].*)?)"
)


def is_account_route(request: HttpRequest | Request) -> bool:
    """Return whether a resolved request may reach beyond one organization, where `gate` decides."""
    match = request.resolver_match
    assert match is not None
    if hasattr(match.func, "is_organization_page") or match.view_name in _PAGES or _API.fullmatch(match.route):
        return False
    return (request.method, match.route) != ("GET", "api/v1/organizations")
