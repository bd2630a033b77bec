"""A webhook: where it leads, which alerts it wants, and how its messages are signed."""

from __future__ import annotations

import base64
import hmac
import secrets
from typing import Final

import msgspec

from flowplane_engine.view.stalls.stall import Reason

MAX_WEBHOOKS: Final = 10
# Earlier releases would take these in `reasons` for damage, and lose all webhooks after a downgrade.
LATER_REASONS: Final = (Reason.WAITING_CASE, Reason.LAGGING_EXPORT)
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
    later_reasons: tuple[str, ...] = ()
    processes: tuple[str, ...] = ()
    created_at: int

    def __repr__(self) -> str:
        return f"Webhook({self.id})"

    @property
    def all_reasons(self) -> tuple[str, ...]:
        """The filter on reasons."""
        return *self.reasons, *self.later_reasons

    def wants(self, reason: str, process_id: str | None) -> bool:
        """Return whether an alert passes both filters."""
        reasons = self.all_reasons
        return (not reasons or reason in reasons) and (not self.processes or process_id in self.processes)

    def sign(self, message_id: str, seconds: int, body: bytes) -> dict[str, str]:
        """Return the headers that Standard Webhooks defines."""
        key = base64.b64decode(self.secret.removeprefix(_SECRET_PREFIX))
        signature = base64.b64encode(hmac.digest(key, f"{message_id}.{seconds}.".encode() + body, "sha256"))
        return {
            "webhook-id": message_id,
            "webhook-timestamp": str(seconds),
            "webhook-signature": f"v1,{signature.decode()}",
        }
