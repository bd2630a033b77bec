"""Takes the requests to seal, and finds out when a sealed cluster is quiet (ADR 30)."""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.state.formats import CONTROLS_FORMAT
from flowplane_engine.node.management_server import NOT_READY, json_response, read_number
from flowplane_engine.support.exit_codes import CannotRun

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
    """Keeps the clients' port in line with the seal."""

    def __init__(self, node: Node, port: ClientPort, views: ViewKeeper, settings: Settings) -> None:
        self._node = node
        self._port = port
        self._views = views
        self._settings = settings
        self._seal = seal = node.seal
        self._has_news = asyncio.Event()
        self._was_port_taken = False
        seal.request(settings.sealed_for)
        # From a seal until the node listens again. A restart long after a move is no such pause.
        self._is_pausing = bool(seal.current.sealed_for)
        seal.listeners.append(self._has_news.set)

    @property
    def routes(self) -> Routes:
        """The handlers, by method and path."""
        return {("POST", "/seal"): self._set, ("POST", "/unseal"): self._lift}

    def describe(self) -> dict[str, Any]:
        """Return the seal's part of the node's status."""
        seal, number = self._seal, self._seal.current.sealed_for
        is_quiet = bool(number) and self._node.is_ready and all(it.quiet_for == number for it in self._node.members)
        needs_view = self._settings.has_view and not seal.has_just_arrived
        return {
            "sealed_for": seal.current.number if self._is_pausing or self._was_port_taken else number,
            "is_sealed": is_quiet and (not needs_view or self._views.look_around().is_quiet_for(number)),
        }

    async def start(self) -> None:
        """Listen before the logs are read, unless they may have a seal. Raises `CannotRun`."""
        settings, seal = self._settings, self._seal.current
        may_be_frozen = seal.sealed_for or (settings.layout.is_cluster and settings.may_move)
        # Connections to a shared port must go to the nodes that can answer them.
        if not may_be_frozen and not settings.shares_port:
            await self._listen()

    async def run(self) -> None:
        """Run until this is cancelled. Raises `CannotRun`."""
        seal, port = self._seal, self._port
        while True:
            self._has_news.clear()
            self._is_pausing |= bool(seal.current.sealed_for)
            seal.tell_partitions()
            if seal.current.sealed_for and port.is_open:
                # Until then, jobs may be on their way to workers.
                await self._wait_until_logged(0)
                await port.close()
            elif not seal.sealed_for and not port.is_open and self._node.is_ready:
                await self._listen()
            if port.is_open and not seal.sealed_for:
                self._is_pausing = False
            is_done = not seal.count_unlogged() and port.is_open != bool(seal.current.sealed_for)
            seal.quiet_for = seal.current.sealed_for if is_done else 0
            with suppress(TimeoutError):
                async with asyncio.timeout(None if is_done else _POLL_SECONDS):
                    await self._has_news.wait()

    async def _listen(self) -> None:
        try:
            await self._port.open()
        except CannotRun as error:
            # The other side of a move may still have the port.
            if not self._seal.current.number:
                raise
            if not self._was_port_taken:
                logger.warning("waiting_for_port reason=%s", error)
        self._was_port_taken = not self._port.is_open

    async def _set(self, query: Query) -> HttpResponse:
        number = read_number(query, "for", lowest=1)
        if not await self._request(number, is_lifted=False):
            return NOT_READY
        if (sealed_for := self._seal.current.sealed_for) != number:
            return _OTHER_FREEZE if sealed_for else _LIFTED
        return json_response(self.describe())

    async def _lift(self, query: Query) -> HttpResponse:
        number = read_number(query, "for", lowest=1)
        if self._seal.current.sealed_for not in (0, number):
            return _OTHER_FREEZE
        return json_response(self.describe()) if await self._request(number, is_lifted=True) else NOT_READY

    async def _request(self, number: int, *, is_lifted: bool) -> bool:
        """Return whether a log has it, so that it outlasts this node."""
        node = self._node
        common_format = node.replicas[FIRST_PARTITION].partition.room.find_common_format()
        if node.state != "serving" or common_format < CONTROLS_FORMAT:
            return False
        self._seal.request(number, is_lifted=is_lifted)
        return await self._wait_until_logged(len(node.replicas) - 1)

    async def _wait_until_logged(self, max_unlogged: int) -> bool:
        deadline = time.monotonic() + _LOGGING_SECONDS
        while self._seal.count_unlogged() > max_unlogged:
            if time.monotonic() > deadline:
                return False
            await asyncio.sleep(_POLL_SECONDS)
        return True
