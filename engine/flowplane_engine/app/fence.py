"""Stops a node whose cluster runs elsewhere now (ADR 30). Silence never does."""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.backup.owner import OwnerLookup
from flowplane_engine.storage.replacement import explain_replacement, mark_replaced

if TYPE_CHECKING:
    from flowplane_engine.node.node import Node
    from flowplane_engine.node.settings import Settings

logger = logging.getLogger(__name__)

POLL_SECONDS: Final = 10.0


class Fence:
    """Does nothing without `--placement`."""

    def __init__(self, node: Node, settings: Settings) -> None:
        self._node = node
        self._settings = settings
        self._lookup = OwnerLookup(settings.store, settings.owner_url)
        self._is_replaced, self._is_due = asyncio.Event(), asyncio.Event()
        self._had_answer = True
        node.hear_of_owner = self._follow

    async def start(self) -> None:
        """Ask once, before the node serves. Raises `CannotRun`."""
        if self._settings.placement is not None:
            await self._ask()
        if self._node.replaced_by:
            raise explain_replacement(self._node.replaced_by)

    async def run(self) -> None:
        """Raise `CannotRun` when the node is replaced."""
        polling = asyncio.create_task(self._poll())
        try:
            await self._is_replaced.wait()
        finally:
            polling.cancel()
        raise explain_replacement(self._node.replaced_by)

    def ask_now(self) -> None:
        """End the pause between two questions."""
        self._is_due.set()

    async def _poll(self) -> None:
        asked_at = time.monotonic()
        while self._settings.placement is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout(asked_at + POLL_SECONDS - time.monotonic()):
                    await self._is_due.wait()
            self._is_due.clear()
            asked_at = time.monotonic()
            await self._ask()

    async def _ask(self) -> None:
        owner = await self._lookup.find()
        if owner is None and self._had_answer:
            logger.warning("owner_not_known")
        self._had_answer = owner is not None
        self._follow(owner or 0)

    def _follow(self, owner: int) -> None:
        node, placement = self._node, self._settings.placement
        if placement is not None and owner > max(placement, node.replaced_by):
            node.halt(owner)
            mark_replaced(self._settings.data, owner)
            self._is_replaced.set()
