"""Verifies the REST API's access tokens."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, cast
from uuid import UUID

from django.conf import settings
from django.db.models import Exists, OuterRef, Subquery
from django.db.models.functions import Now
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import RSAKey

from tenants.actor import Actor, PrincipalKind
from tenants.errors import BeingClosed, InvalidToken, OrganizationSuspended
from tenants.limits import Limits
from tenants.models import CredentialSecret, SigningKey
from tenants.roles import API_SCOPES, Permission
from tenants.scoping import scope
from tenants.tokens.keys import ALGORITHM, not_retired, public_key
from tenants.tokens.secret_values import CLIENT_ID
from tenants.tokens.standing import CLOSING, live_secrets, suspension_of

_KEY_ID = re.compile(r"[0-9a-f]{32}")


def load_credential_actor(
    claims: Mapping[str, Any], kid: str, *, source_address: str = "", request_id: str = ""
) -> Actor:
    """Return the actor for the `verified_claims` of a credential. One query, plus one statement to set the scope.

    The key, credential and secret are looked up on every call, so revocation is immediate. Needs a transaction.

    Raises:
        InvalidToken: expired, or its credential is no longer active.
    """
    secret = _load_secret(claims, kid)
    if secret is None or secret.credential.audience_id is not None:
        raise InvalidToken("The credential of this access token was revoked, disabled or has expired.")
    credential = secret.credential
    granted = set(claims.get("scope", "").split()) & set(credential.scopes)
    return Actor(
        kind=PrincipalKind.CREDENTIAL,
        principal_id=str(credential.pk),
        label=credential.name,
        limits=Limits.from_json(credential.limits),
        organization_id=credential.organization_id,
        permissions=frozenset(Permission(name) for name in granted & API_SCOPES),
        source_address=source_address,
        request_id=request_id,
    )


# This registry only checks that the claims are present. `_load_secret` checks the expiry against database time.
_CLAIMS = jwt.BaseClaimsRegistry(
    iss={"essential": True},
    aud={"essential": True},
    exp={"essential": True},
    client_id={"essential": True},
    sid={"essential": True},
)


def _load_secret(claims: Mapping[str, Any], kid: str) -> CredentialSecret | None:
    """Set the scope to the token's organization and return its secret, or None if that is no longer active.

    Raises:
        InvalidToken: the token has expired, or its key was revoked. A stolen key must grant no access.
    """
    if organization_id := claims.get("org"):
        scope(organization_id=UUID(str(organization_id)))
    else:
        scope(presented=claims["client_id"])  # tokens issued by older releases have no `org`
    published = SigningKey.objects.filter(not_retired(), pk=kid)
    rows = live_secrets(claims["client_id"]).annotate(
        is_published=Exists(published), now=Now(), suspension=Subquery(suspension_of(OuterRef("organization")))
    )
    found: Any = rows.filter(pk=claims["sid"]).first()  # the annotations are invisible to the type checker
    if found is None:
        return None
    if not found.is_published:
        raise InvalidToken(NOT_VALID, internal="the key was revoked")
    if claims["exp"] <= found.now.timestamp():
        raise InvalidToken(NOT_VALID, internal="expired")
    if found.revocation_number and claims.get("rev") != found.revocation_number:
        raise InvalidToken(NOT_VALID, internal="its trust rule has changed")
    if not organization_id:
        scope(organization_id=found.organization_id)
        found.suspension = suspension_of(found.organization_id).get()
    if found.suspension == CLOSING:
        raise BeingClosed.of("organization")
    if found.suspension:
        raise OrganizationSuspended.because(found.suspension)
    return cast(CredentialSecret, found)


NOT_VALID = "This access token is not valid here, or has expired. Request a new one from the token endpoint."


def verified_claims(token: str) -> tuple[dict[str, Any], str]:
    """Verify the signature and return the claims and key id. Does not check that the key is still published."""
    try:
        decoded = jwt.decode(token, _key_of, algorithms=[ALGORITHM])
        _CLAIMS.validate(decoded.claims)
    except (JoseError, ValueError, TypeError, SigningKey.DoesNotExist) as error:
        raise InvalidToken(NOT_VALID, internal=type(error).__name__) from error
    if decoded.claims["iss"] != settings.API_URL or not _is_api_audience(decoded.claims["aud"]):
        raise InvalidToken(
            "This access token is for another audience or from another issuer. Request one for the REST API."
        )
    _require_well_formed(decoded.claims)
    return decoded.claims, str(decoded.header["kid"])


def _require_well_formed(claims: Mapping[str, Any]) -> None:
    """Reject malformed claims with the usual message, because the holder of a revoked key can sign anything."""
    try:
        for name in ("sid", "org"):
            UUID(str(claims.get(name) or UUID(int=0)))
        has_types = isinstance(claims["exp"], int | float) and isinstance(claims.get("scope", ""), str)
        if not (has_types and CLIENT_ID.fullmatch(claims["client_id"])):
            raise ValueError("malformed claim")
    except (ValueError, TypeError) as error:
        raise InvalidToken(NOT_VALID, internal="claims") from error


def _is_api_audience(audience: Any) -> bool:
    """Return whether `aud`, a string or a list of strings, names the REST API exactly and not as a substring."""
    return bool(audience == settings.API_AUDIENCE or (isinstance(audience, list) and settings.API_AUDIENCE in audience))


def _key_of(token: Any) -> RSAKey:
    """Return the public key that the token names. Only the first use of each key runs a query."""
    kid = str(token.headers().get("kid", ""))
    if not _KEY_ID.fullmatch(kid):
        raise SigningKey.DoesNotExist
    return public_key(kid)
