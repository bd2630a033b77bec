"""Asks a node of another cell for what a route needs of that cell's state."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node


# Longer than any handler takes. The link to a silent cell ends much sooner.
_SECONDS: Final = 60.0


def list_other_cells(node: Node) -> list[int]:
    """Return the other cells that may have data."""
    return sorted(set(map(node.layout.find_cell, node.list_used_partitions())) - {node.layout.cell})


def refuse_unreached(cell: int) -> Refused:
    """Return the error of a request that has not begun, because it needs a cell that this node does not reach."""
    return Refused(f"Cell {cell} does not answer, and nothing was done. Try again soon.", RpcStatus.UNAVAILABLE)


async def ask_cell[Result](
    node: Node, cell: int, topic: str, question: object, kind: type[Result], *, seconds: float = _SECONDS
) -> Result:
    """Return what a node of the cell answers on a topic. Raises `Refused`."""
    try:
        content = await node.cells.ask_cell(cell, topic, msgspec.msgpack.encode(question), seconds)
    except NotLeader:
        raise refuse_unreached(cell) from None
    except Unavailable as error:
        raise Refused(str(error), RpcStatus.UNAVAILABLE) from None
    return msgspec.msgpack.decode(content, type=kind)
