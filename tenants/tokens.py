"""Access tokens: client secrets, signing keys, issuing and verification.

Engines verify tokens offline with the public keys, so a private key gives access to every engine. Private keys are
encrypted with the installation's master key and are never shared.
"""

from __future__ import annotations

import hashlib
import hmac
import json
import re
import secrets
import string
import uuid
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Any, cast
from uuid import UUID

from cryptography.fernet import Fernet, MultiFernet
from django.conf import settings
from django.db import connection, transaction
from django.db.models import Case, Exists, F, OuterRef, Q, QuerySet, Subquery, Value, When
from django.db.models.functions import Greatest, Now
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import RSAKey

from common.errors import NotFound, Temporary
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.errors import BeingClosed, InvalidClient, InvalidScope, InvalidTarget, InvalidToken, OrganizationSuspended
from tenants.models import Audience, Credential, CredentialSecret, Organization, SigningKey
from tenants.roles import API_SCOPES, VIEW_SCOPES, Permission
from tenants.scoping import scope

ALGORITHM = "RS256"
KEY_BITS = 2048
# A new key reaches every region within seconds. This is checked after one minute and again five minutes later. Engines
# reload their copy of the keys when they see an unknown key.
ACTIVATION_DELAY = timedelta(minutes=10)
# Engine hosts' clocks may run behind, so a key stays published this long after its last token expires.
RETIREMENT_SLACK = timedelta(minutes=10)
# "Last used" is only informational. Updating it once a minute avoids a write for every token of a busy client.
LAST_USE_RESOLUTION = timedelta(minutes=1)
# A token for a view serves one request. The rest is for an engine whose clock is ahead.
VIEW_TOKEN_SECONDS = 60

# Stands for the reason of a suspension, which never has a line break.
_CLOSING = "closing\n"
_NO_KEY = "No token can be issued yet: the installation is still creating its signing key."
_ALPHABET = string.ascii_letters + string.digits
_CLIENT_ID = re.compile(r"[A-Za-z0-9_-]{1,40}")
_KEY_ID = re.compile(r"[0-9a-f]{32}")
SECRET_PREFIX_LENGTH = 12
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


# --- Secrets -------------------------------------------------------------------------------------------------------


def new_client_id() -> str:
    """Generate a client id, which is public."""
    return "fpc_" + _random(20)


def new_secret() -> str:
    """Generate a secret of 40 random characters. With 238 bits, a fast keyed hash is enough to store it."""
    return "fps_" + _random(40)


def new_operator_token() -> str:
    """Generate a token for the operator API, as strong as a secret."""
    return "fpo_" + _random(40)


def digest(text: str) -> str:
    """Return the keyed hash used to store and look up a secret or an invitation token."""
    # Accept any input, even a lone surrogate. It simply matches nothing.
    return hmac.new(
        settings.CREDENTIAL_PEPPER.encode(), text.encode(errors="surrogatepass"), hashlib.sha256
    ).hexdigest()


def invitation_token(invitation_id: UUID, expires_at: datetime) -> str:
    """Derive an invitation's token from its row and the pepper, so that the token need not be stored.

    Changing the expiry changes the token and invalidates the old one.
    """
    return digest(f"invitation {invitation_id} {expires_at.timestamp():.6f}")


def _random(length: int) -> str:
    return "".join(secrets.choice(_ALPHABET) for _ in range(length))


# --- Signing keys --------------------------------------------------------------------------------------------------


def ensure_signing_key() -> None:
    """Create the first signing key if there is none. One statement if it exists. Needs the system role."""
    if _signing_keys().exists():
        return
    with transaction.atomic():
        _serialize_key_changes()
        if not _signing_keys().exists():
            _create_signing_key(database_now())


@transaction.atomic
def rotate_signing_key(*, revoke_old: bool = False) -> SigningKey:
    """Publish a new key that signs after `ACTIVATION_DELAY`. Older keys retire after their last token expires.

    Use `revoke_old` for compromised keys: the new key signs immediately and all others are unpublished. The API rejects
    their tokens immediately, and an engine does so from its next start. Needs the system role.
    """
    ensure_signing_key()
    _serialize_key_changes()
    key = _create_signing_key(database_now() + (timedelta() if revoke_old else ACTIVATION_DELAY))
    others = SigningKey.objects.exclude(pk=key.pk)
    if revoke_old:
        others.filter(_not_retired()).update(retires_at=Now())
    else:
        last_token_expires = key.activates_at + timedelta(seconds=settings.TOKEN_LIFETIME_SECONDS)
        others.filter(retires_at=None).update(retires_at=last_token_expires + RETIREMENT_SLACK)
    return key


def public_jwks() -> dict[str, Any]:
    """Return the JWK set of every public key that may sign a valid token, now or soon. One query."""
    published = SigningKey.objects.filter(_not_retired()).order_by("activates_at", "kid")
    return {"keys": list(published.values_list("public_jwk", flat=True))}


def engine_keys() -> dict[str, Any]:
    """Return the public keys and accepted issuers that engines use to verify tokens. One query."""
    return public_jwks() | {"issuers": [settings.API_URL, *settings.FORMER_API_URLS]}


def _create_signing_key(activates_at: datetime) -> SigningKey:
    kid = uuid.uuid4().hex
    pair = RSAKey.generate_key(KEY_BITS, parameters={"kid": kid, "use": "sig", "alg": ALGORITHM})
    return SigningKey.objects.create(
        kid=kid,
        public_jwk=pair.as_dict(private=False),
        private_sealed=_cipher().encrypt(json.dumps(pair.as_dict(private=True)).encode()),
        activates_at=activates_at,
    )


def _serialize_key_changes() -> None:
    """Let one process at a time change the signing keys, until its transaction ends."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext('flowplane.signing_keys'))")


def _signing_keys() -> Any:
    """Return the keys that may sign, starting with the current one: the newest active key.

    If the database's clock went back and no key is active, the next key to activate comes first.
    """
    keys = SigningKey.objects.filter(_not_retired()).annotate(active_from=Greatest(F("activates_at"), Now()))
    return keys.order_by("active_from", "-activates_at", "-kid")


def _not_retired() -> Q:
    return Q(retires_at=None) | Q(retires_at__gt=Now())


def _cipher() -> MultiFernet:
    return MultiFernet([Fernet(key) for key in settings.MASTER_KEYS])


@lru_cache(maxsize=16)
def _private_key(kid: str) -> RSAKey:
    """Decrypt a private key. Cached per process, because the key for an id never changes."""
    sealed = SigningKey.objects.values_list("private_sealed", flat=True).get(pk=kid)
    return RSAKey.import_key(json.loads(_cipher().decrypt(bytes(sealed))))


@lru_cache(maxsize=16)
def _public_key(kid: str) -> RSAKey:
    return RSAKey.import_key(SigningKey.objects.values_list("public_jwk", flat=True).get(pk=kid))


# --- Issuing -------------------------------------------------------------------------------------------------------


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
    credential = secret.credential
    if throttle:
        throttle(str(secret.pk))
    target = _target(credential, audience)
    granted = _granted_scope(credential, scopes)
    issued = _sign(credential, target, secret, granted)
    _record_use(secret, source_address)
    return issued


def _authenticate(client_id: str, client_secret: str) -> CredentialSecret:
    """Return the matching active secret. Does as many comparisons for an unknown client as for a known one."""
    presented = digest(client_secret)
    found = None
    for candidate in _active_secrets(client_id):
        if hmac.compare_digest(candidate.digest, presented):
            found = candidate
    if found is None:
        hmac.compare_digest(presented, digest(client_id))
        raise InvalidClient("The client is unknown, its secret is wrong, or it is disabled, expired or revoked.")
    scope(organization_id=found.organization_id)
    return found


def _active_secrets(client_id: str) -> list[CredentialSecret]:
    if not _CLIENT_ID.fullmatch(client_id):
        return []
    scope(presented=client_id)
    return list(_live(client_id))


def _live(client_id: str) -> QuerySet[CredentialSecret]:
    live = Q(credential__expires_at=None) | Q(credential__expires_at__gt=Now())
    return CredentialSecret.objects.select_related("credential").filter(
        live,
        revoked_at=None,
        credential__client_id=client_id,
        credential__revoked_at=None,
        credential__disabled_at=None,
    )


def _target(credential: Credential, audience: str) -> str:
    """Return the token's `aud` claim."""
    if credential.audience_id is None:
        if audience in ("", settings.API_AUDIENCE):
            return str(settings.API_AUDIENCE)
    elif audience in ("", str(credential.audience_id)):
        if value := _open_audience_value(credential.audience_id):
            return value
        raise InvalidTarget("This client's cluster has been deleted.")
    raise InvalidTarget("This client cannot get tokens for that audience. Omit the audience, or use the client's own.")


def _granted_scope(credential: Credential, scopes: Collection[str]) -> str:
    """Return the token's `scope` claim, or "" for an engine, which has no scopes."""
    requested = {name for name in scopes if not _NEUTRAL_SCOPE.fullmatch(name)}
    if credential.audience_id is not None:
        if requested & set(Permission):
            raise InvalidScope(
                "A cluster token gives full access to its engine and cannot be narrowed. Omit the scope."
            )
        return ""
    if missing := sorted(requested - set(credential.scopes)):
        raise InvalidScope(
            f"This credential lacks the scope '{missing[0]}'. "
            f"Choose from these, separated by spaces: {' '.join(credential.scopes)}"
        )
    return " ".join(sorted(requested or credential.scopes))


def _open_audience_value(audience_id: UUID) -> str:
    audience = Audience.objects.filter(pk=audience_id, closed_at=None).first()
    if audience and audience.is_suspended:
        raise InvalidClient("An operator has suspended this client's cluster. The console says why.")
    return audience.value if audience else ""


def _record_use(secret: CredentialSecret, source_address: str) -> None:
    """Record when and from where the secret was last used, at most once a minute for each row."""
    stale = Q(last_used_at=None) | Q(last_used_at__lt=Now() - LAST_USE_RESOLUTION)
    Credential.objects.filter(stale, pk=secret.credential_id).update(
        last_used_at=Now(), last_used_address=source_address
    )
    CredentialSecret.objects.filter(stale, pk=secret.pk).update(last_used_at=Now())


def _suspension_of(organization_id: UUID | OuterRef) -> QuerySet[Organization, str]:
    reason = Case(When(closes_at=None, then="suspension_reason"), default=Value(_CLOSING))
    return Organization.objects.filter(Q(pk=organization_id)).values_list(reason, flat=True)


def _sign(credential: Credential, target: str, secret: CredentialSecret, granted: str) -> IssuedToken:
    keys = _signing_keys().annotate(now=Now(), suspension=Subquery(_suspension_of(credential.organization_id)))
    found = keys.values_list("kid", "now", "suspension").first()
    if found is None:
        raise Temporary(_NO_KEY)
    kid, now, suspension = found
    if suspension == _CLOSING:
        raise InvalidClient("This client's organization is being closed.")
    if suspension:
        raise InvalidClient("An operator has suspended this client's organization. The console says why.")
    issued_at = int(now.timestamp())
    lifetime_seconds: int = settings.TOKEN_LIFETIME_SECONDS
    if credential.expires_at is not None:
        # Engines verify tokens offline, so a token must not outlive its credential.
        lifetime_seconds = max(1, min(lifetime_seconds, int(credential.expires_at.timestamp()) - issued_at))
    claims = {
        "iss": settings.API_URL,
        "sub": credential.client_id,
        "client_id": credential.client_id,
        "azp": credential.client_id,
        "aud": [target],
        "iat": issued_at,
        "exp": issued_at + lifetime_seconds,
        "jti": uuid.uuid4().hex,
        # Lets the REST API reject a token as soon as its secret is revoked.
        "sid": str(secret.pk),
    }
    if credential.audience_id is None:
        # The REST API uses this to scope its queries. Engines do not need it.
        claims["org"] = str(credential.organization_id)
    if granted:
        claims["scope"] = granted
    return IssuedToken(access_token=_encode(kid, claims), expires_in=lifetime_seconds, scope=granted)


def issue_view_token(actor: Actor, audience_id: UUID, identity: Collection[str] = ()) -> str:
    """Return a short-lived token that opens only a cluster's view, with the actor's share of its scopes. One query.

    `identity` has further scopes, which name the member.

    Raises:
        NotFound: the audience belongs to another organization.
        Temporary: the installation has no signing key yet.
    """
    audiences = Audience.objects.for_organization(actor.organization).filter(pk=audience_id)
    keys = _signing_keys().annotate(now=Now(), version=Subquery(audiences.values("token_version")))
    found = keys.values_list("kid", "now", "version").first()
    if found is None:
        raise Temporary(_NO_KEY)
    kid, now, version = found
    if version is None:
        raise NotFound("There is no such cluster in this organization.")
    issued_at = int(now.timestamp())
    claims = {
        "iss": settings.API_URL,
        "sub": actor.principal_id,
        "aud": [f"{Audience(pk=audience_id, token_version=version).value}/view"],
        "iat": issued_at,
        "exp": issued_at + VIEW_TOKEN_SECONDS,
        "scope": " ".join([*sorted(actor.permissions & VIEW_SCOPES), *identity]),
    }
    return _encode(kid, claims)


def _encode(kid: str, claims: dict[str, Any]) -> str:
    return jwt.encode({"alg": ALGORITHM, "kid": kid, "typ": "JWT"}, claims, _private_key(kid), algorithms=[ALGORITHM])


# --- Verifying REST API tokens -------------------------------------------------------------------------------------


def verify_api_token(token: str, *, source_address: str = "", request_id: str = "") -> Actor:
    """Return the actor for a REST API access token. One query, plus one statement to set the scope.

    The key, credential and secret are looked up on every call, so revocation is immediate. Needs a transaction.

    Raises:
        InvalidToken: forged, expired, for another audience, or its credential is no longer active.
    """
    claims, kid = _verified_claims(token)
    secret = _load_secret(claims, kid)
    if secret is None or secret.credential.audience_id is not None:
        raise InvalidToken("The credential of this access token was revoked, disabled or has expired.")
    credential = secret.credential
    granted = set(claims.get("scope", "").split()) & set(credential.scopes)
    return Actor(
        kind=PrincipalKind.CREDENTIAL,
        principal_id=str(credential.pk),
        label=credential.name,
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
    published = SigningKey.objects.filter(_not_retired(), pk=kid)
    rows = _live(claims["client_id"]).annotate(
        is_published=Exists(published), now=Now(), suspension=Subquery(_suspension_of(OuterRef("organization")))
    )
    found: Any = rows.filter(pk=claims["sid"]).first()  # the annotations are invisible to the type checker
    if found is None:
        return None
    if not found.is_published:
        raise InvalidToken(_NOT_VALID, internal="the key was revoked")
    if claims["exp"] <= found.now.timestamp():
        raise InvalidToken(_NOT_VALID, internal="expired")
    if not organization_id:
        scope(organization_id=found.organization_id)
        found.suspension = _suspension_of(found.organization_id).get()
    if found.suspension == _CLOSING:
        raise BeingClosed.of("organization")
    if found.suspension:
        raise OrganizationSuspended.because(found.suspension)
    return cast(CredentialSecret, found)


_NOT_VALID = "This access token is not valid here, or has expired. Request a new one from the token endpoint."


def _verified_claims(token: str) -> tuple[dict[str, Any], str]:
    """Verify the signature and return the claims and key id. Does not check that the key is still published."""
    try:
        decoded = jwt.decode(token, _key_of, algorithms=[ALGORITHM])
        _CLAIMS.validate(decoded.claims)
    except (JoseError, ValueError, TypeError, SigningKey.DoesNotExist) as error:
        raise InvalidToken(_NOT_VALID, internal=type(error).__name__) from error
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
        if not (has_types and _CLIENT_ID.fullmatch(claims["client_id"])):
            raise ValueError("malformed claim")
    except (ValueError, TypeError) as error:
        raise InvalidToken(_NOT_VALID, internal="claims") from error


def _is_api_audience(audience: Any) -> bool:
    """Return whether `aud`, a string or a list of strings, names the REST API exactly and not as a substring."""
    return bool(audience == settings.API_AUDIENCE or (isinstance(audience, list) and settings.API_AUDIENCE in audience))


def _key_of(token: Any) -> RSAKey:
    """Return the public key that the token names. Only the first use of each key runs a query."""
    kid = str(token.headers().get("kid", ""))
    if not _KEY_ID.fullmatch(kid):
        raise SigningKey.DoesNotExist
    return _public_key(kid)
