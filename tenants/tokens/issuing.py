"""Issues access tokens to credentials, and for a cluster's view."""

from __future__ import annotations

import re
import uuid
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.db.models import Q, Subquery
from django.db.models.functions import Now

from common.errors import NotFound, Temporary
from flowplane_shared.job_types import LIMITED_SCOPE, LIMITED_SUFFIX, REVISION_CLAIM
from tenants.actor import Actor
from tenants.cluster_scopes import KNOWN_SCOPES
from tenants.errors import DEBT_REASON, InvalidClient, InvalidScope, InvalidTarget
from tenants.models import Audience, Credential, CredentialSecret
from tenants.roles import VIEW_SCOPES, Permission
from tenants.scoping import scope
from tenants.tokens.keys import encode, signing_keys
from tenants.tokens.peppers import is_digest_of, renew_digest
from tenants.tokens.secret_values import CLIENT_ID
from tenants.tokens.standing import CLOSING, live_secrets, suspension_of

# "Last used" is only informational. Updating it once a minute avoids a write for every token of a busy client.
LAST_USE_RESOLUTION = timedelta(minutes=1)
# A token for a view serves one request. The rest is for an engine whose clock is ahead.
VIEW_TOKEN_SECONDS = 60

NO_KEY = "No token can be issued yet: the installation is still creating its signing key."
# OAuth libraries send these by default. They name no permission, so they neither widen nor narrow a token.
_NEUTRAL_SCOPE = re.compile(
    r"openid|profile|email|offline_access|\*|(.*/)?\.default|(?i:(zeebe|operate|tasklist|optimize|console),?)+"
)


@dataclass(frozen=True, slots=True)
class IssuedToken:
    """An access token as returned by the token endpoint."""

    access_token: str = field(repr=False)
    expires_in: int
    scope: str


def issue_token(
    *,
    client_id: str,
    client_secret: str,
    audience: str,
    source_address: str,
    scopes: Collection[str] = (),
    throttle: Callable[[str], None] | None = None,
) -> IssuedToken:
    """Exchange a client's id and secret for an access token. Needs a transaction.

    Args:
        audience: a cluster's id or the REST API's URL. "" means the credential's own audience.
        scopes: the requested scopes. Empty means all of the credential's scopes.
        throttle: called with the secret's id after authentication. Raises to refuse the token.

    Raises:
        InvalidClient: unknown client, wrong secret, disabled, expired or revoked; always the same message. Only a valid
            secret learns that its organization or cluster is suspended.
        InvalidTarget: the client is not for this audience, or its cluster is deleted.
        InvalidScope: the credential lacks one of the scopes.
        Temporary: the installation has no signing key yet.
    """
    secret = _authenticate(client_id, client_secret)
    if throttle:
        throttle(str(secret.pk))
    return issue_for(secret, audience, scopes, source_address, settings.TOKEN_LIFETIME_SECONDS)


def without_neutral(scopes: Collection[str]) -> set[str]:
    """Return the requested scopes that mean something here."""
    return {name for name in scopes if not _NEUTRAL_SCOPE.fullmatch(name)}


def issue_for(
    secret: CredentialSecret, audience: str, scopes: Collection[str], source_address: str, lifetime_seconds: int
) -> IssuedToken:
    """Return a token for a client that has authenticated."""
    credential = secret.credential
    target = _target(credential, audience)
    granted = _granted_scope(credential, scopes)
    issued = _sign(credential, target, secret, granted, lifetime_seconds)
    _record_use(secret, source_address)
    return issued


def _authenticate(client_id: str, client_secret: str) -> CredentialSecret:
    """Return the matching active secret. Does as many comparisons for an unknown client as for a known one."""
    found = None
    candidates = _active_secrets(client_id)
    for candidate in candidates:
        if is_digest_of(client_secret, candidate.digest):
            found = candidate
    if not candidates:
        is_digest_of(client_secret, "")
    if found is None:
        raise InvalidClient("The client is unknown, its secret is wrong, or it is disabled, expired or revoked.")
    scope(organization_id=found.organization_id)
    renew_digest(found, client_secret)
    return found


def _active_secrets(client_id: str) -> list[CredentialSecret]:
    if not CLIENT_ID.fullmatch(client_id):
        return []
    scope(presented=client_id)
    return list(live_secrets(client_id))


def _target(credential: Credential, audience: str) -> list[str]:
    """Return the token's `aud` claim."""
    if credential.audience_id is None:
        if audience in ("", settings.API_AUDIENCE):
            return [str(settings.API_AUDIENCE)]
    elif audience in ("", str(credential.audience_id)):
        if found := _find_open_audience(credential.audience_id):
            if credential.is_limited_to_job_types:
                return found.list_values(LIMITED_SUFFIX)
            # An engine that would ignore the scopes refuses this audience.
            return found.list_values("/scoped" if credential.scopes else "")
        raise InvalidTarget("This client's cluster has been deleted.")
    raise InvalidTarget("This client cannot get tokens for that audience. Omit the audience, or use the client's own.")


def _granted_scope(credential: Credential, scopes: Collection[str]) -> str:
    """Return the token's `scope` claim, or "" for a cluster's unrestricted credential."""
    requested = without_neutral(scopes)
    if credential.audience_id is not None:
        # Clients of engines send the scopes of other token issuers.
        requested &= {*Permission, *KNOWN_SCOPES}
        # A worker's settings need not change when its credential is limited.
        if credential.is_limited_to_job_types and "jobs:work" in requested:
            requested = requested - {"jobs:work"} | {LIMITED_SCOPE}
        if requested and not credential.scopes:
            raise InvalidScope("This credential has full access to its engine and cannot be narrowed. Omit the scope.")
    if missing := sorted(requested - set(credential.scopes)):
        raise InvalidScope(
            f"This credential lacks the scope '{missing[0]}'. "
            f"Choose from these, separated by spaces: {' '.join(credential.scopes)}"
        )
    return " ".join(sorted(requested or credential.scopes))


def _find_open_audience(audience_id: UUID) -> Audience | None:
    audience = Audience.objects.filter(pk=audience_id, closed_at=None).first()
    if audience and audience.is_suspended:
        raise InvalidClient("An operator has suspended this client's cluster. The console says why.")
    return audience


def _record_use(secret: CredentialSecret, source_address: str) -> None:
    """Record when and from where the secret was last used, at most once a minute for each row."""
    stale = Q(last_used_at=None) | Q(last_used_at__lt=Now() - LAST_USE_RESOLUTION)
    Credential.objects.filter(stale, pk=secret.credential_id).update(
        last_used_at=Now(), last_used_address=source_address
    )
    CredentialSecret.objects.filter(stale, pk=secret.pk).update(last_used_at=Now())


def _sign(
    credential: Credential, target: list[str], secret: CredentialSecret, granted: str, lifetime_seconds: int
) -> IssuedToken:
    keys = signing_keys().annotate(now=Now(), suspension=Subquery(suspension_of(credential.organization_id)))
    found = keys.values_list("kid", "now", "suspension").first()
    if found is None:
        raise Temporary(NO_KEY)
    kid, now, suspension = found
    if suspension == CLOSING:
        raise InvalidClient("This client's organization is being closed.")
    if suspension == DEBT_REASON:
        raise InvalidClient("This client's organization is suspended until it has paid. The console says more.")
    if suspension:
        raise InvalidClient("An operator has suspended this client's organization. The console says why.")
    issued_at = int(now.timestamp())
    if credential.expires_at is not None:
        # Engines verify tokens offline, so a token must not outlive its credential.
        lifetime_seconds = max(1, min(lifetime_seconds, int(credential.expires_at.timestamp()) - issued_at))
    claims = {
        "iss": settings.API_URL,
        "sub": credential.client_id,
        "client_id": credential.client_id,
        "azp": credential.client_id,
        "aud": target,
        "iat": issued_at,
        "exp": issued_at + lifetime_seconds,
        "jti": uuid.uuid4().hex,
        # Lets the REST API reject a token as soon as its secret is revoked.
        "sid": str(secret.pk),
    }
    if credential.audience_id is None:
        # The REST API uses this to scope its queries. Engines do not need it.
        claims["org"] = str(credential.organization_id)
    if last_revocation := max(credential.revocation_number, secret.revocation_number):
        claims["rev"] = last_revocation
    if credential.is_limited_to_job_types:
        claims[REVISION_CLAIM] = credential.job_types_revision
    if granted:
        claims["scope"] = granted
    # Clients of engines fail if the response has another scope than their request.
    shown = "" if credential.audience_id else granted
    return IssuedToken(access_token=encode(kid, claims), expires_in=lifetime_seconds, scope=shown)


def issue_view_token(actor: Actor, audience_id: UUID, identity: Collection[str] = ()) -> str:
    """Return a short-lived token that opens only a cluster's view, with the actor's share of its scopes. One query.

    `identity` has further scopes, which name the member.

    Raises:
        NotFound: the audience belongs to another organization.
        Temporary: the installation has no signing key yet.
    """
    audiences = Audience.objects.for_organization(actor.organization).filter(pk=audience_id)
    keys = signing_keys().annotate(
        now=Now(),
        version=Subquery(audiences.values("token_version")),
        oldest=Subquery(audiences.values("oldest_running_version")),
    )
    found = keys.values_list("kid", "now", "version", "oldest").first()
    if found is None:
        raise Temporary(NO_KEY)
    kid, now, version, oldest = found
    if version is None:
        raise NotFound("There is no such cluster in this organization.")
    issued_at = int(now.timestamp())
    claims = {
        "iss": settings.API_URL,
        "sub": actor.principal_id,
        "aud": Audience(pk=audience_id, token_version=version, oldest_running_version=oldest).list_values("/view"),
        "iat": issued_at,
        "exp": issued_at + VIEW_TOKEN_SECONDS,
        "scope": " ".join([*sorted(actor.permissions & VIEW_SCOPES), *identity]),
    }
    return encode(kid, claims)


def issue_self_test_token(audience: str) -> str:
    """Return a short-lived token for the temporary cluster of a region's self-test, which has no credentials.

    Raises:
        Temporary: the installation has no signing key yet.
    """
    found = signing_keys().annotate(now=Now()).values_list("kid", "now").first()
    if found is None:
        raise Temporary(NO_KEY)
    kid, now = found
    issued_at = int(now.timestamp())
    claims = {
        "iss": settings.API_URL,
        "sub": "self-test",
        "aud": [audience],
        "iat": issued_at,
        "exp": issued_at + VIEW_TOKEN_SECONDS,
    }
    return encode(kid, claims)
