"""What a login may do: what its member may do now, within its scopes and its organization."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import Any

from django.http import HttpRequest
from rest_framework.request import Request

from common.errors import NotPermitted
from tenants.actor import Actor
from tenants.auth import gate
from tenants.auth.routes import is_account_route
from tenants.errors import InvalidToken
from tenants.models import Login
from tenants.roles import API_SCOPES, Role
from tenants.tokens.logins import ENDED


def require_usable(request: Request, login: Login) -> None:
    """Apply the organization's present sign-in policy to how the member had signed in. Usually no query."""
    membership: Any = login.membership  # the gate reads an annotation
    user = membership.user
    # A task worker has no page on which to revoke a login.
    is_barred = not user.is_active or user.closes_at or membership.role == Role.TASK_WORKER
    if is_barred or login.subject_digest not in ("", membership.subject_digest):
        raise InvalidToken(ENDED)
    if login.subject_digest and not gate.are_providers_allowed():
        raise InvalidToken(ENDED)
    membership.has_shown_factor = login.factor_id is not None
    # A cookie that comes with the token must not count.
    if not login.subject_digest and (unmet := gate.unmet_requirement(HttpRequest(), membership)):
        raise InvalidToken(f"{unmet.message} Log in again.")
    if is_account_route(request):
        raise NotPermitted(
            "A command-line login gives access to one organization, but not to your account. Use the console."
        )


def narrow(member: Actor, login: Login, token_scopes: Collection[str]) -> Actor:
    """Return the login's share of its member's rights."""
    scopes = frozenset(it for it in API_SCOPES if it in token_scopes and it in login.scopes)
    return replace(
        member,
        permissions=member.permissions & scopes,
        withheld=member.withheld & scopes,
        is_confined=True,
        login_scopes=scopes,
    )
