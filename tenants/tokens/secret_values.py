"""Generates secrets, and encrypts them for storage."""

from __future__ import annotations

import re
import secrets
import string
from collections import Counter
from contextlib import suppress
from typing import Any

from cryptography.fernet import Fernet, InvalidToken, MultiFernet
from django.apps import apps
from django.conf import settings
from django.db.models import QuerySet
from django.db.models.functions import Now

from tenants.models import FirstPepper, SigningKey
from tenants.tokens.fingerprints import fingerprint_of

_ALPHABET = string.ascii_letters + string.digits
CLIENT_ID = re.compile(r"[A-Za-z0-9_-]{1,40}")
SECRET_PREFIX_LENGTH = 12


def new_client_id() -> str:
    """Generate a client id, which is public."""
    return "fpc_" + random_text(20)


def new_secret() -> str:
    """Generate a secret of 40 random characters. With 238 bits, a fast keyed hash is enough to store it."""
    return "fps_" + random_text(40)


def new_operator_token() -> str:
    """Generate a token for the operator API, as strong as a secret."""
    return "fpo_" + random_text(40)


def random_text(length: int) -> str:
    """Generate letters and digits that nobody can guess."""
    return "".join(secrets.choice(_ALPHABET) for _ in range(length))


def encrypt(text: str) -> bytes:
    """Encrypt a secret that Flowplane has to read again, with the first master key."""
    return _cipher().encrypt(text.encode())


def decrypt(encrypted: bytes | memoryview) -> str:
    """Decrypt what `encrypt` returned, with any master key."""
    return _cipher().decrypt(bytes(encrypted)).decode()


def reencrypt_all() -> None:
    """Encrypt every column named `*_sealed` with the first master key. Needs the system role."""
    for rows, name in _list_encrypted_columns():
        for key, encrypted in rows.values_list("pk", name):
            # One whose master key is gone must not block the others.
            with suppress(InvalidToken):
                renewed = _cipher().rotate(bytes(encrypted or b""))
                rows.filter(pk=key, **{name: encrypted}).update(**{name: renewed})


def count_encrypted() -> Counter[tuple[str, str]]:
    """Count the values in use by their master key's fingerprint, or "" if it is gone, and by their kind of row."""
    ciphers = {fingerprint_of(key): Fernet(key) for key in settings.MASTER_KEYS}
    counts: Counter[tuple[str, str]] = Counter()
    for rows, name in _list_encrypted_columns():
        if rows.model is FirstPepper:
            # It changes its master key together with the signing keys, and only they can be replaced after a loss.
            continue
        in_use = rows.exclude(retires_at__lte=Now()) if rows.model is SigningKey else rows
        for encrypted in filter(None, in_use.values_list(name, flat=True)):
            counts[_find_fingerprint(ciphers, bytes(encrypted)), str(rows.model._meta.verbose_name_plural)] += 1
    return counts


def _list_encrypted_columns() -> list[tuple[QuerySet[Any], str]]:
    fields = (field for model in apps.get_models() for field in model._meta.fields)
    return [(field.model._base_manager.all(), field.name) for field in fields if field.name.endswith("_sealed")]


def _find_fingerprint(ciphers: dict[str, Fernet], encrypted: bytes) -> str:
    for fingerprint, cipher in ciphers.items():
        with suppress(InvalidToken):
            # This checks the signature without decrypting.
            cipher.extract_timestamp(encrypted)
            return fingerprint
    return ""


def _cipher() -> MultiFernet:
    return MultiFernet([Fernet(key) for key in settings.MASTER_KEYS])
