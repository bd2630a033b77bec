"""Reads deployments on the first partition."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.commands.deployment_records import find_deployment, find_holders, has_content, list_exclusive
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.node.gateway.camunda7.commands import DeploymentContents

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.camunda7.commands import ReadDeployment, ReadModelFile, ReadTenant
    from flowplane_engine.node.gateway.own_protocol import Camunda7Call
    from flowplane_engine.node.partitions.partition import Partition


async def read_tenant(partition: Partition, _call: Camunda7Call, _command: ReadTenant) -> bytes:
    """Return the cluster's tenant id."""
    async with partition.reading() as state:
        return state.controls.tenant_id.encode()


async def read_deployment(partition: Partition, call: Camunda7Call, command: ReadDeployment) -> bytes:
    """Return `DeploymentContents`."""
    async with partition.reading() as state:
        key = call.key
        if command.of_version:
            key = find_holders(state).get(key, key)
        record = find_deployment(state, key)
        files = {}
        for number, file in enumerate(record.files, 1):
            if has_content(state, file):
                versions = tuple(it for it in file.versions if it in state.catalogue.deployed)
                files[f"{key}-{number}"] = replace(file, versions=versions)
        exclusive = {it: state.catalogue.deployed[it][0][0] for it in list_exclusive(state, record)}
        return msgspec.msgpack.encode(DeploymentContents(files, exclusive))


async def read_model_file(partition: Partition, call: Camunda7Call, _command: ReadModelFile) -> bytes:
    """Return the file of a process, a DMN file or a form."""
    async with partition.reading() as state:
        if call.key not in state.catalogue.deployed:
            raise CommandRejected(RejectionCode.NOT_FOUND, "The file has just been deleted.")
        if resource := state.resources.by_key.get(call.key):
            return resource.content
        return state.processes.read_row(call.key).xml
