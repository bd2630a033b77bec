"""Hashes secrets with a pepper. The first pepper hashes new secrets, and all are tried on a presented one."""

from __future__ import annotations

import hmac
from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime
from uuid import UUID

from cryptography.fernet import InvalidToken
from django.conf import settings
from django.db.models import Model, QuerySet

from common.errors import Conflict
from common.key_lists import split_keys
from tenants.models import CredentialSecret, FirstPepper, Invitation, OperatorToken, ScimToken, User
from tenants.scoping import scope
from tenants.tokens.fingerprints import fingerprint_of
from tenants.tokens.secret_values import decrypt, encrypt


def list_peppers() -> list[str]:
    """Return the peppers, beginning with the current one."""
    return split_keys(settings.CREDENTIAL_PEPPER)


def current_pepper_id() -> str:
    """Return the fingerprint to store beside a new digest."""
    return fingerprint_of(list_peppers()[0])


def digest(text: str) -> str:
    """Return the keyed hash with which a secret or an invitation token is stored."""
    return _hash(list_peppers()[0], text)


def list_digests(text: str) -> list[str]:
    """Return every hash with which a secret may have been stored, beginning with the current one."""
    return [_hash(pepper, text) for pepper in list_peppers()]


def is_digest_of(text: str, stored: str) -> bool:
    """Return whether a stored hash is that of this secret."""
    return any(hmac.compare_digest(stored.lower(), presented) for presented in list_digests(text))


def find_presented[Row: Model](rows: QuerySet[Row], field: str, text: str) -> Row | None:
    """Return the row with a secret's hash, and give access to only that row. Two statements for each pepper tried."""
    for presented in list_digests(text):
        scope(presented=presented)
        if row := rows.filter(**{field: presented}).first():
            return row
    return None


def renew_digest(row: CredentialSecret | ScimToken | OperatorToken, text: str) -> None:
    """Store a presented secret with the current pepper, unless it has that."""
    renewed = digest(text).upper() if row.digest.isupper() else digest(text)
    if renewed != row.digest:
        unchanged = type(row)._base_manager.filter(pk=row.pk, digest=row.digest)
        unchanged.update(digest=renewed, pepper_id=current_pepper_id())


def invitation_token(invitation_id: UUID, expires_at: datetime, pepper: str = "") -> str:
    """Derive an invitation's token from its row and the pepper, so that the token need not be stored.

    Changing the expiry changes the token and invalidates the old one.
    """
    return _hash(pepper or list_peppers()[0], f"invitation {invitation_id} {expires_at.timestamp():.6f}")


def find_invitation_pepper(row: Invitation) -> str:
    """Return the pepper with which an invitation was issued, or "" if that was removed."""
    for pepper in list_peppers():
        if _hash(pepper, invitation_token(row.pk, row.expires_at, pepper)) == row.token_digest:
            return pepper
    return ""


def token_of(row: Invitation) -> str:
    """Return the token of a stored invitation."""
    return invitation_token(row.pk, row.expires_at, find_invitation_pepper(row))


def keep_first_pepper() -> None:
    """Store the installation's first pepper, once. Needs the system role.

    Raises:
        Conflict: it is not known which of several peppers has hashed the existing secrets.
    """
    pepper, *others = list_peppers()
    if others and not FirstPepper.objects.exists() and User.objects.exists():
        raise Conflict("It is not known which of the peppers has hashed the existing secrets.")
    values = {"fingerprint": fingerprint_of(pepper), "value_sealed": encrypt(pepper)}
    FirstPepper.objects.get_or_create(pk=1, defaults=values)


def lasting_digest(text: str) -> str:
    """Return a hash that no rotation changes, for a text that nobody may ever present again. One query."""
    return _hash(_load_first_pepper(), text)


def lasting_digests(texts: Iterable[str]) -> list[str]:
    """Return the `lasting_digest` of each text. One query."""
    pepper = _load_first_pepper()
    return [_hash(pepper, text) for text in texts]


def _load_first_pepper() -> str:
    configured = {fingerprint_of(pepper): pepper for pepper in list_peppers()}
    if first := FirstPepper.objects.first():
        with suppress(InvalidToken):
            return configured.get(first.fingerprint) or decrypt(first.value_sealed)
    return list_peppers()[-1]


def _hash(pepper: str, text: str) -> str:
    # Accept any input, even a lone surrogate. It simply matches nothing.
    return hmac.digest(pepper.encode(), text.encode(errors="surrogatepass"), "sha256").hex()
