"""Stops a node whose cluster runs elsewhere now. A lookup that gets no answer never stops a node.

Design: docs/design/backups.md#stopping-a-replaced-engine
"""

from __future__ import annotations

import asyncio
import logging
import math
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.backup.owner import OwnerLookup
from flowplane_engine.storage.replacement import explain_replacement, mark_replaced
from flowplane_engine.support.tasks import cancel_all

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import Settings

logger = logging.getLogger(__name__)

_FACT: Final = "replaced-by"

POLL_SECONDS: Final = 10.0
# A lost region's store may answer its engines although the control plane cannot write to it. So the URL is asked even
# then, but less often and by one node of each cell, because all clusters share it.
_POLLS_PER_URL: Final = 6
# A start waits this long for a first answer, and then this long for the other one.
_START_SECONDS: Final = 3.0
_OTHER_ANSWER_SECONDS: Final = 0.5


class Fence:
    """Asks regularly which placement of the cluster may run. It does nothing without `--placement`."""

    def __init__(self, node: Node, settings: Settings) -> None:
        self._node = node
        self._settings = settings
        self._lookup = OwnerLookup(settings.store, settings.owner_url)
        self._is_replaced = asyncio.Event()
        self._is_due = asyncio.Event()
        self._had_answer = True
        self._url_due_at = -math.inf
        node.hear_of_owner = self._follow
        node.cells.share(_FACT, lambda: b"%d" % node.replaced_by)
        node.cells.listeners.append(self._follow_other_cells)

    async def start(self) -> None:
        """Ask once, before the node serves. Raises `CannotRun`."""
        if self._settings.placement is not None:
            await self._ask_both()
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

    async def _ask_both(self) -> None:
        questions = [asyncio.create_task(ask()) for ask in (self._lookup.ask_store, self._lookup.ask_url)]
        with suppress(TimeoutError):
            async with asyncio.timeout(_START_SECONDS) as limit:
                for question in asyncio.as_completed(questions):
                    if (owner := await question) is not None:
                        self._follow(owner)
                        limit.reschedule(asyncio.get_running_loop().time() + _OTHER_ANSWER_SECONDS)
        await cancel_all(questions)

    async def _ask(self) -> None:
        owner = await self._lookup.ask_store()
        self._follow(owner or 0)
        is_due = time.monotonic() >= self._url_due_at and self._node.first_replica.partition.is_leading
        if owner is None or is_due:
            self._url_due_at = time.monotonic() + _POLLS_PER_URL * POLL_SECONDS
            if (answer := await self._lookup.ask_url()) is not None:
                owner = answer
        if owner is None and self._had_answer:
            logger.warning("owner_not_known")
        self._had_answer = owner is not None
        self._follow(owner or 0)

    def _follow_other_cells(self) -> None:
        for report in self._node.cells.reports.values():
            self._follow(int(report.facts.get(_FACT, 0)))

    def _follow(self, owner: int) -> None:
        node = self._node
        placement = self._settings.placement
        if placement is not None and owner > max(placement, node.replaced_by):
            node.halt(owner)
            mark_replaced(self._settings.data, owner)
            node.cells.announce()
            self._is_replaced.set()
