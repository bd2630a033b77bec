"""The server's TLS certificate, which may be replaced while the server runs."""

from __future__ import annotations

import logging
import ssl
from pathlib import Path
from typing import Final

LOG = logging.getLogger(__name__)

# HTTP/2 forbids the other ciphers for TLS 1.2 (RFC 9113, section 9.2.2); TLS 1.3 has none that are forbidden.
_CIPHERS: Final = "ECDHE+AESGCM:ECDHE+CHACHA20"


class CertificateError(Exception):
    """The certificate and its key cannot be used; the message says why."""


class CertificateFiles:
    """A certificate chain and its private key as PEM files, which are read again after they were replaced."""

    def __init__(self, certificate: Path, key: Path) -> None:
        """Read the files.

        Raises:
            CertificateError: a file is missing or damaged, or the key belongs to another certificate.
        """
        self._certificate = certificate
        self._key = key
        self._versions = self._stat_files()
        self._context = self._read()

    def load(self) -> ssl.SSLContext:
        """Return the TLS context for the next client, with the newest valid certificate."""
        versions = self._stat_files()
        if versions != self._versions:
            try:
                self._context = self._read()
            except CertificateError as error:
                # Two files cannot be replaced in one step, so for a moment they may not belong together.
                LOG.warning("Kept the previous certificate: %s", error)
            else:
                self._versions = versions
                LOG.info("Read the new certificate.")
        return self._context

    def _stat_files(self) -> list[tuple[int, int, int] | None]:
        """Return a fingerprint of both files without reading them."""
        versions: list[tuple[int, int, int] | None] = []
        for path in (self._certificate, self._key):
            try:
                found = path.stat()
            except OSError:
                versions.append(None)
            else:
                versions.append((found.st_ino, found.st_mtime_ns, found.st_size))
        return versions

    def _read(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.options |= ssl.OP_NO_RENEGOTIATION
        context.set_ciphers(_CIPHERS)
        context.set_alpn_protocols(["h2", "http/1.1"])
        try:
            # A key with a passphrase would otherwise ask for it on the terminal.
            context.load_cert_chain(self._certificate, self._key, password="")
        except ssl.SSLError as error:
            if error.reason == "KEY_VALUES_MISMATCH":
                message = f"the key in {self._key} belongs to another certificate than the one in {self._certificate}."
            else:
                message = f"{self._certificate} and {self._key} are not a certificate and unencrypted key in PEM."
            raise CertificateError(message) from None
        except OSError as error:
            raise CertificateError(
                f"{self._certificate} or {self._key} cannot be read ({(error.strerror or str(error)).lower()})."
            ) from None
        return context
