"""Applies erasures to this view's files. A repetition does no harm."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.records.changes import ChangeKind
from flowplane_engine.core.tables.change_log import ChangeFilter
from flowplane_engine.protocol.erasures import Purge
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.actions.erasure import removal
from flowplane_engine.view.actions.erasure.search import Search, list_tree, make_message_place
from flowplane_engine.view.change_log.fields import SECTION_OF
from flowplane_engine.view.change_log.log import erase_own, fetch_from_engine, read_own
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.saved_views import erase_saved_views
from flowplane_engine.view.stalls.stall import Reason

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.node_client.client import NodeClient

_AT_ONCE: Final = 500
_ENGINE_KINDS: Final = tuple(kind for kind in ChangeKind if kind not in SECTION_OF)
# The engine's other entries have only numbers, and names from models.
_KINDS_WITH_TEXTS: Final = (ChangeKind.CLUSTER_VARIABLE, ChangeKind.DEPLOYMENT)


async def send_purge(node: NodeClient, purge: Purge) -> dict[int, int] | None:
    """Return where each log ends afterwards, or None if the engine cannot do it now."""
    reply = await node.send(commands.purge(purge))
    if not reply.is_success:
        return None
    return msgspec.json.decode(reply.body, type=dict[int, int])


class Eraser:
    """One pass. Each method pauses between portions, so that the view goes on answering."""

    def __init__(self, database: sqlite3.Connection, events: EventStore, search: Search) -> None:
        self._database = database
        self._events = events.database if events.exists else None
        self._search = search

    async def erase_messages(self, node: NodeClient | None) -> bool:
        """Delete messages, with `node` also from the engine, and return whether that has worked."""
        database = self._database
        for keys in self._search.find_messages(database):
            # The engine also keeps a received message until it expires.
            if keys and node is not None and await send_purge(node, Purge(keys)) is None:
                return False
            with transaction(database):
                database.executemany("DELETE FROM messages WHERE key = ?", zip(keys))
            await asyncio.sleep(0)
        return True

    async def erase_instances(self, node: NodeClient | None) -> bool:
        """Delete the trees that have ended, cancel the others with `node`, and return whether none is left."""
        database = self._database
        ended = list[int]()
        is_done = True
        for keys in self._search.find_deleted(database):
            if keys:
                removal.remove_deleted(database, self._events, keys)
            await asyncio.sleep(0)
        for root in await _collect(self._search.find_roots(database)):
            tree = list_tree(database, root)
            if not any(is_running for _, is_running in tree):
                ended += [key for key, _ in tree]
                continue
            is_done = False
            if node is not None:
                await node.send(commands.cancel_instance(root))
                # An erasure cannot depend on the workers of listeners.
                await node.send(commands.skip_listeners(root))
        self._mark_attachments(self._search.list_attachments(database, ended))
        for first in range(0, len(ended), _AT_ONCE):
            removal.remove_instances(database, self._events, ended[first : first + _AT_ONCE])
            await asyncio.sleep(0)
        return is_done

    async def hide_attachments(self) -> None:
        """Take the erased attachments off the list."""
        for keys in self._search.find_attachments(self._database):
            self._mark_attachments(keys)
            await asyncio.sleep(0)

    def _mark_attachments(self, keys: list[int]) -> None:
        """The mark outlasts the instance that has led to them, which may go before the engine can be told."""
        with transaction(self._database):
            self._database.executemany("UPDATE attachments SET is_erased = 1 WHERE key = ?", zip(keys))

    async def erase_attachments(self, node: NodeClient | None) -> bool:
        """Delete attachments, with `node` also from the engine, and return whether that has worked."""
        await self.hide_attachments()
        query = f"SELECT key FROM attachments WHERE is_erased LIMIT {_AT_ONCE}"
        while keys := [key for (key,) in self._database.execute(query)]:
            # A standby loses its rows by the log, because it needs them if it takes over before that.
            if node is None or await send_purge(node, Purge(attachments=keys)) is None:
                return False
            with transaction(self._database):
                self._database.executemany("DELETE FROM attachments WHERE key = ?", zip(keys))
        return True

    async def erase_changes(self, node: NodeClient | None) -> bool:
        """Erase entries of the change log, with `node` also in the engine, and return whether that has worked."""
        search = self._search
        # Business keys go first, because they take the name of an entry whose values have them.
        erase_own(self._database, search.find_changes(read_own(self._database)), with_names=True)
        erase_own(self._database, search.find_erased_values(read_own(self._database)), with_names=False)
        if node is None:
            return True
        try:
            for kind in _ENGINE_KINDS:
                changes = (await fetch_from_engine(node, ChangeFilter(kinds=(kind,)))).changes
                if kind in _KINDS_WITH_TEXTS and (ids := [it.id for it in search.find_changes(changes)]):
                    await node.fetch(commands.erase_changes(ids, with_names=True))
                if ids := [it.id for it in search.find_erased_values(changes)]:
                    await node.fetch(commands.erase_changes(ids, with_names=False))
        except Refused:
            return False
        return True

    async def erase_events(self, after: int = 0) -> bool:
        """Delete outside events after this number, and return whether there were any."""
        if self._events is None or not (numbers := await _collect(self._search.find_events(self._events, after))):
            return False
        removal.remove_events(self._events, numbers)
        return True

    async def erase_mentions(self) -> None:
        """Delete the evaluations, cases, topics and texts that have a business key or an erased instance's key."""
        search = self._search
        for keys in search.find_evaluations(self._database):
            removal.remove_evaluations(self._database, keys)
            await asyncio.sleep(0)
        if self._events is not None:
            for keys in search.find_other_instances(self._events):
                if keys:
                    removal.remove_from_monitors(self._events, keys)
                await asyncio.sleep(0)
            for steps in search.find_steps(self._events):
                removal.remove_steps(self._events, steps)
                await asyncio.sleep(0)
        topics = await _collect(search.find_topics(self._database))
        self._database.executemany("DELETE FROM topics WHERE (name, correlation_key) = (?, ?)", topics)
        for _ in erase_saved_views(self._database, search.names):
            await asyncio.sleep(0)
        # An alert may go on quoting later data with the same key, which says nothing about the logs.
        matched = set(search.matched)
        removal.redact_alerts(self._database, self._quotes_erased)
        search.matched = matched

    def _quotes_erased(self, stall: dict[str, Any], time: int) -> bool:
        search = self._search
        place = stall.get("process_id"), stall.get("element_id")
        if stall.get("reason") == Reason.INCIDENT and search.names_place(place, time):
            return True
        is_unmatched = stall.get("reason") == Reason.UNMATCHED_MESSAGE
        if is_unmatched and search.names_place(make_message_place(str(stall.get("subject"))), time):
            return True
        return any(search.names(it, time) for it in removal.list_quotes(stall))


async def _collect[Item](portions: Iterator[list[Item]]) -> set[Item]:
    found: set[Item] = set()
    for portion in portions:
        found.update(portion)
        await asyncio.sleep(0)
    return found
