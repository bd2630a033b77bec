"""An engine's certificate files on this machine."""

from __future__ import annotations

import ssl
from dataclasses import dataclass
from pathlib import Path

from common.errors import Permanent
from provisioning.backends.engine.tls import Authority, KeyPair, ensure_key_pair, is_reusable, load_authority
from provisioning.backends.local.files import write_atomically
from provisioning.backends.local.settings import LocalSettings
from provisioning.domain.spec import DesiredCluster
from provisioning.trust import read_certificates


@dataclass(frozen=True, slots=True)
class KeyPairFiles:
    """The paths of an engine's certificate chain and private key."""

    folder: Path

    @property
    def chain(self) -> Path:
        return self.folder / "chain.pem"

    @property
    def key(self) -> Path:
        return self.folder / "key.pem"

    def read(self) -> KeyPair:
        """Return the pair. A missing or unreadable file reads as empty."""
        return KeyPair(_read(self.chain), _read(self.key))


def names_in_certificate(desired: DesiredCluster, settings: LocalSettings) -> list[str]:
    """Return the names at which clients reach a cluster."""
    return list(dict.fromkeys(["localhost", settings.address, desired.host_name]))


def needs_renewal(files: KeyPairFiles, desired: DesiredCluster, settings: LocalSettings) -> bool:
    """Return whether the certificate must be reissued, and this process could do that."""
    try:
        authority = load_authority(settings.ca_cert, settings.ca_key)
    except Permanent:
        return False
    return not is_reusable(files.read(), authority, names_in_certificate(desired, settings))


def ensure_certificate(
    files: KeyPairFiles, authority: Authority, names: list[str], *, owner: tuple[int, int] | None = None
) -> None:
    """Write a new chain and key unless the current ones are reusable. A running engine picks them up.

    Only `owner` (uid, gid) can read the key.
    """
    current = files.read()
    pair = ensure_key_pair(current, authority, names)
    if pair != current:
        write_atomically(files.key, pair.key, mode=0o400, owner=owner)
        write_atomically(files.chain, pair.chain, mode=0o444)


def copy_authorities(target: Path) -> None:
    """Write the authorities of this process's `SSL_CERT_FILE` and the system's, or remove the file if it adds none.

    The engine user may have no right to read the original, which may also hold a key.
    """
    paths = ssl.get_default_verify_paths()
    system = read_certificates(Path(paths.openssl_cafile))
    own = read_certificates(Path(paths.cafile)) if paths.cafile else ""
    if own in system:
        target.unlink(missing_ok=True)
    elif (content := (own + system).encode()) != _read(target):
        write_atomically(target, content, mode=0o444)


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""
