"""Fetches the erasures of the other cells for a cell that has lost data. No view needs to run for that."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.errors import NotLeader
from flowplane_engine.protocol.erasures import decode_erasures
from flowplane_engine.protocol.messages import Section
from flowplane_engine.storage.versions import PEER_ERASURES
from flowplane_engine.support.file_errors import read_unless_lost
from flowplane_engine.support.files import write_privately

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.cells.other_cells import OtherCells

logger = logging.getLogger(__name__)

_TOPIC: Final = "erasures"
_RESPONSE_SECONDS: Final = 2.0


class PeerErasures:
    """An erasure needs all cells, so none is added between the fetch and the continuation."""

    def __init__(self, cells: OtherCells, data: Path) -> None:
        self._cells = cells
        self._data = data
        cells.serve(_TOPIC, self._read_own)

    async def fetch(self) -> None:
        """Store what all reachable nodes know, since any one of them may have older data too.

        Raises:
            Unavailable: a linked node has not answered. If that lasts, its link ends.
            OSError: nothing was stored.
        """
        answers = await asyncio.gather(*map(self._ask, list(self._cells.reports)))
        erasures = {it.id: it for answer in answers for it in decode_erasures(answer) if it.is_of_cluster}
        logger.info("erasures_fetched count=%d unreachable_cells=%s", len(erasures), self._cells.list_unreachable())
        if erasures:
            write_privately(self._data / PEER_ERASURES, msgspec.json.encode(list(erasures.values())))

    async def _ask(self, node_id: int) -> bytes:
        with suppress(NotLeader):
            return await self._cells.ask_node(node_id, _TOPIC, b"", _RESPONSE_SECONDS)
        return b""

    async def _read_own(self, _: bytes) -> bytes:
        return read_unless_lost(self._data / f"{Section.ERASURES}.json")
