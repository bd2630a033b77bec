"""Takes the requests to freeze a cluster for a move, and finds out when all its work has stopped.

Design: docs/design/backups.md#freezing-the-source
"""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.state.formats import CONTROLS_FORMAT
from flowplane_engine.node.management_server import NOT_READY, declare_route, json_response, read_number
from flowplane_engine.node.moves.cell_freezes import CellFreezes
from flowplane_engine.storage.versions import AWAITS_CELLS
from flowplane_engine.support.exit_codes import CannotRun
from flowplane_engine.support.files import sync

if TYPE_CHECKING:
    from flowplane_engine.node.management_server import Query, Routes
    from flowplane_engine.node.moves.client_port import ClientPort
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.node.view_host.view_keeper import ViewKeeper

logger = logging.getLogger(__name__)

_POLL_SECONDS: Final = 0.05
_LOGGING_SECONDS: Final = 2.0
_OTHER_FREEZE: Final = json_response({"error": "other_seal"}, HTTPStatus.CONFLICT)
_LIFTED: Final = json_response({"error": "seal_lifted"}, HTTPStatus.CONFLICT)


class FreezeKeeper:
    """Closes the clients' port while the cluster is frozen, and opens it otherwise.

    After a restore of several cells, the port also stays closed until all of them run. If one cannot start, all go back
    to their previous data, which would lack what the others had acknowledged meanwhile.
    """

    def __init__(self, node: Node, port: ClientPort, views: ViewKeeper, settings: Settings) -> None:
        self._node = node
        self._port = port
        self._views = views
        self._settings = settings
        self._freeze = node.freeze
        self._has_news = asyncio.Event()
        self._was_port_taken = False
        self._freeze.request(settings.sealed_for)
        # This is true from a freeze until the node listens again, but not during a restart long after a move.
        self._is_pausing = bool(self._freeze.current.sealed_for)
        self._freeze.listeners.append(self._has_news.set)
        self._cells = CellFreezes(node, self._is_cell_quiet)
        self._awaits_cells = (settings.data / AWAITS_CELLS).exists()

    @property
    def routes(self) -> Routes:
        """The routes of the management interface that this class serves."""
        return [
            declare_route("POST", "/seal", self._set, since="1.7.0"),
            declare_route("POST", "/unseal", self._lift, since="1.7.0"),
        ]

    def describe(self) -> dict[str, Any]:
        """Return the freeze's part of the node's status."""
        number = self._freeze.current.sealed_for
        is_frozen = self._is_cell_quiet() and self._cells.are_others_quiet(number)
        if self._is_pausing or self._was_port_taken:
            number = self._freeze.current.number
        return {"sealed_for": number, "is_sealed": is_frozen}

    def _is_cell_quiet(self) -> bool:
        number = self._freeze.current.sealed_for
        if not number or not self._node.is_ready or any(member.quiet_for != number for member in self._node.members):
            return False
        needs_view = self._settings.has_view and not self._freeze.has_just_arrived
        return not needs_view or self._views.look_around().is_quiet_for(number)

    async def start(self) -> None:
        """Listen before the logs are read, unless they may have a freeze. Raises `CannotRun`."""
        settings = self._settings
        freeze = self._freeze.current
        may_be_frozen = freeze.sealed_for or (settings.layout.is_cluster and settings.may_move)
        if self._awaits_cells:
            logger.info("waiting_for_restored_cells")
        # Connections to a shared port must go to the nodes that can answer them.
        elif not may_be_frozen and not settings.shares_port:
            await self._listen()

    async def run(self) -> None:
        """Run until this is cancelled. Raises `CannotRun`."""
        freeze = self._freeze
        port = self._port
        while True:
            self._has_news.clear()
            self._is_pausing |= bool(freeze.current.sealed_for)
            freeze.tell_partitions()
            self._cells.announce_change()
            self._look_for_restored_cells()
            if freeze.current.sealed_for and port.is_open:
                # Until every partition has logged the freeze, jobs may be on their way to workers.
                await self._wait_until_logged(0)
                await port.close()
            elif not freeze.sealed_for and not port.is_open and self._node.is_ready and not self._awaits_cells:
                await self._listen()
            if port.is_open and not freeze.sealed_for:
                self._is_pausing = False
            is_done = not freeze.count_unlogged() and port.is_open != bool(freeze.current.sealed_for)
            freeze.quiet_for = freeze.current.sealed_for if is_done else 0
            self._cells.announce_change()
            # Nothing tells this loop when the cell's other nodes and its view have become quiet.
            has_more_to_tell = self._node.layout.cell_size and freeze.quiet_for and not self._is_cell_quiet()
            with suppress(TimeoutError):
                async with asyncio.timeout(None if is_done and not has_more_to_tell else _POLL_SECONDS):
                    await self._has_news.wait()

    def _look_for_restored_cells(self) -> None:
        if self._awaits_cells and not self._node.cells.list_unreachable():
            (self._settings.data / AWAITS_CELLS).unlink(missing_ok=True)
            sync(self._settings.data)
            self._awaits_cells = False

    async def _listen(self) -> None:
        try:
            await self._port.open()
        except CannotRun as error:
            # The other side of a move may still have the port.
            if not self._freeze.current.number:
                raise
            if not self._was_port_taken:
                logger.warning("waiting_for_port reason=%s", error)
        self._was_port_taken = not self._port.is_open

    async def _set(self, query: Query) -> HttpResponse:
        number = read_number(query, "for", lowest=1)
        if not await self._request(number, is_lifted=False):
            return NOT_READY
        if (sealed_for := self._freeze.current.sealed_for) != number:
            if sealed_for:
                return _OTHER_FREEZE
            return _LIFTED
        return json_response(self.describe())

    async def _lift(self, query: Query) -> HttpResponse:
        number = read_number(query, "for", lowest=1)
        if self._freeze.current.sealed_for not in (0, number):
            return _OTHER_FREEZE
        if await self._request(number, is_lifted=True):
            return json_response(self.describe())
        return NOT_READY

    async def _request(self, number: int, *, is_lifted: bool) -> bool:
        """Request a freeze or its lifting. Return whether a log has the change, so that it outlasts this node."""
        node = self._node
        common_format = node.find_common_format()
        if node.state != "serving" or common_format < CONTROLS_FORMAT:
            return False
        self._freeze.request(number, is_lifted=is_lifted)
        return await self._wait_until_logged(len(node.replicas) - 1)

    async def _wait_until_logged(self, max_unlogged: int) -> bool:
        deadline = time.monotonic() + _LOGGING_SECONDS
        while self._freeze.count_unlogged() > max_unlogged:
            if time.monotonic() > deadline:
                return False
            await asyncio.sleep(_POLL_SECONDS)
        return True
