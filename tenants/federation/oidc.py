"""OpenID Connect's code flow with PKCE. allauth's client is not used, because it would call any address."""

from __future__ import annotations

import hashlib
import json
from base64 import b64encode, urlsafe_b64encode
from http import HTTPStatus
from typing import Any
from urllib.parse import quote_plus, urlencode

from joserfc import jws, jwt
from joserfc.errors import JoseError

from common.errors import InvalidRequest
from tenants import outbound, tokens
from tenants.errors import SignInRefused
from tenants.federation.claims import CLOCK_SKEW_SECONDS, Claims, address_in, is_address_verified, with_details
from tenants.models import IdentityProvider

DISCOVERY_PATH = "/.well-known/openid-configuration"
# A token endpoint answers so if it does not accept the client's authentication. The code is then still unused.
CLIENT_REFUSALS = ("invalid_client", "unauthorized_client")
_GOOGLE = "https://accounts.google.com"


def discover(issuer: str) -> dict[str, Any]:
    """Return the endpoints of an issuer without a final slash. Raises `InvalidRequest`."""
    try:
        document = outbound.fetch_json(issuer + DISCOVERY_PATH)
    except outbound.OutboundFailed as error:
        raise InvalidRequest(f"The discovery document cannot be read. {error.message}", field="issuer") from error
    if (named := str(document.get("issuer"))).rstrip("/") != issuer:
        raise InvalidRequest(f"The provider reports its issuer as {named[:200]!r}. Enter that issuer.", field="issuer")
    methods = str(document.get("token_endpoint_auth_methods_supported"))
    endpoints: dict[str, Any] = {"posts_secret": "client_secret_post" in methods}
    for name in ("authorization", "token", "userinfo"):
        if url := document.get(f"{name}_endpoint"):
            endpoints[name] = outbound.clean_url(str(url), field="issuer", allows_http=issuer.startswith("http:"))
        elif name != "userinfo":
            raise InvalidRequest(f"The discovery document has no {name}_endpoint.", field="issuer")
    return endpoints


def build_request(provider: IdentityProvider, state: str) -> dict[str, str]:
    """Return the query that starts a sign-in."""
    challenge = hashlib.sha256(_verifier(state).encode()).digest()
    return {
        "response_type": "code",
        "client_id": provider.client_id,
        "redirect_uri": provider.callback_url,
        "scope": " ".join(dict.fromkeys(["openid", "email", *provider.scopes])),
        "state": state,
        "nonce": state,
        "code_challenge": urlsafe_b64encode(challenge).decode().rstrip("="),
        "code_challenge_method": "S256",
    }


def read_answer(provider: IdentityProvider, state: str, answer: dict[str, Any]) -> Claims:
    """Redeem the answer's code. Raises `OutboundFailed`, `SignInRefused`."""
    if answer.get("state") != state:
        raise SignInRefused("The provider's answer belongs to another sign-in. Try again.")
    if "code" not in answer:
        raise SignInRefused(f"The provider did not sign you in. It says {answer.get('error', '')[:64]!r}.")
    granted = _redeem(provider, state, answer["code"])
    claims = _read_id_token(provider, state, str(granted.get("id_token")))
    wanted = {*provider.required_claims, *([provider.groups_claim] if provider.group_mappings else [])}
    if "userinfo" in provider.endpoints and not (wanted <= set(claims) and _vouches(provider, claims)):
        bearer = {"Authorization": f"Bearer {granted.get('access_token')}"}
        details = outbound.fetch_json(provider.endpoints["userinfo"], headers=bearer)
        if details.get("sub") != claims["sub"]:
            raise SignInRefused("The provider's UserInfo response is about another user than its ID token.")
        claims = with_details(claims, details)
    if address_in(claims) and not _vouches(provider, claims):
        raise SignInRefused(
            f"The provider does not confirm that {address_in(claims)} is yours. Verify it there, or ask the "
            "organization’s owner to trust the provider's addresses."
        )
    # Google also confirms a former employee's address, on a private account.
    if provider.issuer == _GOOGLE and not claims.get("hd"):
        raise SignInRefused("This is a private Google account. Use the one that your company manages.")
    return claims


def _vouches(provider: IdentityProvider, claims: Claims) -> bool:
    return bool(address_in(claims) and (provider.trusts_addresses or is_address_verified(claims)))


def _verifier(state: str) -> str:
    return tokens.digest(f"code verifier {state}")


def _redeem(provider: IdentityProvider, state: str, code: str) -> dict[str, Any]:
    posts_secret = provider.endpoints["posts_secret"]
    granted = _request_tokens(provider, state, code, posts_secret=posts_secret)
    if granted.get("error") in (*CLIENT_REFUSALS, HTTPStatus.UNAUTHORIZED):
        # Discovery lists the methods that the provider has, but not the one that this client is registered with.
        granted = _request_tokens(provider, state, code, posts_secret=not posts_secret)
    if "id_token" not in granted:
        raise SignInRefused(
            f"The provider's token endpoint says {str(granted['error'])[:64]!r}. Try again, or "
            "ask the organization’s owner to check the client ID and secret."
        )
    return granted


def _request_tokens(provider: IdentityProvider, state: str, code: str, *, posts_secret: bool) -> dict[str, Any]:
    """Return the token endpoint's answer. Without an ID token it has an `error`, which may be just the HTTP status."""
    secret = tokens.decrypt(bytes(provider.secret_sealed or b""))
    headers = {"Content-Type": "application/x-www-form-urlencoded", "Accept": "application/json"}
    form = {"grant_type": "authorization_code", "code": code, "code_verifier": _verifier(state)}
    form["redirect_uri"] = provider.callback_url
    if posts_secret:
        form |= {"client_id": provider.client_id, "client_secret": secret}
    else:
        pair = f"{quote_plus(provider.client_id)}:{quote_plus(secret)}"
        headers["Authorization"] = f"Basic {b64encode(pair.encode()).decode()}"
    response = outbound.send("POST", provider.endpoints["token"], headers=headers, body=urlencode(form).encode())
    try:
        granted = dict(json.loads(response.body))
    except (ValueError, TypeError, RecursionError):
        granted = {}
    return granted if "id_token" in granted else {"error": granted.get("error", response.status)}


def _read_id_token(provider: IdentityProvider, state: str, token: str) -> Claims:
    """The token comes straight from the provider over TLS, which replaces a check of its signature (Core, 3.1.3.7)."""
    rules = jwt.JWTClaimsRegistry(
        leeway=CLOCK_SKEW_SECONDS,
        iss={"essential": True, "values": [provider.issuer, f"{provider.issuer}/"]},
        aud={"essential": True, "value": provider.client_id},
        azp={"value": provider.client_id},
        nonce={"essential": True, "value": state},
        exp={"essential": True},
        sub={"essential": True},
    )
    try:
        claims = dict(json.loads(jws.extract_compact(token.encode()).payload))
        rules.validate(claims)
    except (JoseError, ValueError, TypeError, RecursionError) as error:
        raise SignInRefused(f"The provider's ID token is not valid: {error}. Tell the organization’s owner.") from error
    return claims
