"""The secret of the link with which the demo's user signs in once.

Its hash names a file in the demo's mailbox. An installation that sends real mail has no such folder, and whoever can
reach a mailbox can already reset every password.
"""

from __future__ import annotations

import hashlib
import secrets
from pathlib import Path

_SUFFIX = ".sign-in"


def issue(mailbox: Path, address: str) -> str:
    """Return a new secret for the account with this address. It replaces every earlier one."""
    withdraw(mailbox)
    secret = secrets.token_urlsafe(16)
    _file_of(mailbox, secret).write_text(address, encoding="utf-8")
    return secret


def redeem(mailbox: Path, secret: str) -> str | None:
    """Return the address that a secret was issued for, or None if it is unknown or used."""
    file = _file_of(mailbox, secret)
    try:
        address = file.read_text(encoding="utf-8")
        # Of two requests that have read the file, only one can delete it.
        file.unlink()
    except FileNotFoundError:
        return None
    return address


def withdraw(mailbox: Path) -> None:
    """Make every secret that has not been used worthless."""
    for file in mailbox.glob(f"*{_SUFFIX}"):
        file.unlink(missing_ok=True)


def _file_of(mailbox: Path, secret: str) -> Path:
    return mailbox / f"{hashlib.sha256(secret.encode()).hexdigest()}{_SUFFIX}"
