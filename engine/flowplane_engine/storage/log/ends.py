"""Decides whether a stream lacks a position that a reader has stored. Whoever asks gives up data if it does."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.storage.log.heads import ask_leader

if TYPE_CHECKING:
    from flowplane_engine.storage.log.client import LogClient

# A leader that has lost its majority takes up to 20 seconds to notice that.
_DOUBT_SECONDS: Final = 30.0
_MAX_PAUSE_SECONDS: Final = 15.0


class _Doubt(NamedTuple):
    """Since when all answers have said that a stream ends before a position, and when the last one has."""

    position: int
    since: float
    renewed_at: float


class EndWatch:
    """One answer proves nothing in a cluster: any replica may answer a read, and a deposed leader a description."""

    def __init__(self) -> None:
        self._doubts: dict[str, _Doubt] = {}

    async def ends_before(self, client: LogClient, name: str, position: int) -> bool:
        """Return whether a stream certainly ends before a position. Ask every few seconds. Raises `RequestFailed`."""
        doubt = self._doubts.pop(name, None)
        stream = await ask_leader(client, name)
        if stream is None or stream["state"]["last_seq"] >= position:
            return False
        if stream["config"]["num_replicas"] == 1:
            return True
        now = time.monotonic()
        if doubt is None or doubt.position != position or now - doubt.renewed_at > _MAX_PAUSE_SECONDS:
            doubt = _Doubt(position, now, now)
        self._doubts[name] = doubt._replace(renewed_at=now)
        return now - doubt.since >= _DOUBT_SECONDS
