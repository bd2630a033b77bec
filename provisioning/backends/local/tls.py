"""An engine's certificate files on this machine."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from provisioning.backends.engine.tls import Authority, KeyPair, ensure_key_pair
from provisioning.backends.local.files import write_atomically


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


def ensure_certificate(
    files: KeyPairFiles, authority: Authority, names: list[str], *, owner: tuple[int, int] | None = None
) -> None:
    """Write a new chain and key unless the current ones are reusable. The engine loads them at startup.

    Only `owner` (uid, gid) can read the key.
    """
    current = files.read()
    pair = ensure_key_pair(current, authority, names)
    if pair != current:
        write_atomically(files.key, pair.key, mode=0o400, owner=owner)
        write_atomically(files.chain, pair.chain, mode=0o444)


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""
