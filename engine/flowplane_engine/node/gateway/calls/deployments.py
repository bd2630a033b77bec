"""Calls that deploy files."""

from __future__ import annotations

import asyncio
import secrets
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.commands.deployment_records import DeploymentDetails, find_holders
from flowplane_engine.core.commands.deployments import CheckedFiles, check_decisions, kind_of, list_checked
from flowplane_engine.core.records.changes import Author
from flowplane_engine.core.records.requests import AddForm
from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.graph import Process
from flowplane_engine.node.gateway.arguments import check_tenant, invalid_argument
from flowplane_engine.node.gateway.authors import find_author
from flowplane_engine.node.gateway.declaration import Partitions, waiting_command
from flowplane_engine.node.gateway.grpc_messages.deployments import (
    DeployedDecision,
    DeployedDecisionFile,
    DeployedForm,
    DeployedModel,
    DeployedModels,
    DeployedProcess,
    DeployedProcesses,
    Deployment,
    ProcessDeployment,
)
from flowplane_engine.node.gateway.own_protocol import (
    DeployedVersion,
    DeployedVersions,
    DeploymentReceipt,
    PreviewedDeployment,
)
from flowplane_engine.node.gateway.per_partition import PerPartition
from flowplane_engine.node.gateway.routing import (
    AllPartitions,
)
from flowplane_engine.node.gateway.warnings import attach_warnings
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope

if TYPE_CHECKING:
    from collections.abc import Hashable, Sequence

    from flowplane_engine.core.engine import Deployed
    from flowplane_engine.node.partitions.partition import Partition

# Beside a thread that computes, each of the node's system calls waits for the interpreter's lock. That delays other
# callers more than one turn for a file of this size does.
_MAX_BYTES_IN_TURN: Final = 512 * 1024
# These are the limits of Camunda 7.
_MAX_TENANT_LENGTH: Final = 64
_MAX_NAME_LENGTH: Final = 255
_UNCONFIRMED: Final = "The deployment is stored, but not on all partitions yet. Try again."
_CHECKING: Final = PerPartition(lambda _: asyncio.Lock())


def _has_decisions(_partition: Partition, request: Deployment) -> Hashable:
    """Decision tables are checked apart, so their calls seem cheap."""
    return any(name.endswith(".dmn") for name, _ in request.files)


async def _check_dialect(partitions: Partitions, request: Deployment | PreviewedDeployment) -> None:
    """A leader of an earlier release would ignore the dialect, and give the files another meaning."""
    first = partitions.node.first_replica
    usable_format = max(first.state.format, first.partition.host.find_common_format())
    if request.dialect and usable_format < FLOW_CONTROL_FORMAT:
        reason = "Deployments that name a dialect need release 1.8.0 on all nodes. Try again after the upgrade."
        raise Refused(reason, RpcStatus.FAILED_PRECONDITION)


def _list_resource_keys(response: DeployedModels) -> set[int]:
    return {model.key for model in response.models if not isinstance(model, DeployedDecision)}


def _list_version_keys(response: DeployedVersions) -> set[int]:
    return {version.key for version in response.items}


@waiting_command(
    "DeployResource",
    Deployment,
    DeployedModels,
    home=AllPartitions(_list_resource_keys, _UNCONFIRMED),
    scope=Scope.DEPLOY,
    kind=_has_decisions,
    check=_check_dialect,
)
async def deploy_resources(partition: Partition, request: Deployment) -> DeployedModels:
    """Deploy files atomically."""
    check_tenant(request.tenant_id)
    if request.details is None:
        deployed = await _deploy(partition, request.files, choice=request.dialect)
        response = DeployedModels(_key_of(deployed), [])
    else:
        receipt, deployed = await _deploy_named(partition, request.files, _complete_details(request.details))
        response = DeployedModels(0, [], receipt=receipt)
    for item in deployed:
        response.models += _describe(item)
    attach_warnings(response, deployed)
    return response


async def _deploy_named(
    partition: Partition, models: Sequence[tuple[str, bytes]], details: DeploymentDetails
) -> tuple[DeploymentReceipt, list[Deployed]]:
    if not models and not details.other_files:
        raise invalid_argument("The deployment has no files.")
    checked = await _check_tables(partition, models, DialectChoice.CAMUNDA7)
    if checked:
        await partition.take_turn("checked deployment")
    engine = partition.engine
    record, deployed = await partition.submit(
        engine.deploy_named, models, details, partition.host.find_common_format(), checked, author=find_author()
    )
    receipt = DeploymentReceipt(record.key, record.time)
    holders = find_holders(engine.state)
    receipt.holders = {key: holders[key] for key in holders.keys() & {item.model.key for item in deployed}}
    for key in set(receipt.holders.values()):
        receipt.other_files[key] = [file.name for file in engine.state.deployments[key].files if not file.versions]
    return receipt, deployed


@waiting_command(
    "DeployProcess",
    ProcessDeployment,
    DeployedProcesses,
    home=AllPartitions(_list_resource_keys, _UNCONFIRMED),
    scope=Scope.DEPLOY,
)
async def deploy_processes(partition: Partition, request: ProcessDeployment) -> DeployedProcesses:
    """Deploy files by the older call, which knows processes only."""
    deployed = await _deploy(partition, request.files)
    response = DeployedProcesses(_key_of(deployed), [])
    for item in deployed:
        if isinstance(item.model, Process):
            response.models += _describe(item)
    attach_warnings(response, deployed)
    return response


@waiting_command(
    "DeployPreviewed",
    PreviewedDeployment,
    DeployedVersions,
    home=AllPartitions(_list_version_keys, _UNCONFIRMED),
    check=_check_dialect,
)
async def deploy_previewed(partition: Partition, request: PreviewedDeployment) -> DeployedVersions:
    """Deploy files, unless their preview is out of date."""
    author = Author(find_author().id, request.note, request.origins)
    deployed = await _deploy(partition, request.files, request.preview_id, request.dialect, author)
    return DeployedVersions([_describe_version(item) for item in deployed])


async def _deploy(
    partition: Partition,
    files: Sequence[tuple[str, bytes]],
    preview_id: str = "",
    choice: DialectChoice = DialectChoice.IF_REFUSED,
    author: Author | None = None,
) -> list[Deployed]:
    if not files:
        raise invalid_argument("The deployment has no files.")
    for name, _ in files:
        if name.lower().endswith(".rpa"):
            raise invalid_argument(f"{name} is a robot's script (RPA), which this engine does not run.")
    checked = await _check_tables(partition, files, choice)
    if checked:
        await partition.take_turn("checked deployment")
    return await partition.submit(
        partition.engine.deploy,
        files,
        partition.host.find_common_format(),
        checked,
        preview_id,
        choice,
        author=author or find_author(),
    )


async def _check_tables(
    partition: Partition, files: Sequence[tuple[str, bytes]], choice: DialectChoice
) -> CheckedFiles:
    """Check large files in a thread, because they would hold up all other calls for a second or more."""
    known = list_checked(partition.engine.state, choice)
    tables = [(name, xml) for name, xml in files if b"decisionTable>" in xml and xml not in known]
    if not tables:
        return {}
    async with _CHECKING[partition]:
        if sum(len(xml) for _, xml in tables) <= _MAX_BYTES_IN_TURN:
            await partition.take_turn("check of tables")
            return check_decisions(tables, choice)
        return await asyncio.to_thread(check_decisions, tables, choice)


def _complete_details(details: DeploymentDetails) -> DeploymentDetails:
    """Check what a client has given, and add what only the leader may choose."""
    if len(details.tenant_id) > _MAX_TENANT_LENGTH or not details.tenant_id.isprintable():
        raise invalid_argument(f"A tenant-id has up to {_MAX_TENANT_LENGTH} printable characters.")
    if any(len(name) > _MAX_NAME_LENGTH for name, _ in details.other_files):
        raise invalid_argument(f"A file's name has up to {_MAX_NAME_LENGTH} characters.")
    return msgspec.structs.replace(details, link_secret=secrets.token_bytes(32))


def _key_of(deployed: Sequence[Deployed]) -> int:
    """Return a key for the deployment, of which nothing is kept but its models."""
    return max(item.model.key for item in deployed)


def _describe_version(deployed: Deployed) -> DeployedVersion:
    model = deployed.model
    if isinstance(model, AddForm):
        model_id = model.form_id
        name = ""
    else:
        model_id = model.id
        name = model.name
    return DeployedVersion(
        kind_of(model), model_id, name, model.version, model.key, deployed.resource_name, deployed.is_new
    )


def _describe(deployed: Deployed) -> list[DeployedModel]:
    model = deployed.model
    file_name = deployed.resource_name
    if isinstance(model, Process):
        return [DeployedProcess(model.id, model.version, model.key, file_name)]
    if isinstance(model, AddForm):
        return [DeployedForm(model.form_id, model.version, model.key, file_name)]
    models: list[DeployedModel] = []
    for decision in model.decisions:
        models.append(DeployedDecision(decision.id, decision.version, decision.key, decision.name, model.id, model.key))
    return [*models, DeployedDecisionFile(model.id, model.version, model.key, file_name, model.name)]
