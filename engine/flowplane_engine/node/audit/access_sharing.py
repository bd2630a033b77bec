"""Tells the other nodes of revocations and kept tokens, and gives the next one a copy of the journal.

Design: docs/design/access.md#revocations
"""

from __future__ import annotations

import asyncio
import secrets
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.audit.access_lease import ACCESS_TOPIC, AccessLease, CallPeer
from flowplane_engine.node.audit.change_journal import ChangeJournal, Entry
from flowplane_engine.node.audit.revoked_lists import drop_revoked_lists
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.node.gateway.access.kept_tokens import KeptToken, KeptTokens

if TYPE_CHECKING:
    from flowplane_engine.node.audit.access_routes import AccessRoutes
    from flowplane_engine.node.gateway.access.revocations import Revocations
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.partitions.node import Node

_CHECK_SECONDS: Final = 0.5
_CALL_SECONDS: Final = 2.0
_ENTRIES_PER_CALL: Final = 50
_KEPT: Final = b"kept"
_PROCESS_FACT: Final = "process"


class _News(msgspec.Struct):
    revocations: bytes = b""
    entries: list[Entry] = []
    tokens: list[KeptToken] = []
    # Set by a node that asks for the revocations, and tells nothing.
    fingerprint: bytes = b""


@dataclass(slots=True)
class _Told:
    revision: int = -1
    entry_ids: set[str] = field(default_factory=set)
    tokens: set[KeptToken] = field(default_factory=set)


class AccessSharing:
    """Sends other nodes only what they lack. A restarted node gets everything again, as its disk may be new."""

    def __init__(
        self,
        node: Node,
        revocations: Revocations,
        tokens: KeptTokens,
        journal: ChangeJournal,
        access: AccessRoutes,
        commands: Commands,
    ) -> None:
        self.has_peers = node.layout.is_cluster or node.layout.cells > 1
        self.lease = AccessLease(node, revocations, access)
        self._node = node
        self._revocations = revocations
        self._tokens = tokens
        self._journal = journal
        self._access = access
        self._commands = commands
        node.serve_access = self._hear
        access.on_revocation = node.idling.note_work
        process_name = secrets.token_bytes(8)
        node.cells.share(_PROCESS_FACT, lambda: process_name)
        node.cells.serve(ACCESS_TOPIC, self._hear)
        node.cells.listeners.append(self._follow_links)
        self._linked: set[int] = set()

    def _follow_links(self) -> None:
        """A node that returns to another cell must not wait for its revocations while this cell idles."""
        if self._node.cells.reports.keys() - self._linked:
            self._node.idling.note_work()
        self._linked = set(self._node.cells.reports)

    async def run(self) -> None:
        """Run until cancelled. A single node without tokens returns at once."""
        work = [self._access.watch_keys(self._node.idling.pause)]
        if self._access.checks_tokens:
            work.append(drop_revoked_lists(self._node, self._commands, self._revocations))
        if self.has_peers:
            work += [self._tell_regularly(), self.lease.run()]
        await asyncio.gather(*work)

    async def _tell_regularly(self) -> None:
        told: dict[str, _Told] = {}
        while True:
            await self._node.idling.pause(_CHECK_SECONDS)
            peers = self._list_peers()
            told = {peer: told.get(peer) or _Told() for peer in peers}
            for place, peer in enumerate(told):
                with suppress(NotLeader, Unavailable):
                    await self._tell(peers[peer], told[peer], [] if place else self._journal.list_own())

    def _list_peers(self) -> dict[str, CallPeer]:
        """Return the other processes by their names: first those of this cell, and then those of the next cells."""
        node = self._node
        peers: dict[str, CallPeer] = {peer: partial(node.call_access, peer) for peer in node.list_access_peers()}
        reports = node.cells.reports
        for node_id in sorted(reports, key=lambda other: (other < node.layout.first_node, other)):
            peers[reports[node_id].facts[_PROCESS_FACT].hex()] = partial(node.cells.ask_node, node_id, ACCESS_TOPIC)
        return peers

    async def _tell(self, call: CallPeer, told: _Told, entries: list[Entry]) -> None:
        revision = self._revocations.revision
        told.entry_ids &= {entry.id for entry in entries}
        missing = [entry for entry in entries if entry.id not in told.entry_ids][:_ENTRIES_PER_CALL]
        kept = set(self._tokens.by_digest.values())
        told.tokens &= kept
        tokens = list(kept - told.tokens)[:_ENTRIES_PER_CALL]
        news = _News(b"" if told.revision == revision else self._revocations.encode(), missing, tokens)
        if news.revocations or missing or tokens:
            self._node.idling.note_work()
            if await call(msgspec.msgpack.encode(news), _CALL_SECONDS) == _KEPT:
                told.entry_ids.update(entry.id for entry in missing)
            told.revision = revision
            told.tokens.update(tokens)

    async def _hear(self, content: bytes) -> bytes:
        news = msgspec.msgpack.decode(content, type=_News)
        if news.fingerprint:
            return self.lease.answer(news.fingerprint)
        if news.revocations:
            with self._access.revoking():
                self._revocations.merge(news.revocations)
        await self._tokens.merge(news.tokens)
        with suppress(OSError):
            if await self._journal.keep_copies(news.entries):
                return _KEPT
        return b"no room"
