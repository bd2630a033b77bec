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

    def list_intact_nodes(self) -> set[int]:
        """Return the reachable nodes whose cells have lost nothing, and so have all erasures."""
        return {node_id for node_id, report in self._cells.reports.items() if report.is_ready}

    async def fetch(self) -> bool:
        """Store what all reachable nodes know, and return whether one of an intact cell has answered.

        Raises:
            Unavailable: a linked node has not answered. If that lasts, its link ends.
            OSError: nothing was stored.
        """
        node_ids = list(self._cells.reports)
        intact = self.list_intact_nodes()
        answers = await asyncio.gather(*map(self._ask, node_ids))
        erasures = {it.id: it for answer in answers for it in decode_erasures(answer or b"") if it.is_of_cluster}
        logger.info("erasures_fetched count=%d unreachable_cells=%s", len(erasures), self._cells.list_unreachable())
        if erasures:
            write_privately(self._data / PEER_ERASURES, msgspec.json.encode(list(erasures.values())))
        return any(it in intact and answer is not None for it, answer in zip(node_ids, answers, strict=True))

    async def _ask(self, node_id: int) -> bytes | None:
        with suppress(NotLeader):
            return await self._cells.ask_node(node_id, _TOPIC, b"", _RESPONSE_SECONDS)
        return None

    async def _read_own(self, _: bytes) -> bytes:
        return read_unless_lost(self._data / f"{Section.ERASURES}.json")
