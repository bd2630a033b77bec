"""The webhooks. Nothing could rebuild them, so they have a file of their own, outside the view's folder."""

from __future__ import annotations

import base64
import hmac
import logging
import os
import secrets
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.files import rename_durably, sync
from flowplane_engine.view.stalls.stall import Reason

if TYPE_CHECKING:
    from pathlib import Path

logger = logging.getLogger(__name__)

MAX_WEBHOOKS: Final = 10
_SECRET_PREFIX: Final = "whsec_"  # noqa: S105 - not a secret
_SECRET_BYTES: Final = 32


class Webhook(msgspec.Struct, frozen=True, kw_only=True):
    """Where alerts go. An empty filter lets all of them pass."""

    id: str = msgspec.field(default_factory=lambda: f"wh_{secrets.token_hex(8)}")
    name: str
    url: str
    secret: str = msgspec.field(
        default_factory=lambda: _SECRET_PREFIX + base64.b64encode(secrets.token_bytes(_SECRET_BYTES)).decode()
    )
    reasons: tuple[Reason, ...] = ()
    processes: tuple[str, ...] = ()
    created_at: int

    def __repr__(self) -> str:
        return f"Webhook({self.id})"

    def wants(self, reason: str, process_id: str | None) -> bool:
        """Return whether an alert passes both filters."""
        return (not self.reasons or reason in self.reasons) and (not self.processes or process_id in self.processes)

    def sign(self, message_id: str, seconds: int, body: bytes) -> dict[str, str]:
        """Return the headers that Standard Webhooks defines."""
        key = base64.b64decode(self.secret.removeprefix(_SECRET_PREFIX))
        signature = base64.b64encode(hmac.digest(key, f"{message_id}.{seconds}.".encode() + body, "sha256"))
        return {
            "webhook-id": message_id,
            "webhook-timestamp": str(seconds),
            "webhook-signature": f"v1,{signature.decode()}",
        }


def read_webhooks(file: Path) -> dict[str, Webhook]:
    """Return the webhooks by their ids."""
    try:
        return {webhook.id: webhook for webhook in msgspec.json.decode(file.read_bytes(), type=list[Webhook])}
    except FileNotFoundError:
        return {}
    except (msgspec.MsgspecError, UnicodeError):
        logger.error("webhooks_lost reason=file_damaged")
        return {}


def write_webhooks(file: Path, webhooks: list[Webhook]) -> None:
    """Replace the file, which only this user may read. Without webhooks there is none. Raises `OSError`."""
    if not webhooks:
        file.unlink(missing_ok=True)
        sync(file.parent)
        return
    unfinished = file.with_suffix(".new")
    with open(unfinished, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as output:
        output.write(msgspec.json.encode(webhooks))
    sync(unfinished)
    rename_durably(unfinished, file)
