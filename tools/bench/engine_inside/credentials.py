"""Creates the benchmark's loopback certificate, signing key and access token."""

from __future__ import annotations

import ipaddress
import json
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID
from joserfc import jwt
from joserfc.jwk import KeySet, RSAKey

if TYPE_CHECKING:
    from pathlib import Path

AUDIENCE = "benchmark"
ISSUER = "https://issuer.example"


def write_credentials(folder: Path) -> str:
    """Write `tls.crt`, `tls.key` and `keys.json` (the public token keys); return a token for a day."""
    _write_certificate(folder)
    key = RSAKey.generate_key(2048, parameters={"kid": "benchmark", "use": "sig", "alg": "RS256"})
    (folder / "keys.json").write_text(json.dumps(KeySet([key]).as_dict(private=False)))
    expires_at = datetime.now(UTC) + timedelta(days=1)
    claims = {"sub": "load", "aud": AUDIENCE, "iss": ISSUER, "exp": int(expires_at.timestamp())}
    return jwt.encode({"alg": "RS256", "kid": "benchmark"}, claims, key)


def _write_certificate(folder: Path) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "localhost")])
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(minutes=5))
        .not_valid_after(now + timedelta(days=2))
        .add_extension(
            x509.SubjectAlternativeName([x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]),
            critical=False,
        )
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    (folder / "tls.crt").write_bytes(certificate.public_bytes(Encoding.PEM))
    (folder / "tls.key").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
