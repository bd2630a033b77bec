"""The tokens of members' logins."""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from datetime import datetime
from typing import Any, cast
from uuid import UUID

from django.conf import settings
from django.db.models import Exists
from django.db.models.functions import Now

from common.errors import Temporary
from tenants.errors import InvalidToken
from tenants.models import Login, SigningKey
from tenants.scoping import scope
from tenants.tokens.issuing import NO_KEY, IssuedToken
from tenants.tokens.keys import encode, not_retired, signing_keys
from tenants.tokens.verifying import NOT_VALID

LOGIN_CLIENT_ID = "flowplane-cli"
ACCESS_SECONDS = 900
ENDED = "This login has expired or was revoked. Log in again."


def issue_login_token(login: Login, scopes: list[str], now: datetime) -> IssuedToken:
    """Return an access token for the REST API. Raises `Temporary` without a signing key."""
    if (kid := signing_keys().values_list("kid", flat=True).first()) is None:
        raise Temporary(NO_KEY)
    seconds = min(ACCESS_SECONDS, settings.TOKEN_LIFETIME_SECONDS)
    claims = {
        "iss": settings.API_URL,
        "sub": str(login.membership.user_id),
        "client_id": LOGIN_CLIENT_ID,
        "aud": [settings.API_AUDIENCE],
        "iat": int(now.timestamp()),
        "exp": int(now.timestamp()) + seconds,
        "jti": uuid.uuid4().hex,
        "sid": str(login.pk),
        "org": str(login.organization_id),
        "scope": " ".join(scopes),
    }
    return IssuedToken(encode(kid, claims), seconds, " ".join(scopes))


def load_login(claims: Mapping[str, Any], kid: str) -> Login:
    """Set the scope and return the login of `verified_claims`, with its member. Raises `InvalidToken`."""
    if not claims.get("org"):
        raise InvalidToken(NOT_VALID, internal="claims")
    scope(organization_id=UUID(str(claims["org"])))
    rows = Login.objects.select_related("membership__user", "membership__organization").annotate(
        is_published=Exists(SigningKey.objects.filter(not_retired(), pk=kid)), now=Now()
    )
    found: Any = rows.filter(pk=claims["sid"]).first()  # the annotations are invisible to the type checker
    if found is None or found.expires_at <= found.now:
        raise InvalidToken(ENDED)
    if not found.is_published or claims["exp"] <= found.now.timestamp():
        raise InvalidToken(NOT_VALID, internal="expired, or the key was revoked")
    return cast(Login, found)
