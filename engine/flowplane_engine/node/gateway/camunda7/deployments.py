"""Reads what is deployed. Only the first partition has the records of deployments."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.commands.deployment_records import find_deployment, has_content, list_exclusive
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.variables.values import select
from flowplane_engine.languages.variable_json import NO_VARIABLES
from flowplane_engine.node.gateway.calls.camunda7 import run_camunda7
from flowplane_engine.node.gateway.camunda7.commands import (
    DeploymentContents,
    FindProcess,
    FoundProcess,
    ReadDeployment,
    ReadModelFile,
    ReadStartVariables,
    ReadTenant,
)
from flowplane_engine.node.gateway.camunda7.forms import read_form
from flowplane_engine.node.gateway.carried import carried
from flowplane_engine.node.gateway.own_protocol import Found, FoundValue
from flowplane_engine.protocol.camunda7.variables import write_variables

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
    from flowplane_engine.node.partitions.partition import Partition


@carried(ReadTenant, by=run_camunda7)
def read_tenant(partition: Partition, _call: Camunda7Call, _command: ReadTenant) -> Found:
    """Return the cluster's tenant id."""
    state = partition.engine.state
    return Found(state.controls.tenant_id.encode())


@carried(ReadDeployment, by=run_camunda7)
def read_deployment(partition: Partition, call: Camunda7Call, command: ReadDeployment) -> Found:
    """Return `DeploymentContents`."""
    state = partition.engine.state
    key = call.key
    if command.of_version and (holders := [it for it in state.deployments.values() if key in it.versions]):
        # Deploying an unchanged model alone must not take the forms from its tasks.
        latest = {file.name: file for it in holders for file in it.files if has_content(state, file)}
        record = replace(holders[-1], files=list(latest.values()))
    else:
        record = find_deployment(state, key)
    files = {}
    for number, file in enumerate(record.files, 1):
        if has_content(state, file):
            versions = tuple(it for it in file.versions if it in state.catalogue.deployed)
            files[f"{key}-{number}"] = replace(file, versions=versions)
    exclusive = {it: state.catalogue.deployed[it][0][0] for it in list_exclusive(state, record)}
    return FoundValue.of(DeploymentContents(files, exclusive))


@carried(ReadModelFile, by=run_camunda7)
def read_model_file(partition: Partition, call: Camunda7Call, _command: ReadModelFile) -> Found:
    """Return the file of a process, a DMN file or a form."""
    state = partition.engine.state
    if call.key not in state.catalogue.deployed:
        raise CommandRejected(RejectionCode.NOT_FOUND, "The file has just been deleted.")
    if resource := state.resources.by_key.get(call.key):
        return Found(resource.content)
    return Found(state.processes.read_row(call.key).xml)


@carried(FindProcess, by=run_camunda7)
def find_process(partition: Partition, _call: Camunda7Call, command: FindProcess) -> Found:
    """Return a `FoundProcess`."""
    process = partition.engine.find_process(command.process_id, command.process_key)
    start_id = process.root.start.id if process.root.start else ""
    found = FoundProcess(process.key, process.id, process.resource_name, process.xml, start_id, process.is_camunda7)
    return FoundValue.of(found)


@carried(ReadStartVariables, by=run_camunda7)
def read_start_variables(partition: Partition, _call: Camunda7Call, command: ReadStartVariables) -> Found:
    """Return the fields of a generated start form as variables."""
    start = partition.engine.find_process("", command.process_key).root.start
    variables, types = read_form(start, NO_VARIABLES, partition)
    return Found(msgspec.json.encode(write_variables(select(variables, command.names), types)))
