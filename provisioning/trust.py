"""Files that let clients trust the installation's certificate authority in addition to the public ones."""

from __future__ import annotations

import contextlib
import hashlib
import logging
import os
import re
import ssl
import stat
import tempfile
import warnings
from datetime import datetime
from functools import lru_cache
from pathlib import Path
from uuid import uuid4

import certifi
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PublicFormat, pkcs12
from cryptography.utils import CryptographyDeprecationWarning

logger = logging.getLogger(__name__)

AUTHORITY = "ca.pem"
BUNDLE = "ca-bundle.pem"
TRUST_STORE = "truststore.p12"
MEDIA_TYPES = {
    AUTHORITY: "application/x-pem-file",
    BUNDLE: "application/x-pem-file",
    TRUST_STORE: "application/x-pkcs12",
}

_FOLDER = "flowplane-trust"
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----\n[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")


def read_certificates(file: Path) -> str:
    """Return the certificates in a PEM file, without any key; "" if the file cannot be read."""
    try:
        return _distinct(file.read_text(encoding="ascii", errors="replace"))
    except OSError:
        return ""


def read_expiry(authority_file: Path) -> datetime | None:
    """Return when the certificate authority expires, or None if its certificate cannot be read."""
    try:
        return x509.load_pem_x509_certificate(authority_file.read_bytes()).not_valid_after_utc
    except OSError, ValueError:
        return None


def list_fingerprints(certificates: str) -> list[str]:
    """Return a name for each key in these PEM certificates. Extending a certificate does not change it."""
    try:
        keys = [certificate.public_key() for certificate in x509.load_pem_x509_certificates(certificates.encode())]
    except ValueError:
        return []
    encoded = (key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo) for key in keys)
    return [hashlib.sha256(key).hexdigest()[:8] for key in encoded]


@lru_cache(maxsize=2)
def build_files(authority: str) -> dict[str, bytes]:
    """Return the files by name. They include this host's authorities, since one may sign the token endpoint."""
    sources = filter(None, (certifi.where(), ssl.get_default_verify_paths().cafile))
    bundle = _distinct(authority + "".join(read_certificates(Path(source)) for source in sources))
    return {BUNDLE: bundle.encode(), TRUST_STORE: _java_trust_store(bundle), AUTHORITY: authority.encode()}


def publish(authority_file: Path) -> None:
    """Write the files next to the CA certificate, for clients on this host. A read-only folder is not an error."""
    _write(authority_file.with_name(_FOLDER), read_certificates(authority_file))


def provide_temporary_folder(authority: str) -> Path | None:
    """Return a folder with the files, for a process without published ones; None if it cannot write one."""
    try:
        folder = Path(tempfile.gettempdir()) / f"{_FOLDER}-{os.geteuid()}"
        folder.mkdir(mode=0o755, exist_ok=True)
        found = folder.lstat()
    except OSError:
        return None
    # Another user who had made this folder could choose whom the clients trust.
    if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid():
        return None
    if not _is_complete(folder, authority):
        _write(folder, authority)
    return folder if _is_complete(folder, authority) else None


def _is_complete(folder: Path, authority: str) -> bool:
    return read_certificates(folder / AUTHORITY) == authority and all((folder / name).exists() for name in MEDIA_TYPES)


def _write(folder: Path, authority: str) -> None:
    if not authority:
        return
    try:
        folder.mkdir(exist_ok=True)
        folder.chmod(0o755)
        # The authority comes last, so `published_folder` never names an incomplete set.
        for name, content in build_files(authority).items():
            draft = folder / f".{uuid4().hex}"
            draft.write_bytes(content)
            draft.chmod(0o644)
            draft.replace(folder / name)
    except OSError as error:
        logger.info("clients on this host have to download their trust files: %s", error)


def published_folder(authority_file: Path) -> Path | None:
    """Return the folder where `publish` wrote the files, or None if they are missing or of another authority."""
    folder = authority_file.with_name(_FOLDER)
    published = read_certificates(folder / AUTHORITY)
    return folder if published and read_certificates(authority_file) in (published, "") else None


def _distinct(text: str) -> str:
    return "".join(f"{certificate}\n" for certificate in dict.fromkeys(_CERTIFICATE.findall(text)))


def _java_trust_store(bundle: str) -> bytes:
    entries = []
    # Some public roots that are still in use have the serial number zero.
    with warnings.catch_warnings(action="ignore", category=CryptographyDeprecationWarning):
        for number, text in enumerate(_CERTIFICATE.findall(bundle)):
            # One malformed certificate on this host must not cost clients all the others.
            with contextlib.suppress(ValueError, x509.InvalidVersion):
                certificate = x509.load_pem_x509_certificate(text.encode())
                entries.append(pkcs12.PKCS12Certificate(certificate, f"authority-{number}".encode()))
    return pkcs12.serialize_java_truststore(entries, NoEncryption())
