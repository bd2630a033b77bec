"""The installation's secrets. Each is generated once, in its own file with mode 0600."""

from __future__ import annotations

import json
import secrets
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING

from cryptography.fernet import Fernet
from pyrage import x25519

from embedded.files import write_atomically

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from embedded.home import Home

SECRETS: dict[str, Callable[[], str]] = {
    "secret_key": lambda: secrets.token_urlsafe(50),
    "master_keys": lambda: Fernet.generate_key().decode(),
    "credential_pepper": lambda: secrets.token_hex(32),
    "backup_s3_secret_key": lambda: secrets.token_hex(24),
}


def ensure_secrets(home: Home) -> None:
    """Generate the missing secrets. Existing ones never change, because they protect stored data."""
    for name, generate in SECRETS.items():
        path = secret_file(home, name)
        if not path.exists():
            write_atomically(path, generate(), mode=0o600)


def secret_file(home: Home, name: str) -> Path:
    """Return the path of a secret. Processes receive the path, so that no environment contains the secret."""
    return home.secrets / name


KEY_STORAGE_ADVICE = (
    "In production, keep this key on another machine and give this one only the public key. An intruder then cannot "
    "read old backups, and you can still restore if this machine is lost."
)


def backup_identity_file(home: Home) -> Path:
    """Return the path of the private key that decrypts this installation's backups."""
    return home.secrets / "backup.identity"


def ensure_backup_identity(home: Home) -> str:
    """Generate the backup key pair once, in `age-keygen` format, and return the public key."""
    path = backup_identity_file(home)
    if not path.exists():
        pair = x25519.Identity.generate()
        text = f"# Decrypts the backups of {home.root}. The demo stores it here.\n# {KEY_STORAGE_ADVICE}\n"
        write_atomically(path, f"{text}# public key: {pair.to_public()}\n{pair}\n", mode=0o600)
    secret = path.read_text(encoding="utf-8").split()[-1]
    return str(x25519.Identity.from_str(secret).to_public())


@dataclass(frozen=True)
class Login:
    """The demo's user and cluster, so that a later run can resume. The field names are the keys of demo.json."""

    email: str
    password: str
    cluster_id: str = ""


def load_login(home: Home) -> Login | None:
    """Return the login of an earlier demo in this state directory, or None."""
    path = home.secrets / "demo.json"
    return Login(**json.loads(path.read_text(encoding="utf-8"))) if path.exists() else None


def save_login(home: Home, login: Login) -> None:
    write_atomically(home.secrets / "demo.json", json.dumps(asdict(login), indent=2) + "\n", mode=0o600)


def make_login() -> Login:
    """Return a new login. Its domain can never receive mail."""
    return Login(email="ada@demo.example", password=secrets.token_urlsafe(15))
