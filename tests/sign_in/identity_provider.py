"""Installs and runs oidc-provider, a certified OpenID Connect provider from npm."""

from __future__ import annotations

import hashlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from tempfile import mkdtemp

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from django.conf import settings

from embedded.home import locate
from embedded.scratch import free_port

SOURCE = Path(__file__).with_name("provider")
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
    (folder / "node_modules").symlink_to(_install() / "node_modules")
    script = shutil.copy(SOURCE / "server.js", folder / "server.mjs")
    provider = IdentityProvider(
        issuer=f"http://127.0.0.1:{free_port()}",
        tls_issuer=f"https://127.0.0.1:{free_port()}",
        ca_file=folder / "ca.pem",
        web_url=f"http://localhost:{free_port()}",
    )
    tls = _self_signed_certificate()
    provider.ca_file.write_text(tls["cert"])
    client = {
        "client_id": "flowplane",
        "client_secret": CLIENT_SECRET,
        "redirect_uris": [f"{url}/accounts/oidc/callback/" for url in (settings.PUBLIC_URL, provider.web_url)],
    }
    options = json.dumps({"issuer": provider.issuer, "tlsIssuer": provider.tls_issuer, "tls": tls, "client": client})
    with subprocess.Popen(["node", script, options], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            assert b"ready\n" in process.stdout, "The provider did not start."
            yield provider
        finally:
            process.kill()


def _install() -> Path:
    """Install the locked packages into the cache, once for each lock file."""
    digest = hashlib.sha256((SOURCE / "package-lock.json").read_bytes()).hexdigest()[:16]
    folder = locate().cache / "oidc-provider" / digest
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        draft = Path(shutil.copytree(SOURCE, mkdtemp(dir=folder.parent), dirs_exist_ok=True))
        subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=draft, check=True)
        try:
            draft.rename(folder)
        except OSError:  # another worker was first
            shutil.rmtree(draft)
    return folder


def _self_signed_certificate() -> dict[str, str]:
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string("CN=Corp ID")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    addresses = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    certificate = builder.add_extension(addresses, critical=False).sign(key, hashes.SHA256())
    return {
        "cert": certificate.public_bytes(Encoding.PEM).decode(),
        "key": key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(),
    }
