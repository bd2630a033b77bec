"""The password and the certificate by which a cluster's processes know each other, derived from its secret.

They depend on the layout and the timeline too, so a node with other settings or other data cannot join.
"""

from __future__ import annotations

import ctypes
import hmac
import ipaddress
import os
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from flowplane_engine.node.option_values import is_ip_address
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.storage.log.client import TLS_NAME, make_tls_context

if TYPE_CHECKING:
    from flowplane_engine.node.settings import ClusterSettings
    from flowplane_engine.storage.layout import Layout
    from flowplane_engine.storage.versions import Origin

# The certificate is as good as the secret, whatever a clock says.
_VALID_FROM: Final = datetime(1970, 1, 2, tzinfo=UTC)
_VALID_UNTIL: Final = datetime(9999, 1, 1, tzinfo=UTC)


class ClusterIdentity:
    """Every node derives the same identity.

    Attributes:
        file: holds the certificate and its key. It exists only in memory, for this process and its children.
    """

    def __init__(self, settings: ClusterSettings, layout: Layout, origin: Origin) -> None:
        # The first cell keeps the identity that it had as the only one.
        cell = "" if layout.cell == FIRST_CELL else f" of cell {layout.cell}"
        self.password = "key" + _derive(f"password{cell}", settings.secret, layout, origin).hex()
        key = _derive(f"key{cell}", settings.secret, layout, origin)
        self.file = _write_certificate(key, [TLS_NAME, *(route.host for route in settings.log_routes)])
        self.tls = make_tls_context(self.file)


def make_link_identity(secret: str, layout: Layout, origin: Origin) -> str:
    """Return a file like that of `ClusterIdentity`, by which the nodes of different cells know each other."""
    return _write_certificate(_derive(f"key for cells of {layout.cell_size}", secret, layout, origin), [TLS_NAME])


def _derive(purpose: str, secret: str, layout: Layout, origin: Origin) -> bytes:
    subject = f"{purpose} {layout.message_partitions} {layout.replicas} {origin.timeline} {origin.backup}"
    return hmac.digest(os.fsencode(secret), subject.encode(), "sha256")


def _write_certificate(key: bytes, hosts: list[str]) -> str:
    descriptor = _create_memory_file()
    os.write(descriptor, _make_certificate(Ed25519PrivateKey.from_private_bytes(key), hosts))
    return f"/proc/self/fd/{descriptor}"


def _create_memory_file() -> int:
    # A Python that was built for old systems, such as conda-forge's, lacks `os.memfd_create`.
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(b"cluster-identity", 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def _make_certificate(key: Ed25519PrivateKey, hosts: list[str]) -> bytes:
    """Return a certificate that is its own authority, followed by its key."""
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, TLS_NAME)])
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, _VALID_FROM, _VALID_UNTIL)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName(list(map(_name_of, hosts))), critical=False)
        .sign(key, None)
    )
    pem = serialization.Encoding.PEM
    return certificate.public_bytes(pem) + key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def _name_of(host: str) -> x509.GeneralName:
    if is_ip_address(host):
        return x509.IPAddress(ipaddress.ip_address(host))
    return x509.DNSName(host.rstrip("."))
