"""The keys that sign access tokens."""

from __future__ import annotations

import json
import uuid
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Any

from django.conf import settings
from django.db import connection, transaction
from django.db.models import F, Q
from django.db.models.functions import Greatest, Now
from joserfc import jwt
from joserfc.jwk import RSAKey

from tenants.db_time import database_now
from tenants.models import SigningKey
from tenants.tokens.secret_values import decrypt, encrypt, reencrypt_all

ALGORITHM = "RS256"
KEY_BITS = 2048
# A new key reaches every region within seconds. This is checked after one minute and again five minutes later. Engines
# reload their copy of the keys when they see an unknown key.
ACTIVATION_DELAY = timedelta(minutes=10)
# Engine hosts' clocks may run behind, so a key stays published this long after its last token expires.
RETIREMENT_SLACK = timedelta(minutes=10)


def ensure_signing_key() -> None:
    """Create the first signing key if there is none. One statement if it exists. Needs the system role."""
    if signing_keys().exists():
        return
    with transaction.atomic():
        _serialize_key_changes()
        if not signing_keys().exists():
            _create_signing_key(database_now())


@transaction.atomic
def rotate_signing_key(*, revoke_old: bool = False) -> SigningKey:
    """Publish a new key that signs after `ACTIVATION_DELAY`. Older keys retire after their last token expires.

    Use `revoke_old` for compromised keys: the new key signs immediately and all others are unpublished. The API rejects
    their tokens immediately, and an engine does so within seconds. Needs the system role.
    """
    ensure_signing_key()
    _serialize_key_changes()
    reencrypt_all()
    key = _create_signing_key(database_now() + (timedelta() if revoke_old else ACTIVATION_DELAY))
    others = SigningKey.objects.exclude(pk=key.pk)
    if revoke_old:
        # With the present time, a clock that jumps back would publish them again.
        others.update(retires_at=datetime.fromtimestamp(0, UTC))
    else:
        last_token_expires = key.activates_at + timedelta(seconds=settings.TOKEN_LIFETIME_SECONDS)
        others.filter(retires_at=None).update(retires_at=last_token_expires + RETIREMENT_SLACK)
    return key


def has_new_signing_key(*, seconds: float) -> bool:
    """Return whether a key was created in the last seconds. One query."""
    return SigningKey.objects.filter(created_at__range=(Now() - timedelta(seconds=seconds), Now())).exists()


def public_jwks() -> dict[str, Any]:
    """Return the JWK set of every public key that may sign a valid token, now or soon. One query."""
    published = SigningKey.objects.filter(not_retired()).order_by("activates_at", "kid")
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
        private_sealed=encrypt(json.dumps(pair.as_dict(private=True))),
        activates_at=activates_at,
    )


def _serialize_key_changes() -> None:
    """Let one process at a time change the signing keys, until its transaction ends."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext('flowplane.signing_keys'))")


def signing_keys() -> Any:
    """Return the keys that may sign, starting with the current one: the newest active key.

    If the database's clock went back and no key is active, the next key to activate comes first.
    """
    keys = SigningKey.objects.filter(not_retired()).annotate(active_from=Greatest(F("activates_at"), Now()))
    return keys.order_by("active_from", "-activates_at", "-kid")


def not_retired() -> Q:
    """Select the keys that are still published."""
    return Q(retires_at=None) | Q(retires_at__gt=Now())


@lru_cache(maxsize=16)
def private_key(kid: str) -> RSAKey:
    """Decrypt a private key. Cached per process, because the key for an id never changes."""
    encrypted = SigningKey.objects.values_list("private_sealed", flat=True).get(pk=kid)
    return RSAKey.import_key(json.loads(decrypt(encrypted)))


@lru_cache(maxsize=16)
def public_key(kid: str) -> RSAKey:
    """Load a public key, once per process."""
    return RSAKey.import_key(SigningKey.objects.values_list("public_jwk", flat=True).get(pk=kid))


def encode(kid: str, claims: dict[str, Any]) -> str:
    """Sign the claims with this key."""
    return jwt.encode({"alg": ALGORITHM, "kid": kid, "typ": "JWT"}, claims, private_key(kid), algorithms=[ALGORITHM])
