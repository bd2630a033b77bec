"""Follows a change of the sealing keys while the node serves."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.log.client import RequestFailed

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.entries import EntryStore
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.view_host.view_child import ViewChild
    from flowplane_engine.support.key_ring import KeyRing

_POLL_SECONDS: Final = 2.0


class KeyRotation:
    """Reads the file of keys, and has the replicated settings encrypted with the first key.

    It asks the log servers only from a start or a change until they need no other key.
    """

    def __init__(self, node: Node, keys: KeyRing, entries: EntryStore, view: ViewChild) -> None:
        self._node = node
        self._keys = keys
        self._cipher = keys.cipher
        self._entries = entries
        self._view = view
        self._needed: set[bytes] | None = set() if keys.cipher.key_id in keys.fallback_ids else None
        # The keys that the node had both before and after a change that the view has not followed yet.
        self._kept: frozenset[bytes] | None = None

    def describe(self) -> dict[str, list[str] | None]:
        """Return the ids of the keys that the node encrypts with or needs, for its status. None means unknown."""
        if self._needed is None:
            return {"sealing_key_ids": None}
        return {"sealing_key_ids": sorted(key_id.hex() for key_id in self._needed - self._keys.fallback_ids)}

    @property
    def is_pending(self) -> bool:
        """Whether the replicated settings may still need another key than the first."""
        return self._keys.file is not None and (self._kept is not None or self._needed != {self._cipher.key_id})

    async def run(self) -> None:
        """Run until this is cancelled."""
        while self._keys.file is not None:
            earlier = self._kept or self._cipher.key_ids
            if self._keys.reload():
                self._kept = earlier & self._cipher.key_ids
            if self.is_pending:
                with suppress(RequestFailed):
                    await self._follow()
            await self._node.pause_checks(_POLL_SECONDS)

    async def _follow(self) -> None:
        stored = await self._entries.list_key_ids()
        self._needed = stored | {self._cipher.key_id}
        can_renew = (stored & self._cipher.key_ids) - {self._cipher.key_id}
        if self._kept is not None and stored - self._kept:
            # At its start, a view takes the entries that a new key opens, and replaces those whose key is gone.
            self._view.stop()
        elif can_renew and self._may_write():
            await self._entries.reencrypt()
        self._kept = None

    def _may_write(self) -> bool:
        """A view that has yet to compare its files with the entries would take rewritten ones for newer."""
        view = self._view
        return view.is_active and view.is_running and view.stored.is_replicated and not self._node.is_held
