"""Calls that delete deployed resources."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.deletions import check_unused
from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.state.formats import CONTROLS_FORMAT
from flowplane_engine.node.gateway.authors import find_author
from flowplane_engine.node.gateway.declaration import Partitions, command
from flowplane_engine.node.gateway.grpc_messages.deployments import DeletedResource, ResourceDeletion
from flowplane_engine.node.gateway.own_protocol import DeploymentRemoval, Done, Lookup
from flowplane_engine.node.gateway.routing import (
    AllPartitions,
    FirstPartition,
)
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition

_NO_HISTORY: Final = "This engine runs without a history, and nothing was done. Leave deleteHistory out."


async def _check_resource(partitions: Partitions, request: ResourceDeletion) -> None:
    if partitions.node.find_common_format() < CONTROLS_FORMAT:
        reason = "Deletions of resources need release 1.7.0 on all nodes. Try again after the upgrade."
        raise Refused(reason, RpcStatus.UNAVAILABLE)
    await _check_other_partitions(partitions, request.key)


async def _check_deployment(partitions: Partitions, request: DeploymentRemoval) -> None:
    for key in request.versions:
        await _check_other_partitions(partitions, key)


async def _check_other_partitions(partitions: Partitions, key: int) -> None:
    """Ask the leaders, because this node's replicas may lack an instance that was just acknowledged."""
    node = partitions.node
    for partition in range(FIRST_PARTITION + 1, node.layout.partitions + 1):
        if partition not in node.postponed_partitions:
            await partitions.call_at(partition, check_version_unused, Lookup(key))


def _list_resource_key(response: DeletedResource) -> set[int]:
    return {response.key}


def _list_version_keys(response: DeploymentRemoval) -> set[int]:
    return set(response.versions)


@command(
    "DeleteResource",
    ResourceDeletion,
    DeletedResource,
    home=AllPartitions(_list_resource_key),
    scope=Scope.DELETE_MODELS,
    check=_check_resource,
)
def delete_resource(partition: Partition, request: ResourceDeletion) -> DeletedResource:
    """Delete a version of a process, a DMN file or a form."""
    if request.deletes_history:
        raise Refused(_NO_HISTORY, RpcStatus.UNIMPLEMENTED)
    partition.begin(
        partition.engine.delete_resource,
        request.key,
        partition.host.find_common_format(),
        author=find_author(),
        is_finishing=True,
    )
    return DeletedResource(request.key)


@command(
    "DeleteDeployment",
    DeploymentRemoval,
    DeploymentRemoval,
    home=AllPartitions(_list_version_keys),
    check=_check_deployment,
)
def delete_deployment(partition: Partition, request: DeploymentRemoval) -> DeploymentRemoval:
    """Delete a named deployment, with the versions and files that no other one holds."""
    delete = partition.engine.delete_deployment
    versions = partition.begin(delete, request.key, request.versions, author=find_author(), is_finishing=True)
    return DeploymentRemoval(request.key, versions)


@command("CheckUnused", Lookup, Done, home=FirstPartition())
def check_version_unused(partition: Partition, request: Lookup) -> Done:
    """Refuse if an instance on this partition needs a version."""
    state = partition.engine.state
    check_unused(state, request.key)
    return Done()
