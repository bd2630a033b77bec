"""Ends the sessions that the installation's identity provider no longer vouches for."""

from __future__ import annotations

import time

from allauth.account.authentication import get_authentication_records
from django.conf import settings
from django.contrib.auth import logout
from django.http import HttpRequest

from tenants.auth import gate
from tenants.auth.provider_sign_in import SESSION_LIFETIME
from tenants.models import User

_FROM_PROVIDER = "socialaccount"


def end_lapsed_session(request: HttpRequest) -> None:
    """Sign a user out who came from the provider, or would have to now, and has not been there lately."""
    oidc = settings.SIGN_IN.oidc
    if oidc is None or gate.provider_session(request) or not isinstance(request.user, User):
        return
    records = get_authentication_records(request, request.user)
    came_from_provider = bool(records) and records[0]["method"] == _FROM_PROVIDER
    if came_from_provider or (oidc.is_only and not request.user.is_staff):
        confirmed_at = max((it["at"] for it in records if it["method"] == _FROM_PROVIDER), default=0)
        if time.time() - confirmed_at > SESSION_LIFETIME.total_seconds():
            logout(request)
