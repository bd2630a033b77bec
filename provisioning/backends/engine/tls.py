"""Engine certificates, signed by the installation's certificate authority."""

from __future__ import annotations

import ipaddress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from common.errors import Permanent

# The longest lifetime that clients accept for a server certificate.
LIFETIME = timedelta(days=397)
RENEW_BELOW = LIFETIME / 3
CLOCK_SKEW = timedelta(minutes=5)
CERTIFICATE_DRIFT = "the certificate must be reissued"


@dataclass(frozen=True, slots=True)
class Authority:
    """A certificate authority's certificate and private key."""

    certificate: x509.Certificate
    key: CertificateIssuerPrivateKeyTypes


@dataclass(frozen=True, slots=True)
class KeyPair:
    """An engine's certificate chain and private key, as PEM."""

    chain: bytes
    key: bytes


def load_authority(certificate_file: Path, key_file: Path) -> Authority:
    """Read the installation's certificate authority.

    Raises:
        Permanent: a file is missing or invalid.
    """
    try:
        certificate = x509.load_pem_x509_certificate(certificate_file.read_bytes())
        key = load_pem_private_key(key_file.read_bytes(), password=None)
    except (OSError, ValueError, TypeError) as error:
        raise Permanent(
            "The installation's certificate authority cannot be read, so engine certificates cannot be issued. Check "
            "FLOWPLANE_CA_CERT_FILE and FLOWPLANE_CA_KEY_FILE.",
            internal=repr(error),
        ) from error
    if key.public_key() != certificate.public_key():
        # No client would accept the certificates that this pair issues.
        raise Permanent(
            "The certificate authority's key does not match its certificate, so engines keep their present "
            "certificates. Put the certificate of FLOWPLANE_CA_KEY_FILE first in FLOWPLANE_CA_CERT_FILE."
        )
    # The loader's type also covers keys that cannot sign; a certificate never belongs to one of those.
    return Authority(certificate, key)  # type: ignore[arg-type]


def ensure_key_pair(current: KeyPair, authority: Authority, names: list[str]) -> KeyPair:
    """Return the current pair if it is reusable, otherwise a new one. A running engine picks that up."""
    if is_reusable(current, authority, names):
        return current
    now = datetime.now(UTC)
    if authority.certificate.not_valid_after_utc <= now:
        raise Permanent("The installation's certificate authority has expired. An operator must renew it.")
    # Generating an RSA key takes 56 ms of CPU, a third of the cost of creating a cluster. An EC key is almost free.
    key = ec.generate_private_key(ec.SECP256R1())
    chain = (issue_certificate(key, names, authority, now), authority.certificate)
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return KeyPair(b"".join(part.public_bytes(Encoding.PEM) for part in chain), pem)


def issue_certificate(
    key: ec.EllipticCurvePrivateKey, names: list[str], authority: Authority, now: datetime
) -> x509.Certificate:
    """Return a server certificate for `names` and the loopback address."""
    expires = min(now + LIFETIME, authority.certificate.not_valid_after_utc)
    return (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, names[0][:64])]))
        .issuer_name(authority.certificate.subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - CLOCK_SKEW)
        .not_valid_after(expires)
        .add_extension(x509.SubjectAlternativeName(_alternative_names(names)), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(_key_identifier_of(authority), critical=False)
        .sign(authority.key, hashes.SHA256())
    )


def _key_identifier_of(authority: Authority) -> x509.AuthorityKeyIdentifier:
    """Repeat the authority's own identifier. Tools derive it in different ways, and clients compare the two."""
    try:
        own = authority.certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    except x509.ExtensionNotFound:
        return x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key())
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(own)


def _alternative_names(names: list[str]) -> list[x509.GeneralName]:
    loopback = x509.IPAddress(ipaddress.IPv4Address("127.0.0.1"))
    return [*(x509.DNSName(name) for name in names), loopback]


def is_reusable(pair: KeyPair, authority: Authority, names: list[str]) -> bool:
    """Return whether the certificate matches the key, the authority and the names, and is not due for renewal."""
    try:
        certificate = x509.load_pem_x509_certificate(pair.chain)
        key = load_pem_private_key(pair.key, password=None)
        certificate.verify_directly_issued_by(authority.certificate)
        actual_names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, TypeError, InvalidSignature, x509.ExtensionNotFound:
        return False
    # No certificate outlasts its authority, so renewing one that ends with it would never stop.
    due_at = min(datetime.now(UTC) + RENEW_BELOW, authority.certificate.not_valid_after_utc)
    is_fresh = certificate.not_valid_after_utc >= due_at
    return is_fresh and list(actual_names) == _alternative_names(names) and key.public_key() == certificate.public_key()
