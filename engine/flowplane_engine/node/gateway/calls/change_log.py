"""The calls about the first partition's part of the change log."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.change_log import read_current
from flowplane_engine.core.tables.change_log import find_change, select_changes
from flowplane_engine.node.gateway.declaration import command
from flowplane_engine.node.gateway.own_protocol import ChangeErasure, ChangeSearch, Done, FoundChanges
from flowplane_engine.node.gateway.routing import (
    FirstPartition,
)

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition


@command("ListChanges", ChangeSearch, FoundChanges, home=FirstPartition())
def list_changes(partition: Partition, request: ChangeSearch) -> FoundChanges:
    """Return a page of entries."""
    state = partition.engine.state
    page = select_changes(state.changes, request.wanted)
    if change := find_change(page.changes, request.wanted.related_to):
        page.current = read_current(state, change)
    return FoundChanges(page)


@command("EraseChanges", ChangeErasure, Done, home=FirstPartition())
def erase_changes(partition: Partition, request: ChangeErasure) -> Done:
    """Erase the values of entries."""
    partition.begin(partition.engine.erase_changes, request.ids, with_names=request.with_names, is_finishing=True)
    return Done()
