"""Calls that delete deployed resources."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.deletions import check_unused
from flowplane_engine.node.gateway.arguments import refuse_later_field
from flowplane_engine.node.gateway.later_fields import encode_field, read_message, read_number, read_text
from flowplane_engine.node.gateway.own_protocol import Done, Lookup
from flowplane_engine.node.gateway.protocol import gateway

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition

DELETE_HISTORY_FIELD: Final = 3
_RESOURCE_KEY_FIELD: Final = 1
_BATCH_FIELD: Final = 2
_BATCH_TYPES: Final = {"DELETE_PROCESS_INSTANCE": 4, "DELETE_DECISION_INSTANCE": 9}
_NO_HISTORY: Final = "This engine runs without a history, and nothing was done. Leave deleteHistory out."


class DeletionCalls:
    """See `core.commands.deletions`, and `node.rest.history_deletions` for a node with a view."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def delete(self, request: gateway.DeleteResourceRequest) -> gateway.DeleteResourceResponse:
        """Delete a version of a process, a DMN file or a form."""
        refuse_later_field(request, DELETE_HISTORY_FIELD, _NO_HISTORY)
        partition = self._partition
        await partition.submit(
            partition.engine.delete_resource, request.resourceKey, partition.room.find_common_format()
        )
        return describe_deletion(request.resourceKey)

    async def check_unused(self, request: Lookup) -> Done:
        """Refuse if an instance on this partition needs a version."""
        async with self._partition.reading() as state:
            check_unused(state, request.key)
        return Done()


def describe_deletion(key: int, batch: dict[str, str] | None = None) -> gateway.DeleteResourceResponse:
    """Return the response, with a batch operation as REST describes it."""
    content = encode_field(_RESOURCE_KEY_FIELD, str(key))
    if batch:
        kind = _BATCH_TYPES[batch["batchOperationType"]]
        content += encode_field(_BATCH_FIELD, encode_field(1, batch["batchOperationKey"]) + encode_field(2, kind))
    return gateway.DeleteResourceResponse.FromString(content)


def read_deletion_batch(response: gateway.DeleteResourceResponse) -> dict[str, str | None] | None:
    """Return the batch operation that `describe_deletion` has got."""
    if (batch := read_message(response, _BATCH_FIELD)) is None:
        return None
    (kind,) = (name for name, number in _BATCH_TYPES.items() if number == read_number(batch, 2))
    return {"batchOperationKey": read_text(batch, 1), "batchOperationType": kind}
