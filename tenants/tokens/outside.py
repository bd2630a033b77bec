"""Checks another issuer's token against a credential's trust rules."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from joserfc import jws
from joserfc.errors import JoseError
from joserfc.jwk import import_key

from common import pools
from tenants.db_time import database_now
from tenants.errors import InvalidClient
from tenants.models import CredentialSecret, TrustRule
from tenants.scoping import scope
from tenants.tokens.issuer_keys import fetch_keys
from tenants.tokens.secret_values import CLIENT_ID
from tenants.tokens.standing import live_secrets

MAX_TOKEN_LENGTH = 16_000
LEEWAY_SECONDS = 60
_REGISTRY = jws.JWSRegistry(
    algorithms=[f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)],
    strict_check_header=False,
)


def is_jwt(text: str) -> bool:
    """Tell a token from a secret, which has no dot."""
    return text.startswith("ey") and "." in text


def authenticate(client_id: str, token: str) -> tuple[CredentialSecret, str]:
    """Return the secret that stands for the matching rule, and the token's subject. Sets the scope.

    Raises:
        InvalidClient: with one message for all that depends on the credential.
        Temporary: the issuer's keys are not available.
    """
    signed, claims = _parse(token)
    _require_current(claims)
    for secret in _secrets_with_rules(client_id):
        pools.charge_to(secret.organization_id)
        # The claims come first, so that only somebody who knows the rule can cause a request to its issuer.
        if _matches(secret.rule, claims) and _is_signed(secret.rule, signed):
            scope(organization_id=secret.organization_id)
            return secret, "".join(filter(str.isprintable, str(claims.get("sub", ""))))[:500]
    raise InvalidClient(
        "The client is unknown or inactive, or no trust rule has this token's issuer, audience, claims and key."
    )


def _secrets_with_rules(client_id: str) -> list[CredentialSecret]:
    if not CLIENT_ID.fullmatch(client_id):
        return []
    scope(presented=client_id)
    return list(live_secrets(client_id).filter(rule__isnull=False).select_related("rule"))


def _parse(token: str) -> tuple[jws.CompactSignature, dict[str, Any]]:
    if len(token) <= MAX_TOKEN_LENGTH:
        with suppress(JoseError, ValueError, TypeError, AttributeError, RecursionError):
            signed = jws.extract_compact(token.encode())
            if isinstance(claims := json.loads(signed.payload), dict) and isinstance(signed.protected, dict):
                return signed, claims
    raise InvalidClient("The token is not a signed JWT.")


def _require_current(claims: dict[str, Any]) -> None:
    now, start, end = database_now().timestamp(), claims.get("nbf", 0), claims.get("exp")
    has_times = isinstance(start, int | float) and isinstance(end, int | float)
    if not (has_times and start <= now + LEEWAY_SECONDS and now - LEEWAY_SECONDS < claims["exp"]):
        raise InvalidClient("The token has expired, is not valid yet, or has no expiry. Get a new one from its issuer.")


def _matches(rule: TrustRule, claims: dict[str, Any]) -> bool:
    audiences = claims["aud"] if isinstance(claims.get("aud"), list) else [claims.get("aud")]
    texts = {
        name: it if isinstance(it, str) else json.dumps(it) for name, it in claims.items() if isinstance(it, str | int)
    }
    is_issuer = texts.get("iss", "").rstrip("/") == rule.issuer.rstrip("/")
    return is_issuer and rule.audience in audiences and all(texts.get(name) == it for name, it in rule.claims.items())


def _is_signed(rule: TrustRule, signed: jws.CompactSignature) -> bool:
    kid = signed.protected.get("kid")
    keys: Any = rule.jwks["keys"] if rule.jwks else fetch_keys(rule.issuer.rstrip("/"), kid)
    for key in keys:
        with suppress(JoseError, ValueError, TypeError):
            if kid in (None, key.get("kid", kid)) and jws.validate_compact(signed, import_key(key), registry=_REGISTRY):
                return True
    return False
