"""An organization's OpenID Connect provider. All requests to it obey the rules for outbound connections."""

from __future__ import annotations

from functools import partial
from typing import Any

from common.errors import InvalidRequest
from tenants import outbound, tokens
from tenants.errors import SignInRefused
from tenants.federation.claims import CLOCK_SKEW_SECONDS, Claims, address_in, is_address_verified
from tenants.federation.oidc_client import (
    DISCOVERY_PATH,
    Client,
    CodeRefused,
    InvalidIdToken,
    ProtocolError,
    WrongIssuer,
    read_endpoints,
)
from tenants.models import IdentityProvider

_GOOGLE = "https://accounts.google.com"


def discover(issuer: str) -> dict[str, Any]:
    """Return the endpoints of an issuer without a final slash. Raises `InvalidRequest`."""
    clean_url = partial(outbound.clean_url, field="issuer", allows_http=issuer.startswith("http:"))
    try:
        return read_endpoints(outbound.fetch_json(issuer + DISCOVERY_PATH), issuer, clean_url)
    except outbound.OutboundFailed as error:
        raise InvalidRequest(f"The discovery document cannot be read. {error.message}", field="issuer") from error
    except WrongIssuer as error:
        message = f"The provider reports its issuer as {str(error)!r}. Enter that issuer."
        raise InvalidRequest(message, field="issuer") from error
    except ProtocolError as error:
        raise InvalidRequest(str(error), field="issuer") from error


def build_request(provider: IdentityProvider, state: str) -> dict[str, str]:
    """Return the query that starts a sign-in."""
    query = _make_client(provider).build_request(state=state, verifier=_verifier(state), scopes=provider.scopes)
    return {**query, "nonce": state}


def read_answer(provider: IdentityProvider, state: str, answer: dict[str, Any]) -> Claims:
    """Redeem the answer's code. Raises `OutboundFailed`, `SignInRefused`."""
    if answer.get("state") != state:
        raise SignInRefused("The provider's answer belongs to another sign-in. Try again.")
    if "code" not in answer:
        raise SignInRefused(f"The provider did not sign you in. It says {answer.get('error', '')[:64]!r}.")
    try:
        claims = _fetch_claims(provider, state, answer["code"])
    except CodeRefused as error:
        raise SignInRefused(
            f"The provider's token endpoint says {str(error)!r}. Try again, or "
            "ask the organization’s owner to check the client ID and secret."
        ) from error
    except InvalidIdToken as error:
        raise SignInRefused(f"{error} Tell the organization’s owner.") from error
    except ProtocolError as error:
        raise SignInRefused(str(error)) from error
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


def _make_client(provider: IdentityProvider) -> Client:
    return Client(provider.issuer, provider.client_id, provider.callback_url, provider.endpoints, transport=outbound)


def _fetch_claims(provider: IdentityProvider, state: str, code: str) -> Claims:
    client = _make_client(provider)
    secret = tokens.decrypt(bytes(provider.secret_sealed or b""))
    grant = client.redeem(code, verifier=_verifier(state), secret=secret)
    client.check_claims(grant.claims, nonce=state, leeway_seconds=CLOCK_SKEW_SECONDS)
    wanted = set(provider.required_claims)
    if provider.group_mappings:
        wanted.add(provider.groups_claim)
    if wanted <= set(grant.claims) and _vouches(provider, grant.claims):
        return grant.claims
    return client.add_user_info(grant)
