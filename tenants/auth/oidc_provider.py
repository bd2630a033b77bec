"""The OpenID Connect protocol: allauth's client, with the checks that it leaves out."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass
from functools import cached_property
from time import monotonic
from typing import Any
from urllib.parse import quote_plus

import requests
from allauth.account.models import EmailAddress
from allauth.core.exceptions import ImmediateHttpResponse
from allauth.socialaccount.providers.oauth2.client import OAuth2Error
from allauth.socialaccount.providers.openid_connect.provider import OpenIDConnectProvider
from allauth.socialaccount.providers.openid_connect.views import OpenIDConnectOAuth2Adapter
from django.conf import settings
from django.http import HttpRequest
from django.urls import reverse

from tenants.auth.accounts import refusal_page
from tenants.auth.sign_up import is_in_domains
from tenants.federation.claims import Claims, address_in, claims_refusal, is_address_verified, with_details
from tenants.federation.oidc import CLIENT_REFUSALS

DISCOVERY_CACHE_SECONDS = 300
DISCOVERY_RETRY_SECONDS = 5


@dataclass(frozen=True, slots=True)
class _Discovery:
    """The provider's discovery document, or the reason why there is none."""

    expires_at: float
    document: Claims | None = None
    failure: str = ""


# By provider settings. Two threads may fetch at once, which is cheaper than making one wait for the other.
_discoveries: dict[object, _Discovery] = {}


class CompanyClient(OpenIDConnectOAuth2Adapter):
    """Talks to the provider. The ID token comes straight from it over TLS, which replaces a check of its signature."""

    @cached_property
    def openid_config(self) -> Claims:
        """The discovery document. The process remembers a failure too, so that a queue of sign-ins fails at once."""
        known = _discoveries.get(settings.SIGN_IN.oidc)
        if known is None or known.expires_at <= monotonic():
            try:
                document = self._discover()
                known = _Discovery(monotonic() + DISCOVERY_CACHE_SECONDS, document)
            except (OAuth2Error, requests.RequestException) as error:
                known = _Discovery(monotonic() + DISCOVERY_RETRY_SECONDS, failure=str(error))
            _discoveries[settings.SIGN_IN.oidc] = known
        if known.document is None:
            raise OAuth2Error(known.failure)
        return known.document

    def _discover(self) -> Claims:
        """Fetch the document, and check that it belongs to the configured issuer (OpenID Connect Discovery, 4.3)."""
        try:
            document: Claims = super().openid_config
        except AttributeError:
            raise OAuth2Error("The discovery document is not a JSON object.") from None
        issuer = settings.SIGN_IN.oidc.issuer  # type: ignore[union-attr]
        if str(document.get("issuer")).rstrip("/") != issuer:
            raise OAuth2Error(f"FLOWPLANE_OIDC_ISSUER is {issuer}, but the provider says {document.get('issuer')!r}.")
        schemes = ("https://", f"{issuer.partition(':')[0]}://")
        endpoints = {"authorization_endpoint": None, "token_endpoint": None, "userinfo_endpoint": issuer}
        for name, default in endpoints.items():
            if not str(document.get(name, default)).startswith(schemes):
                raise OAuth2Error(f"The discovery document has no https address in {name}.")
        return {"jwks_uri": ""} | document

    def get_callback_url(self, request: HttpRequest, app: Any) -> str:
        """Return the one redirect URI that is registered at the provider, whichever host was asked."""
        return f"{settings.PUBLIC_URL}{reverse('oidc_callback')}"

    def get_access_token_data(
        self, request: HttpRequest, app: Any, client: Any, pkce_code_verifier: str | None = None
    ) -> Any:
        """Redeem the code. Discovery does not say how this client must send its secret, so both ways are tried."""
        try:
            return super().get_access_token_data(request, app, client, pkce_code_verifier)
        except OAuth2Error as error:
            if not any(code in str(error) for code in CLIENT_REFUSALS):
                raise
        client.basic_auth = not client.basic_auth
        if client.basic_auth:
            # allauth leaves out this encoding (RFC 6749, 2.3.1).
            client.consumer_key = quote_plus(app.client_id)
            client.consumer_secret = quote_plus(app.secret)
        return super().get_access_token_data(request, app, client, pkce_code_verifier)

    def complete_login(self, request: HttpRequest, app: Any, token: Any, **kwargs: Any) -> Any:
        """Read the claims from the ID token, and from the UserInfo endpoint if that leaves the address in doubt."""
        claims = self._decode_id_token(app, kwargs["response"].get("id_token", ""))
        if not claims.get("sub"):
            raise OAuth2Error("The ID token has no subject.")
        required = dict(settings.SIGN_IN.oidc.required_claims)  # type: ignore[union-attr]
        if (not _is_verified(claims) or claims_refusal(claims, required)) and "userinfo_endpoint" in self.openid_config:
            details = self._fetch_user_info(token.token)
            if not isinstance(details, dict) or details.get("sub") != claims["sub"]:
                raise OAuth2Error("The UserInfo response is about another subject than the ID token.")
            claims = with_details(claims, details)
        if refusal := claims_refusal(claims, required):
            raise ImmediateHttpResponse(refusal_page(request, "You cannot sign in", refusal))
        return self.get_provider().sociallogin_from_response(request, claims)  # type: ignore[no-untyped-call]

    def _decode_id_token(self, app: Any, id_token: str) -> Claims:
        """Check the expiry's presence and the authorized party too (OpenID Connect Core, 3.1.3.7)."""
        claims: Claims = super()._decode_id_token(app, id_token)
        if "exp" not in claims:
            raise OAuth2Error("The ID token has no expiry.")
        if claims.get("azp") not in (None, app.client_id):
            raise OAuth2Error("The ID token was issued to another client.")
        return claims


class CompanyProvider(OpenIDConnectProvider):
    """Reduces the claims to an identity and an address."""

    oauth2_adapter_class = CompanyClient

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
