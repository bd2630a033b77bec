"""Keeps the other cells' copies of the settings current.

The first cell only tells a cell that something has changed. That cell then fetches the present settings, so a late or
repeated message cannot bring earlier ones back.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.records.freeze import FROZEN_REASON
from flowplane_engine.protocol.messages import COPY_SETTINGS_ROUTE, ClientRequest, Section
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.view.actions.erasure.copies import adopt_erasures, list_for_cell
from flowplane_engine.view.queries.request import writing
from flowplane_engine.view.settings.retention import Periods
from flowplane_engine.view.shared_settings.content import (
    COPIED_SECTIONS,
    CopyRequest,
    SharedSettings,
    SharingView,
    adopt_shared,
    read_shared,
)

if TYPE_CHECKING:
    from pathlib import Path

_RETRY_SECONDS: Final = 1.0
# A view that has just lost its role may have answered a cell once more, with outdated settings.
_REPEAT_SECONDS: Final = 60.0


class SettingsSharing:
    """In a cluster of one cell, it does nothing."""

    def __init__(self, view: SharingView) -> None:
        self._view = view
        self._revision = 0
        # The last revision that each cell has confirmed.
        self._confirmed: dict[int, int] = {}
        self._has_news = {cell: asyncio.Event() for cell in range(FIRST_CELL + 1, view.settings.cells + 1)}
        self._copying = asyncio.Lock()
        view.store.listeners.append(self._note_file)
        view.erasures.on_add = self._note_change

    # The first cell ---------------------------------------------------------------------------------------------------

    @property
    def prepared_cells(self) -> int:
        """All cells up to this one have got settings from this view."""
        return min(self._has_news.keys() - self._confirmed.keys(), default=self._view.settings.cells + 1) - 1

    async def run(self) -> None:
        """As the first cell's active view, pass changes on until this is cancelled."""
        await asyncio.gather(*map(self._keep_current, self._has_news))

    async def deliver(self, seconds: float) -> list[int]:
        """Have all cells confirm the present settings, and return those that have not done so in time."""
        self._revision += 1
        revision = self._revision
        cells = self._view.cells.others
        if not self._view.follower.progress.is_current:
            # A node that still reads its log may not know yet which cells were added.
            cells = list(self._has_news)
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await asyncio.gather(*map(self._tell, cells))
        return [cell for cell in cells if self._confirmed.get(cell, -1) < revision]

    def answer(self, request: CopyRequest) -> SharedSettings:
        """Return the settings for another cell. Raises `Refused` or `OSError`."""
        view = self._view
        with writing("erasures"):
            adopt_erasures(view.erasures, view.settings, request.returned)
        shared = read_shared(view, request)
        # Later on, an erasure that only the other cell has is one whose report is being deleted.
        if request.cell not in self._confirmed:
            shared.own_erasure_ids = set(view.erasures.entries)
        return shared

    def _note_file(self, file: Path) -> None:
        if file.name.startswith((*COPIED_SECTIONS, Section.CONNECTORS)):
            self._note_change()

    def _note_change(self) -> None:
        self._revision += 1
        for has_news in self._has_news.values():
            has_news.set()

    async def _keep_current(self, cell: int) -> None:
        has_news = self._has_news[cell]
        while True:
            has_news.clear()
            is_confirmed = await self._tell(cell)
            with suppress(TimeoutError):
                async with asyncio.timeout(_REPEAT_SECONDS if is_confirmed else _RETRY_SECONDS):
                    await has_news.wait()

    async def _tell(self, cell: int) -> bool:
        revision = self._revision
        try:
            await self._view.cells.call(cell, COPY_SETTINGS_ROUTE, changes=True, may_lag=True)
        except Refused:
            return False
        self._confirmed[cell] = max(revision, self._confirmed.get(cell, 0))
        return True

    # The other cells --------------------------------------------------------------------------------------------------

    async def copy(self) -> None:
        """As the active view, take the first cell's present settings. Raises `Refused`."""
        view = self._view
        async with self._copying:
            request = CopyRequest(view.cells.own, set(view.erasures.entries))
            # As a change, it is answered only when the first cell's log servers have these settings.
            content = await view.cells.call(FIRST_CELL, "POST /shared-settings", request, changes=True, may_lag=True)
            if view.follower.progress.sealed_for:
                raise Refused(FROZEN_REASON, RpcStatus.UNAVAILABLE)
            shared = msgspec.json.decode(content, type=SharedSettings)
            with writing("settings"):
                adopt_shared(view, shared)
            if shared.own_erasure_ids is not None:
                request.returned = list_for_cell(view.erasures, view.settings, FIRST_CELL, shared.own_erasure_ids)
            if request.returned:
                await view.cells.call(FIRST_CELL, "POST /shared-settings", request, changes=True, may_lag=True)

    async def wait_for_copy(self) -> None:
        """Return when this cell has the present settings. They may have changed while it was down."""
        while True:
            with suppress(Refused):
                return await self.copy()
            await asyncio.sleep(_RETRY_SECONDS)

    async def confirm_retention(self) -> bool:
        """Return whether this view may delete by its retention. The first cell may have a longer one by now."""
        view = self._view
        if view.cells.is_first:
            return True
        response = await view.cells.ask(FIRST_CELL, ClientRequest("GET", "retention", b"", None))
        if response.status != HTTPStatus.OK:
            return False
        return msgspec.json.decode(response.body, type=Periods) == view.retention.periods
