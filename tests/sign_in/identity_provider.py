"""Installs and runs oidc-provider, a certified OpenID Connect provider from npm."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from uuid import UUID

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from django.conf import settings

from engine.tests.npm_tools import BIN, provide_npm_packages
from tools.scratch import free_port

SOURCE = Path(__file__).with_name("provider")
ORGANIZATION_ID = UUID(int=1)
CLIENT_SECRET = "s3cret+with/odd=characters%41&"


@dataclass(frozen=True)
class IdentityProvider:
    """A running provider. It also accepts a web process at `web_url`."""

    issuer: str
    tls_issuer: str
    ca_file: Path
    web_url: str

    @property
    def variables(self) -> dict[str, str]:
        """Flowplane's settings for this provider, without their prefix."""
        client = {"OIDC_CLIENT_ID": "flowplane", "OIDC_CLIENT_SECRET": CLIENT_SECRET}
        return {"OIDC_ISSUER": self.issuer, "OIDC_NAME": "Corp ID", **client}


@contextmanager
def running_provider(folder: Path) -> Iterator[IdentityProvider]:
    """Run the provider on loopback, with its files in `folder`."""
    (folder / "node_modules").symlink_to(provide_npm_packages(SOURCE))
    script = shutil.copy(SOURCE / "server.js", folder / "server.mjs")
    provider = IdentityProvider(
        issuer=f"http://127.0.0.1:{free_port()}",
        tls_issuer=f"https://127.0.0.1:{free_port()}",
        ca_file=folder / "ca.pem",
        web_url=f"http://localhost:{free_port()}",
    )
    tls = self_signed_certificate()
    provider.ca_file.write_text(tls["cert"])
    client = {
        "client_id": "flowplane",
        "client_secret": CLIENT_SECRET,
        "redirect_uris": [f"{url}/accounts/oidc/callback/" for url in (settings.PUBLIC_URL, provider.web_url)],
    }
    client["redirect_uris"].append(f"{settings.PUBLIC_URL}/accounts/sso/{ORGANIZATION_ID}/callback/")
    options = json.dumps({"issuer": provider.issuer, "tlsIssuer": provider.tls_issuer, "tls": tls, "client": client})
    with subprocess.Popen([BIN / "node", script, options], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            assert b"ready\n" in process.stdout, "The provider did not start."
            yield provider
        finally:
            process.kill()


def self_signed_certificate() -> dict[str, str]:
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string("CN=Corp ID")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    addresses = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    certificate = builder.add_extension(addresses, critical=False).sign(key, hashes.SHA256())
    return {
        "cert": certificate.public_bytes(Encoding.PEM).decode(),
        "key": key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(),
    }
