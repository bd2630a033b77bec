"""A webhook: where it leads, and which alerts it wants."""

from __future__ import annotations

import secrets
from typing import Final

import msgspec

from flowplane_engine.view.outbound.signatures import make_secret
from flowplane_engine.view.stalls.stall import Reason

MAX_WEBHOOKS: Final = 10
# Earlier releases would take these in `reasons` for damage, and lose all webhooks after a downgrade.
LATER_REASONS: Final = (Reason.WAITING_CASE, Reason.LAGGING_EXPORT, Reason.LAGGING_SOURCE)


class Webhook(msgspec.Struct, frozen=True, kw_only=True):
    """Where alerts go. An empty filter lets all of them pass."""

    id: str = msgspec.field(default_factory=lambda: f"wh_{secrets.token_hex(8)}")
    name: str
    url: str
    secret: str = msgspec.field(default_factory=make_secret)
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
