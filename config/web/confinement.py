"""What a session from an organization's identity provider can reach. Every route of the account is refused.

Whoever runs the provider can sign in as anybody at its domains. So the session is worth one membership, and nothing of
the account. `tenants.auth.gate` hides the user's other memberships from the routes that remain.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.contrib.auth import logout
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.shortcuts import render

from config.web.problems import HttpProblem, to_json
from tenants.auth import gate
from tenants.auth.routes import is_account_route
from tenants.errors import SessionConfined
from tenants.services.federation.identity_providers import are_providers_allowed

_MESSAGE = (
    "You signed in through an organization’s identity provider, which opens only that organization. "
    "For your account and other organizations, sign in with your password or passkey."
)


class ConfinementMiddleware:
    """Refuses every other route before its view runs."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Pass the request on. The check needs the resolved view."""
        return self._get_response(request)

    def process_view(self, request: HttpRequest, *_: Any) -> HttpResponse | None:
        """Return the refusal, or None."""
        if not (request.session.session_key and gate.provider_session(request)):
            return None
        if not (request.user.is_authenticated and are_providers_allowed()):
            logout(request)
            return None
        if not is_account_route(request):
            return None
        if request.path.startswith("/api/"):
            return to_json(HttpProblem(SessionConfined.http_status, SessionConfined.code, _MESSAGE))
        return render(request, "account/confined.html", {"explanation": _MESSAGE}, status=SessionConfined.http_status)
