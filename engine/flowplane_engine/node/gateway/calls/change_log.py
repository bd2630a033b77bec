"""The calls about the first partition's part of the change log."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.change_log import read_current
from flowplane_engine.core.records.changes import Author
from flowplane_engine.core.tables.change_log import find_change, select_changes
from flowplane_engine.node.gateway.own_protocol import ChangeErasure, ChangeSearch, Done, FoundChanges
from flowplane_engine.node.server.trace_context import AUTHOR_ID

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition


def find_author() -> Author:
    """Return who has sent the present request."""
    return Author(AUTHOR_ID.get())


async def list_changes(partition: Partition, request: ChangeSearch) -> FoundChanges:
    """Return a page of entries."""
    async with partition.reading() as state:
        page = select_changes(state.changes, request.wanted)
        if change := find_change(page.changes, request.wanted.related_to):
            page.current = read_current(state, change)
        return FoundChanges(page)


async def erase_changes(partition: Partition, request: ChangeErasure) -> Done:
    """Erase the values of entries."""
    await partition.submit(partition.engine.erase_changes, request.ids, with_names=request.with_names)
    return Done()
