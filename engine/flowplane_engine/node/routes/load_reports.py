"""Collects the load of all nodes in all cells, for the cluster's team."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.node.routes.other_cells import ask_cell, list_other_cells
from flowplane_engine.protocol.load import NodeLoad
from flowplane_engine.protocol.refusals import Refused
from flowplane_shared.load import (
    HOUR,
    PERIOD_SECONDS,
    combine_days,
    combine_loads,
    explain_load,
    explain_missing_worker,
)

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.routes.control_schemas import ClusterLoad

_TOPIC: Final = "load"
_ANSWER_SECONDS: Final = 2.0
_TOO_EARLY: Final = "The nodes are starting, and have not measured their load yet."
_MAX_PROCESSES: Final = 5


class LoadReports:
    """Asks the other nodes, and answers them."""

    def __init__(self, node: Node, own: NodeLoad) -> None:
        """The node's meter keeps `own` up to date."""
        self._node = node
        self._own = own
        node.serve_load = self._serve_peer
        node.cells.serve(_TOPIC, self._serve_cell)

    async def report(self) -> ClusterLoad:
        """Return the load of the nodes that answer, and name the others."""
        cells = await asyncio.gather(self._collect_in_cell(), *map(self._ask_cell, list_other_cells(self._node)))
        by_node = {node_id: load for cell in cells for node_id, load in cell.items()}
        loads = [load for load in by_node.values() if load is not None]
        recent = combine_loads(load.recent for load in loads)
        process_id = max(loads, key=lambda load: load.recent.costly_percent).process_id
        job_type = max(loads, key=lambda load: load.recent.job_wait_ms).job_type
        costs: Counter[str] = Counter()
        for load in loads:
            for of_period in load.costs.values():
                costs.update(of_period)
        explanation = explain_load(recent, process_id, job_type, lacks_nodes=len(loads) < len(by_node))
        unserved = max(loads, key=lambda load: load.unserved_wait_ms)
        missing_worker = explain_missing_worker(unserved.unserved_job_type, unserved.unserved_wait_ms)
        return {
            "explanation": f"{explanation} {missing_worker}".strip() if recent.start else _TOO_EARLY,
            "recent": recent,
            "period_seconds": PERIOD_SECONDS,
            "periods": combine_days((period for load in loads for period in load.periods), time.time()),
            "minutes": combine_days((minute for load in loads for minute in load.minutes), time.time(), HOUR),
            "processes": [{"process_id": name, "cpu_ms": ms} for name, ms in costs.most_common(_MAX_PROCESSES)],
            "missing_nodes": sorted(node_id for node_id, load in by_node.items() if load is None),
        }

    async def _collect_in_cell(self) -> dict[int, NodeLoad | None]:
        node = self._node
        ids = {*range(node.layout.replicas), *node.list_missing_nodes(), *(member.node_id for member in node.members)}
        loads = await asyncio.gather(*map(self._ask_node, ids))
        return {node.layout.first_node + node_id: load for node_id, load in zip(ids, loads, strict=True)}

    async def _ask_node(self, node_id: int) -> NodeLoad | None:
        if node_id == self._node.layout.node_id:
            return self._own
        with suppress(NotLeader, Unavailable, msgspec.ValidationError):
            return msgspec.msgpack.decode(await self._node.call_load(node_id, _ANSWER_SECONDS), type=NodeLoad)
        return None

    async def _ask_cell(self, cell: int) -> dict[int, NodeLoad | None]:
        with suppress(Refused, msgspec.ValidationError):
            return await ask_cell(
                self._node, cell, _TOPIC, None, dict[int, NodeLoad | None], seconds=2 * _ANSWER_SECONDS
            )
        size = self._node.layout.replicas
        return dict.fromkeys(range((cell - 1) * size, cell * size))

    async def _serve_peer(self, _content: bytes) -> bytes:
        return msgspec.msgpack.encode(self._own)

    async def _serve_cell(self, _content: bytes) -> bytes:
        return msgspec.msgpack.encode(await self._collect_in_cell())
