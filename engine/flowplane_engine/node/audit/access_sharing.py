"""Tells the other nodes of revocations and kept tokens, and gives the next one a copy of the journal (ADR 38)."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.audit.change_journal import ChangeJournal, Entry
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.node.gateway.access.kept_tokens import KeptToken, KeptTokens

if TYPE_CHECKING:
    from flowplane_engine.node.audit.access_routes import AccessRoutes
    from flowplane_engine.node.gateway.access.revocations import Revocations
    from flowplane_engine.node.partitions.node import Node

_CHECK_SECONDS: Final = 0.5
_CALL_SECONDS: Final = 2.0
_ENTRIES_PER_CALL: Final = 50
_KEPT: Final = b"kept"


class _News(msgspec.Struct):
    revocations: bytes = b""
    entries: list[Entry] = []
    tokens: list[KeptToken] = []


@dataclass(slots=True)
class _Told:
    revision: int = -1
    entry_ids: set[str] = field(default_factory=set)
    tokens: set[KeptToken] = field(default_factory=set)


class AccessSharing:
    """Sends other nodes only what they lack. A restarted node gets everything again, as its disk may be new."""

    def __init__(
        self, node: Node, revocations: Revocations, tokens: KeptTokens, journal: ChangeJournal, access: AccessRoutes
    ) -> None:
        self._node = node
        self._revocations = revocations
        self._tokens = tokens
        self._journal = journal
        self._access = access
        node.serve_access = self._hear
        access.on_revocation = node.idling.note_work

    async def run(self) -> None:
        """Run until cancelled. A single node returns at once."""
        told: dict[str, _Told] = {}
        while self._node.layout.is_cluster:
            await self._node.idling.pause(_CHECK_SECONDS)
            told = {peer: told.get(peer) or _Told() for peer in self._node.list_access_peers()}
            for place, peer in enumerate(told):
                with suppress(NotLeader, Unavailable):
                    await self._tell(peer, told[peer], [] if place else self._journal.list_own())

    async def _tell(self, peer: str, told: _Told, entries: list[Entry]) -> None:
        revision = self._revocations.revision
        told.entry_ids &= {entry.id for entry in entries}
        missing = [entry for entry in entries if entry.id not in told.entry_ids][:_ENTRIES_PER_CALL]
        kept = set(self._tokens.by_digest.values())
        told.tokens &= kept
        tokens = list(kept - told.tokens)[:_ENTRIES_PER_CALL]
        news = _News(b"" if told.revision == revision else self._revocations.encode(), missing, tokens)
        if news.revocations or missing or tokens:
            self._node.idling.note_work()
            if await self._node.call_access(peer, msgspec.msgpack.encode(news), _CALL_SECONDS) == _KEPT:
                told.entry_ids.update(entry.id for entry in missing)
            told.revision = revision
            told.tokens.update(tokens)

    async def _hear(self, content: bytes) -> bytes:
        news = msgspec.msgpack.decode(content, type=_News)
        if news.revocations:
            with self._access.revoking():
                self._revocations.merge(news.revocations)
        await self._tokens.merge(news.tokens)
        with suppress(OSError):
            if await self._journal.keep_copies(news.entries):
                return _KEPT
        return b"no room"
