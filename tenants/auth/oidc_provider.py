"""The installation's OpenID Connect provider: how it is reached, and which identity its claims stand for."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from time import monotonic
from typing import Any

import certifi
import requests
from allauth.account.models import EmailAddress
from allauth.socialaccount.internal.jwtkit import verify_jti
from allauth.socialaccount.providers.oauth2.client import OAuth2Error
from allauth.socialaccount.providers.openid_connect.provider import OpenIDConnectProvider
from django.conf import settings
from django.urls import reverse
from requests.adapters import HTTPAdapter

from common.errors import NotPermitted
from common.tls_clients import make_client_context
from tenants.auth.sign_up import is_in_domains
from tenants.federation.claims import Claims, address_in, claims_refusal, is_address_verified
from tenants.federation.oidc_client import DISCOVERY_PATH, Client, ProtocolError, WrongIssuer, read_endpoints
from tenants.outbound import OutboundFailed, Response, read_json

# A sign-in makes up to four requests, inside a transaction that may be idle for 30 s.
TIMEOUT_SECONDS = 4
DISCOVERY_CACHE_SECONDS = 300
DISCOVERY_RETRY_SECONDS = 5


@dataclass(frozen=True, slots=True)
class _Discovery:
    """The provider's endpoints, or the reason why they are unknown."""

    expires_at: float
    endpoints: dict[str, Any] | None = None
    failure: str = ""


# The keys are the provider's settings. Two threads may fetch at once, which is cheaper than making one of them wait.
_discoveries: dict[object, _Discovery] = {}


class _TlsAdapter(HTTPAdapter):
    """Gives each connection, also one through a proxy, Flowplane's rules for certificates."""

    def __init__(self, ca_file: str) -> None:
        super().__init__()
        self._ca_file = ca_file

    def build_connection_pool_key_attributes(self, *args: Any, **options: Any) -> Any:
        host, pool = super().build_connection_pool_key_attributes(*args, **options)
        return host, {**pool, "ssl_context": make_client_context(self._ca_file or certifi.where())}


@dataclass(frozen=True, slots=True)
class _OperatorTransport:
    """Reaches any address, also a private one, because an operator has chosen the provider."""

    ca_file: str

    def fetch_json(self, url: str, *, headers: Mapping[str, str] | None = None) -> dict[str, Any]:
        return read_json(self.send("GET", url, headers=headers or {}), url)

    def send(self, method: str, url: str, *, headers: Mapping[str, str], body: bytes | None = None) -> Response:
        try:
            with requests.Session() as session:
                session.mount("https://", _TlsAdapter(self.ca_file))
                response = session.request(
                    method, url, headers=dict(headers), data=body, timeout=TIMEOUT_SECONDS, verify=self.ca_file or True
                )
        except requests.RequestException as error:
            raise OutboundFailed(str(error)) from error
        return Response(response.status_code, dict(response.headers.lower_items()), response.content)


def make_client() -> Client:
    """Return the client of the configured provider. Raises `ProtocolError` if discovery fails.

    The process remembers a failure too, so that a queue of sign-ins fails at once.
    """
    oidc = settings.SIGN_IN.oidc
    assert oidc is not None
    transport = _OperatorTransport(oidc.ca_file)
    known = _discoveries.get(oidc)
    if known is None or known.expires_at <= monotonic():
        try:
            endpoints = _discover(oidc.issuer, transport)
            known = _Discovery(monotonic() + DISCOVERY_CACHE_SECONDS, endpoints)
        except (ProtocolError, OutboundFailed) as error:
            known = _Discovery(monotonic() + DISCOVERY_RETRY_SECONDS, failure=str(error))
        _discoveries[oidc] = known
    if known.endpoints is None:
        raise ProtocolError(known.failure)
    # Only this redirect URI is registered at the provider, whichever host the browser has asked.
    callback_url = f"{settings.PUBLIC_URL}{reverse('oidc_callback')}"
    # Installations rely on an unencoded secret if their provider offers only HTTP Basic authentication.
    encodes_basic = known.endpoints["posts_secret"]
    return Client(oidc.issuer, oidc.client_id, callback_url, known.endpoints, transport, encodes_basic=encodes_basic)


def fetch_claims(code: str, verifier: str) -> Claims:
    """Redeem a code, and return the user's claims.

    Raises:
        ProtocolError, OutboundFailed: the provider gave no valid response.
        NotPermitted: the user lacks a required claim.
    """
    oidc = settings.SIGN_IN.oidc
    assert oidc is not None
    client = make_client()
    grant = client.redeem(code, verifier=verifier, secret=oidc.client_secret)
    claims = grant.claims
    _check_id_token(client, claims)
    required = dict(oidc.required_claims)
    if not _is_verified(claims) or claims_refusal(claims, required):
        claims = client.add_user_info(grant)
    if refusal := claims_refusal(claims, required):
        raise NotPermitted(refusal)
    return claims


def _discover(issuer: str, transport: _OperatorTransport) -> dict[str, Any]:
    metadata = transport.fetch_json(issuer + DISCOVERY_PATH)
    try:
        endpoints = read_endpoints(metadata, issuer, partial(_require_https, issuer))
    except WrongIssuer as error:
        raise ProtocolError(f"FLOWPLANE_OIDC_ISSUER is {issuer}, but the provider says {str(error)!r}.") from error
    if "client_secret_basic" not in str(metadata.get("token_endpoint_auth_methods_supported")):
        endpoints["posts_secret"] = True
    return endpoints


def _require_https(issuer: str, url: str) -> str:
    """Return an endpoint's URL. It may lack TLS only if the issuer does."""
    if not url.startswith(("https://", f"{issuer.partition(':')[0]}://")):
        raise ProtocolError(f"The discovery document names the endpoint {url!r}, which is no https address.")
    return url


def _check_id_token(client: Client, claims: Claims) -> None:
    # Accounts may be linked at a provider whose subjects are numbers, or whose clock is ahead. They must stay usable.
    checked = {name: claims[name] for name in ("iss", "aud", "azp", "exp") if claims.get(name) is not None}
    checked["sub"] = str(claims.get("sub") or "")
    client.check_claims(checked, nonce=None, leeway_seconds=0)
    try:
        verify_jti(claims)
    except OAuth2Error as error:
        raise ProtocolError("The ID token has been used before.") from error


class CompanyProvider(OpenIDConnectProvider):
    """Reduces the claims to an identity and an address."""

    def extract_uid(self, data: Claims) -> str:
        """Return `<issuer>:<subject>`, as digests. A subject alone may mean somebody else at the next provider."""
        issuer = self.app.settings["issuer"]
        return ":".join(hashlib.sha256(text.encode()).hexdigest() for text in (issuer, f"{issuer} {data['sub']}"))

    def extract_extra_data(self, data: Claims) -> Claims:
        """Keep no claims."""
        return {}

    def extract_common_fields(self, data: Claims) -> Claims:
        """Keep no name or picture."""
        return {}

    def extract_email_addresses(self, data: Claims) -> list[EmailAddress]:
        """Return the address, if there is a valid one."""
        address = address_in(data)
        return [EmailAddress(email=address, verified=_is_verified(data), primary=True)] if address else []


def _is_verified(claims: Claims) -> bool:
    """Return whether the provider vouches for the address, or the operator for the provider."""
    oidc, address, answer = settings.SIGN_IN.oidc, address_in(claims), is_address_verified(claims)
    assert oidc is not None
    may_override = answer is None or oidc.trusts_unverified
    return bool(address and (answer or (may_override and is_in_domains(address, oidc.trusted_domains))))
