"""Records when and from where a session was last used, for the list of sessions."""

from __future__ import annotations

from collections.abc import Callable

from allauth.account.adapter import get_adapter
from allauth.usersessions.models import UserSession
from django.http import HttpRequest
from django.http.response import HttpResponseBase
from django.utils import timezone

from tenants.auth.company_sessions import end_lapsed_session


class SessionActivityMiddleware:
    """Replaces allauth's middleware, which needs five statements for every request. This usually needs one."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Update the time of a known client. allauth records a new session, address or browser."""
        if request.session.session_key:
            end_lapsed_session(request)
        if request.session.session_key and request.user.is_authenticated:
            known = UserSession.objects.filter(
                session_key=request.session.session_key,
                user_id=request.user.pk,
                ip=get_adapter().get_client_ip(request),
                user_agent=request.headers.get("User-Agent", ""),
            )
            if not known.update(last_seen_at=timezone.now()):
                UserSession.objects.create_from_request(request)
        return self._get_response(request)
