"""Closes an unconfirmed account to each session that has not proven the company address.

The session may be an earlier holder's, who must neither watch the member nor lock them out. Organizations are left to
`tenants.auth.gate`, so those without the mark stay open. See docs/design/access.md#unconfirmed-accounts.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase

from config.web.problems import HttpProblem, to_json
from console.views.common import show_requirement
from tenants.auth import gate
from tenants.auth.routes import is_account_route

# What a session needs to prove itself. Every other route of the account is refused.
_PROOF_PAGES = frozenset(
    {
        *("company_address", "console:mailbox", "account_login", "oidc_login"),
        # Another organization may ask for a second factor that the account has already.
        *("member_second_factor", "mfa_reauthenticate", "mfa_reauthenticate_webauthn"),
        # These work without a session too, and only the company address gets their link.
        *("account_reset_password", "account_reset_password_done"),
        *("account_reset_password_from_key", "account_reset_password_from_key_done"),
    }
)


class UnconfirmedAccountMiddleware:
    """Refuses a route of the account before its view runs."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Pass the request on. The check needs the resolved view."""
        return self._get_response(request)

    def process_view(self, request: HttpRequest, *_: Any) -> HttpResponse | None:
        """Return the refusal, or None."""
        match = request.resolver_match
        assert match is not None
        if not request.session.session_key or match.view_name in _PROOF_PAGES or not is_account_route(request):
            return None
        if (unmet := gate.unmet_account_requirement(request)) is None:
            return None
        if request.path.startswith("/api/"):
            return to_json(HttpProblem(unmet.http_status, unmet.code, unmet.message, unmet.details))
        return show_requirement(request, unmet)
