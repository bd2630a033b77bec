"""A tenant's own authority is trusted in the same way on every Python."""

import contextlib
import ssl
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from flowplane_engine.support.trust import make_client_context


def issue(subject, key, authority_key, extension):
    """Return a certificate without key usage and key identifiers, which Python 3.13 demands by default."""
    now, names = datetime.now(UTC), [x509.Name.from_rfc4514_string(f"CN={name}") for name in ("authority", subject)]
    builder = x509.CertificateBuilder(*names, key.public_key(), x509.random_serial_number())
    builder = builder.not_valid_before(now - timedelta(days=1)).not_valid_after(now + timedelta(days=1))
    return builder.add_extension(extension, critical=False).sign(authority_key, None).public_bytes(Encoding.PEM)


def connect(client_context, server_context, host):
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_context.wrap_bio(back, there, server_hostname=host)
    for side in (client, server_context.wrap_bio(there, back, server_side=True)) * 3:
        with contextlib.suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return client.getpeercert()


def test_a_plain_authority_is_trusted_only_if_named_and_only_for_its_hosts(tmp_path):
    authority_key, key = Ed25519PrivateKey.generate(), Ed25519PrivateKey.generate()
    authority = issue("authority", authority_key, authority_key, x509.BasicConstraints(True, None)).decode()
    certificate = issue("shop", key, authority_key, x509.SubjectAlternativeName([x509.DNSName("shop.test")]))
    (tmp_path / "pem").write_bytes(certificate + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(tmp_path / "pem")

    assert connect(make_client_context(authority), server, "shop.test")["subjectAltName"] == (("DNS", "shop.test"),)
    for trusted, host in ((authority, "other.test"), ("", "shop.test")):
        with pytest.raises(ssl.SSLCertVerificationError):
            connect(make_client_context(trusted), server, host)
