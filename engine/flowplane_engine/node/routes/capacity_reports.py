"""Reports the memory and disk of the fullest cell, because that cell is the first to refuse work."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.routes.control_schemas import NodeCapacity
from flowplane_engine.node.routes.other_cells import ask_cell, list_other_cells
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.view_host.resource_use import ResourceMeter

CAPACITY_TOPIC: Final = "capacity"
# The console waits two seconds for its gauges, and should still get those of the cells that answer.
_ANSWER_SECONDS: Final = 1.0


async def report_fullest(node: Node, resources: ResourceMeter) -> NodeCapacity:
    """Return the highest use among this node and one node of each other cell."""
    own = _report_own(node, resources)
    cells = list_other_cells(node)
    answers = await asyncio.gather(*(_ask(node, cell) for cell in cells))
    reports = [own, *filter(None, answers)]
    most_memory = max(reports, key=lambda report: report["memory_size"])
    fullest: NodeCapacity = {
        "memory_size": most_memory["memory_size"],
        "memory_limit": most_memory["memory_limit"],
        "disk_size": max(report["disk_size"] for report in reports),
        "disk_free_size": min(report["disk_free_size"] for report in reports),
        "shortages": own["shortages"],
    }
    if missing := [cell for cell, answer in zip(cells, answers, strict=True) if answer is None]:
        fullest["missing_cells"] = missing
    return fullest


async def serve_capacity(node: Node, resources: ResourceMeter, _content: bytes) -> bytes:
    """Answer a node of another cell."""
    return msgspec.msgpack.encode(_report_own(node, resources))


async def _ask(node: Node, cell: int) -> NodeCapacity | None:
    try:
        return await ask_cell(node, cell, CAPACITY_TOPIC, None, NodeCapacity, seconds=_ANSWER_SECONDS)
    except Refused:
        return None


def _report_own(node: Node, resources: ResourceMeter) -> NodeCapacity:
    return {
        "memory_size": node.capacity.memory_bytes,
        "memory_limit": node.capacity.full_bytes,
        "disk_size": resources.measure_disk(),
        "disk_free_size": node.capacity.disk.free_bytes,
        "shortages": resources.name_all_shortages(),
    }
