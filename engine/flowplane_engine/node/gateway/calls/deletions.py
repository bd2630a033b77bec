"""Calls that delete deployed resources."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.deletions import check_unused
from flowplane_engine.node.gateway.arguments import refuse_field
from flowplane_engine.node.gateway.calls.change_log import find_author
from flowplane_engine.node.gateway.own_protocol import DeploymentRemoval, Done, Lookup
from flowplane_engine.node.gateway.protocol import gateway

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition

_BATCH_TYPES: Final = {"DELETE_PROCESS_INSTANCE": 4, "DELETE_DECISION_INSTANCE": 9}
_NO_HISTORY: Final = "This engine runs without a history, and nothing was done. Leave deleteHistory out."


class DeletionCalls:
    """The calls of `core.commands.deletions`. On a node with a view, `node.rest.history_deletions` wraps them."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def delete(self, request: gateway.DeleteResourceRequest) -> gateway.DeleteResourceResponse:
        """Delete a version of a process, a DMN file or a form."""
        refuse_field(request, "deleteHistory", _NO_HISTORY)
        partition = self._partition
        await partition.submit(
            partition.engine.delete_resource,
            request.resourceKey,
            partition.host.find_common_format(),
            author=find_author(),
        )
        return describe_deletion(request.resourceKey)

    async def delete_deployment(self, request: DeploymentRemoval) -> DeploymentRemoval:
        """Delete a named deployment, with the versions and files that no other one holds."""
        delete = self._partition.engine.delete_deployment
        versions = await self._partition.submit(delete, request.key, request.versions, author=find_author())
        return DeploymentRemoval(request.key, versions)

    async def check_unused(self, request: Lookup) -> Done:
        """Refuse if an instance on this partition needs a version."""
        async with self._partition.reading() as state:
            check_unused(state, request.key)
        return Done()


def describe_deletion(key: int, batch: dict[str, str] | None = None) -> gateway.DeleteResourceResponse:
    """Return the response, with a batch operation as REST describes it."""
    response = gateway.DeleteResourceResponse(resourceKey=str(key))
    if batch:
        response.batchOperation.batchOperationKey = batch["batchOperationKey"]
        response.batchOperation.batchOperationType = _BATCH_TYPES[batch["batchOperationType"]]
    return response


def read_deletion_batch(response: gateway.DeleteResourceResponse) -> dict[str, str] | None:
    """Return a response's batch operation as REST describes it."""
    batch = response.batchOperation
    if not batch.batchOperationKey:
        return None
    (kind,) = (name for name, number in _BATCH_TYPES.items() if number == batch.batchOperationType)
    return {"batchOperationKey": batch.batchOperationKey, "batchOperationType": kind}
