"""The certificate and the key with which a tenant's setting identifies itself to a server."""

from __future__ import annotations

import base64
import math
import os
import secrets
import ssl
import tempfile
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.exceptions import InternalError, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat

from flowplane_engine.view.outbound.certificates import find_pem

if TYPE_CHECKING:
    from collections.abc import Iterator
    from datetime import datetime

    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes

_CLOCK_SKEW_SECONDS: Final = 300
# An encrypted key names its own number of rounds, and the view does nothing else until they are done.
_MAX_ROUNDS: Final = 2**21
_MAX_WORK: Final = 32 * _MAX_ROUNDS
_INTEGER = 0x02
_SEQUENCE = 0x30
_LONG_FORM = 0x80


def clean_pair(certificate: str, key: str, password: str) -> tuple[str, str]:
    """Return the chain, leaf first, and the decrypted key. Either text may have both. Raises `ValueError`."""
    private = _read_key(text := f"{key}\n{certificate}", password)
    try:
        chain = x509.load_pem_x509_certificates("\n".join(find_pem(text, "CERTIFICATE")).encode())
        chain.sort(key=lambda it: it.public_key() != private.public_key())
    except ValueError, UnsupportedAlgorithm, x509.InvalidVersion:
        raise ValueError("The client certificate must be PEM text, from BEGIN CERTIFICATE to its END.") from None
    if chain[0].public_key() != private.public_key():
        raise ValueError("The client key does not belong to the client certificate. Give the two that match.")
    certificate = b"".join(member.public_bytes(Encoding.PEM) for member in chain).decode()
    key = private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, serialization.NoEncryption()).decode()
    check_dates(certificate)
    load_pair(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), certificate, key)
    return certificate, key


def read_expiry(certificate: str) -> datetime:
    """Return when a clean chain's first certificate expires."""
    return x509.load_pem_x509_certificate(certificate.encode()).not_valid_after_utc


def check_dates(certificate: str) -> None:
    """Raise `ValueError` unless a clean chain's first certificate is valid now."""
    leaf = x509.load_pem_x509_certificate(certificate.encode())
    if (end := leaf.not_valid_after_utc).timestamp() < time.time():
        raise ValueError(f"The client certificate expired on {end:%Y-%m-%d at %H:%M} UTC. Give a new one.")
    if (start := leaf.not_valid_before_utc).timestamp() > time.time() + _CLOCK_SKEW_SECONDS:
        raise ValueError(f"The client certificate is not valid before {start:%Y-%m-%d at %H:%M} UTC. Give it then.")


def load_pair(context: ssl.SSLContext, certificate: str, key: str) -> None:
    """Have a context present a certificate. Raises `ValueError`."""
    # Python reads keys only from files, so this one gets a password that is never stored.
    password = secrets.token_hex().encode()
    encryption = serialization.BestAvailableEncryption(password)
    encrypted = _read_key(key, "").private_bytes(Encoding.PEM, PrivateFormat.PKCS8, encryption)
    with _as_file(certificate.encode()) as certificate_file, _as_file(encrypted) as key_file:
        try:
            context.load_cert_chain(certificate_file, key_file, password)
        except ssl.SSLError:
            raise ValueError("The client certificate is too weak. Use SHA-256, and EC or 2,048 bits of RSA.") from None


@contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    # A pod has no temporary folder, and macOS no files in memory.
    with os.fdopen(os.memfd_create("tls"), "w+b") if hasattr(os, "memfd_create") else tempfile.TemporaryFile() as file:
        file.write(content)
        file.flush()
        file.seek(0)
        yield f"/dev/fd/{file.fileno()}"


def _read_key(text: str, password: str) -> PrivateKeyTypes:
    if len(keys := find_pem(text, "PRIVATE KEY")) != 1:
        raise ValueError("The client key must be one key in PEM, from BEGIN PRIVATE KEY to its END.")
    is_encrypted = "ENCRYPTED" in keys[0]
    if is_encrypted and not password:
        raise ValueError("The client key is encrypted. Give its password.")
    try:
        if not _is_costly(keys[0]):
            return serialization.load_pem_private_key(keys[0].encode(), password.encode() if is_encrypted else None)
        problem = "Decrypting the client key takes too long. Give it with fewer rounds, or unencrypted."
    except ValueError, TypeError, UnsupportedAlgorithm, InternalError:
        problem = "The password does not open the client key." if is_encrypted else "The client key is not readable."
    raise ValueError(problem)


def _is_costly(pem: str) -> bool:
    """The only integers in an encrypted key's DER are the parameters of its encryption."""
    if "BEGIN ENCRYPTED" not in pem:
        return False
    rest = base64.b64decode("".join(line for line in pem.splitlines()[1:-1] if ":" not in line))
    numbers = [1]
    while rest[1:]:
        start = 2 + max(rest[1] - _LONG_FORM, 0)
        end = start + (int.from_bytes(rest[2:start]) or rest[1])
        if rest[0] == _INTEGER:
            numbers.append(int.from_bytes(rest[start:end]) or 1)
        rest = rest[start if rest[0] == _SEQUENCE else end :]
    return max(numbers) > _MAX_ROUNDS or math.prod(numbers) > _MAX_WORK
