"""Connects this cell's view with those of the other cells: their requests, their workers, and the alerts' state."""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.cells.other_cells import WITHDRAWAL_FACT
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.node.view_host.event_intake import SEND_AGAIN
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.cells import refuse_without
from flowplane_engine.protocol.messages import ClientRequest, Response
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.spreading import CellChooser
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.support.channel import ChannelClosed

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.protocol.cells import CellMap

_REQUEST_TOPIC: Final = "view request"
_WORKERS_TOPIC: Final = "workers"
_ATTENTION_FACT: Final = "attention"
_MAX_WORKERS: Final = 10_000
# A timeout is an OSError.
_NO_RESPONSE: Final = (NotLeader, Unavailable, ChannelClosed, OSError)


class CellRelay:
    """Only a node of a cluster with several cells has one."""

    def __init__(
        self,
        node: Node,
        read_map: Callable[[], CellMap],
        ask_own: Callable[[ClientRequest], Awaitable[Response]],
        read_attention: Callable[[], int | None],
    ) -> None:
        self._cells = node.cells
        self._own_cell = node.layout.cell
        self._read_map = read_map
        self._ask_own = ask_own
        self._chooser = CellChooser()
        self._workers: set[tuple[str, str]] = set()
        node.cells.serve(_REQUEST_TOPIC, self._serve)
        node.cells.share(WITHDRAWAL_FACT, lambda: b"1")
        node.cells.serve(_WORKERS_TOPIC, self._note_workers)
        if self._own_cell == FIRST_CELL:
            node.cells.share(_ATTENTION_FACT, lambda: msgspec.json.encode(read_attention()))

    @property
    def first_cells_attention(self) -> int | None:
        """What the first cell, which keeps the alerts, says of them. None if this node does not hear it."""
        facts = (report.facts.get(_ATTENTION_FACT, b"null") for report in self._cells.reports.values())
        return max((int(fact) for fact in facts if fact != b"null"), default=None)

    async def ask(self, call: ClientRequest, seconds: float) -> Response:
        """Return the answer of the view that a request is for. Raises `Refused`."""
        cell = self._chooser.choose(call, self._read_map())
        try:
            if cell == self._own_cell:
                async with asyncio.timeout(seconds):
                    return await self._ask_own(call)
            content = await self._cells.ask_cell(
                cell, _REQUEST_TOPIC, messages.encode(call), seconds, may_withdraw=call.method == "GET"
            )
        except _NO_RESPONSE as error:
            if call.brings_events:
                detail = f"Cell {cell}, which stores outside events, does not answer. {SEND_AGAIN}"
                raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE") from None
            raise refuse_without(cell, is_change=call.method != "GET" and not isinstance(error, NotLeader)) from None
        return messages.read_response(content)

    def exchange_workers(self, own: list[tuple[str, str]]) -> list[tuple[str, str]]:
        """Tell the other cells of this node's workers, and return those that they have told of since the last time."""
        if own:
            self._cells.tell_all(_WORKERS_TOPIC, messages.encode(own))
        heard = list(self._workers)
        self._workers.clear()
        return heard

    async def _note_workers(self, content: bytes) -> bytes:
        if len(self._workers) < _MAX_WORKERS:
            self._workers.update(msgspec.msgpack.decode(content, type=list[tuple[str, str]]))
        return b""

    async def _serve(self, content: bytes) -> bytes:
        try:
            response = await self._ask_own(msgspec.msgpack.decode(content, type=ClientRequest))
        except Refused as refusal:
            response = Response.of_refusal(refusal)
        except _NO_RESPONSE:
            raise Unavailable("The history has not answered.") from None
        return messages.encode(response)
