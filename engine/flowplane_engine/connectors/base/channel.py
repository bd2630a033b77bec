"""A webhook: where it leads, and which alerts it wants."""

from __future__ import annotations

import secrets
from typing import Final

import msgspec

from flowplane_engine.outbound.addresses import parse_url
from flowplane_engine.outbound.signatures import make_secret
from flowplane_engine.stalls.stall import Reason

MAX_WEBHOOKS: Final = 10
_FIRST_REASONS: Final = ("lagging_view", "incident", "overdue_timer", "no_worker", "unmatched_message", "long_wait")
# Releases up to 1.6.0 may take any other in `reasons` for damage, and lose all webhooks after a downgrade.
LATER_REASONS: Final = tuple(reason for reason in Reason if reason not in _FIRST_REASONS)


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

    def __post_init__(self) -> None:
        # A stored webhook with a damaged URL counts as unreadable, instead of failing every list and delivery.
        parse_url(self.url)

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
