"""Calls that delete deployed resources."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.deletions import check_unused
from flowplane_engine.gateway.arguments import refuse_later_field
from flowplane_engine.gateway.own_protocol import Done, Lookup
from flowplane_engine.gateway.protocol import gateway

if TYPE_CHECKING:
    from flowplane_engine.node.partition import Partition

HISTORY_REFUSAL: Final = (
    "This engine deletes no history with a resource, and nothing was done. Leave deleteHistory out: "
    "history leaves with its retention, or when you delete the ended instances."
)
_DELETE_HISTORY_FIELD: Final = 3


class DeletionCalls:
    """See `core.deletions`."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def delete(self, request: gateway.DeleteResourceRequest) -> gateway.DeleteResourceResponse:
        """Delete a version of a process, a DMN file or a form."""
        refuse_later_field(request, _DELETE_HISTORY_FIELD, HISTORY_REFUSAL)
        partition = self._partition
        await partition.submit(
            partition.engine.delete_resource, request.resourceKey, partition.room.find_common_format()
        )
        return gateway.DeleteResourceResponse()

    async def check_unused(self, request: Lookup) -> Done:
        """Refuse if an instance on this partition needs a version."""
        async with self._partition.reading() as state:
            check_unused(state, request.key)
        return Done()
