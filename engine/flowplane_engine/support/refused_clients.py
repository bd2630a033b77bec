"""Remembers the limits at which this process has lately refused a client, for the node's status."""

from __future__ import annotations

import logging
from time import monotonic
from typing import Final

from flowplane_shared.client_limits import ClientLimit

logger = logging.getLogger(__name__)

# Longer than the pause between two of Flowplane's readings, so that one of them sees each refusal.
REPORTED_SECONDS: Final = 90.0


class RefusedClients:
    """When each limit has last refused a client."""

    def __init__(self) -> None:
        self._refused_at: dict[ClientLimit, float] = {}

    def note(self, limit: ClientLimit) -> None:
        """Record a refusal. Only the first one after a quiet time is logged."""
        if limit not in self.list_recent():
            logger.warning("clients_refused limit=%s", limit.value)
        self._refused_at[limit] = monotonic()

    def list_recent(self) -> list[ClientLimit]:
        """Return the limits that the node reports now."""
        since = monotonic() - REPORTED_SECONDS
        return [limit for limit, refused_at in self._refused_at.items() if refused_at > since]


REFUSED_CLIENTS: Final = RefusedClients()
