"""OpenID Connect's code flow with PKCE, for the installation's provider and for those of organizations.

The caller supplies the transport, because an operator's provider may have a private address, and an organization's
provider must not. allauth's client is not used, because it would call any address.
"""

from __future__ import annotations

import hashlib
import json
from base64 import b64encode, urlsafe_b64encode
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, NamedTuple, Protocol
from urllib.parse import quote_plus, urlencode

from joserfc import jws, jwt
from joserfc.errors import JoseError

from tenants.federation.claims import Claims, with_details
from tenants.outbound import Response

DISCOVERY_PATH = "/.well-known/openid-configuration"
# A token endpoint answers so if it does not accept the client's authentication. The code is then still unused.
_CLIENT_REFUSALS = ("invalid_client", "unauthorized_client", HTTPStatus.UNAUTHORIZED)


class _IdTokenLimits(jws.JWSRegistry):
    """The library allows a header of only 512 bytes, but some providers put their certificate chain there."""

    max_header_length = 32_000
    max_signature_length = 8_000


class ProtocolError(Exception):
    """The provider's response is not acceptable. The caller adds who can correct that."""


class WrongIssuer(ProtocolError):
    """The discovery document belongs to another issuer. The message is that issuer."""


class CodeRefused(ProtocolError):
    """The token endpoint has issued no ID token. The message is its error code, or else its HTTP status."""


class InvalidIdToken(ProtocolError):
    """The ID token is malformed, has expired, or is meant for another client or sign-in."""

    def __init__(self, reason: Exception) -> None:
        super().__init__(f"The provider's ID token is not valid: {reason}.")


class Transport(Protocol):
    """Sends the requests to a provider. Both methods raise `OutboundFailed`."""

    def fetch_json(self, url: str, *, headers: Mapping[str, str] | None = None) -> dict[str, Any]:
        """Get a JSON object."""

    def send(self, method: str, url: str, *, headers: Mapping[str, str], body: bytes | None = None) -> Response:
        """Return the response, whatever its status."""


class Grant(NamedTuple):
    """What the provider gives for a code. The ID token's `claims` must still pass `Client.check_claims`."""

    claims: Claims
    access_token: str


def read_endpoints(metadata: Mapping[str, Any], issuer: str, clean_url: Callable[[str], str]) -> dict[str, Any]:
    """Return the endpoints in the discovery document of an issuer without a final slash. Raises `ProtocolError`."""
    named_issuer = str(metadata.get("issuer"))
    if named_issuer.rstrip("/") != issuer:
        raise WrongIssuer(named_issuer[:200])
    methods = str(metadata.get("token_endpoint_auth_methods_supported"))
    endpoints: dict[str, Any] = {"posts_secret": "client_secret_post" in methods}
    for name in ("authorization", "token", "userinfo"):
        if url := metadata.get(f"{name}_endpoint"):
            endpoints[name] = clean_url(str(url))
        elif name != "userinfo":
            raise ProtocolError(f"The discovery document has no {name}_endpoint.")
    return endpoints


@dataclass(frozen=True, slots=True)
class Client:
    """Flowplane as the client of one provider. Its methods raise `ProtocolError` and `OutboundFailed`."""

    issuer: str
    client_id: str
    callback_url: str
    endpoints: Mapping[str, Any]
    transport: Transport
    # RFC 6749, 2.3.1 asks for form encoding inside HTTP Basic authentication, but not every provider decodes it.
    encodes_basic: bool = True

    def build_request(self, *, state: str, verifier: str, scopes: Iterable[str] = ()) -> dict[str, str]:
        """Return the query that starts a sign-in."""
        challenge = hashlib.sha256(verifier.encode()).digest()
        return {
            "response_type": "code",
            "client_id": self.client_id,
            "redirect_uri": self.callback_url,
            "scope": " ".join(dict.fromkeys(["openid", "email", *scopes])),
            "state": state,
            "code_challenge": urlsafe_b64encode(challenge).decode().rstrip("="),
            "code_challenge_method": "S256",
        }

    def redeem(self, code: str, *, verifier: str, secret: str) -> Grant:
        """Exchange a code for tokens.

        The ID token comes straight from the provider over TLS, which replaces a check of its signature (Core, 3.1.3.7).
        """
        form = {
            "grant_type": "authorization_code",
            "code": code,
            "code_verifier": verifier,
            "redirect_uri": self.callback_url,
        }
        posts_secret = self.endpoints["posts_secret"]
        granted = self._request_tokens(form, secret, posts_secret=posts_secret)
        if granted.get("error") in _CLIENT_REFUSALS:
            # Discovery lists the methods that the provider has, but not the one that this client is registered with.
            granted = self._request_tokens(form, secret, posts_secret=not posts_secret)
        if "id_token" not in granted:
            raise CodeRefused(str(granted["error"])[:64])
        try:
            token = jws.extract_compact(str(granted["id_token"]).encode(), registry=_IdTokenLimits())
            claims = dict(json.loads(token.payload))
        except (JoseError, ValueError, TypeError, RecursionError) as error:
            raise InvalidIdToken(error) from error
        return Grant(claims, str(granted.get("access_token")))

    def check_claims(self, claims: Claims, *, nonce: str | None, leeway_seconds: int) -> None:
        """Check that an ID token is current and meant for this client. `nonce` is None if the request had none."""
        rules = jwt.JWTClaimsRegistry(
            leeway=leeway_seconds,
            iss={"essential": True, "values": [self.issuer, f"{self.issuer}/"]},
            aud={"essential": True, "value": self.client_id},
            azp={"value": self.client_id},
            exp={"essential": True},
            sub={"essential": True},
        )
        if nonce is not None:
            rules.options["nonce"] = {"essential": True, "value": nonce}
        try:
            rules.validate(claims)
        except (JoseError, ValueError, TypeError, RecursionError) as error:
            raise InvalidIdToken(error) from error

    def add_user_info(self, grant: Grant) -> Claims:
        """Return the ID token's claims together with those of the UserInfo endpoint, if the provider has one."""
        if "userinfo" not in self.endpoints:
            return grant.claims
        bearer = {"Authorization": f"Bearer {grant.access_token}"}
        details = self.transport.fetch_json(self.endpoints["userinfo"], headers=bearer)
        if details.get("sub") != grant.claims["sub"]:
            raise ProtocolError("The provider's UserInfo response is about another user than its ID token.")
        return with_details(grant.claims, details)

    def _request_tokens(self, form: dict[str, str], secret: str, *, posts_secret: bool) -> dict[str, Any]:
        """Return the token endpoint's answer. Without an ID token it has an `error`, which may be the HTTP status."""
        headers = {"Content-Type": "application/x-www-form-urlencoded", "Accept": "application/json"}
        if posts_secret:
            form = {**form, "client_id": self.client_id, "client_secret": secret}
        else:
            pair = f"{self.client_id}:{secret}"
            if self.encodes_basic:
                pair = f"{quote_plus(self.client_id)}:{quote_plus(secret)}"
            headers["Authorization"] = f"Basic {b64encode(pair.encode()).decode()}"
        response = self.transport.send("POST", self.endpoints["token"], headers=headers, body=urlencode(form).encode())
        try:
            granted = dict(json.loads(response.body))
        except ValueError, TypeError, RecursionError:
            granted = {}
        if "id_token" in granted and response.status < HTTPStatus.MULTIPLE_CHOICES:
            return granted
        return {"error": granted.get("error", response.status)}
