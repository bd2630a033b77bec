"""Creates deployments, and reads their files back."""

from __future__ import annotations

import asyncio
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.deployment_records import DeploymentDetails
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.node.camunda7.deployed_files import download_file, read_deployment, sort_files
from flowplane_engine.node.camunda7.request import Camunda7Request, make_router
from flowplane_engine.node.gateway.calls.deployments import deploy_resources
from flowplane_engine.node.gateway.catching_up import catch_up
from flowplane_engine.node.gateway.grpc_messages.deployments import (
    DeployedDecision,
    DeployedDecisionFile,
    DeployedModels,
    DeployedProcess,
    Deployment,
)
from flowplane_engine.node.gateway.own_protocol import DeploymentReceipt
from flowplane_engine.node.gateway.warnings import add_warnings
from flowplane_engine.protocol.camunda7.definitions import describe_file, find_diagram
from flowplane_engine.protocol.camunda7.names import write_definition_id, write_moment
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.support.form_data import read_parts

if TYPE_CHECKING:
    from flowplane_engine.core.records.events import DeployedFile
    from flowplane_engine.core.tables.resources import Resources
    from flowplane_engine.node.gateway.camunda7.commands import DeploymentContents
    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.support.replies import Reply

_HOW_TO_SEND: Final = "Send each file as multipart/form-data, as `curl -F data=@order.bpmn` does."
_OPTIONS: Final = (
    "deployment-name",
    "deployment-source",
    "tenant-id",
    "enable-duplicate-filtering",
    "deploy-changed-only",
)

route = make_router(Scope.READ_INSTANCES, Scope.DEPLOY)


@route("POST", "/deployment/create", scopes=(Scope.DEPLOY,), needs_author=True)
async def _deploy(request: Camunda7Request) -> Json:
    files, details = _read_deployment(request)
    models, details.other_files, notes = await asyncio.to_thread(sort_files, files)
    response = await _send_deployment(request, models, details)
    add_warnings(response, notes)
    receipt = response.receipt or DeploymentReceipt(response.key, request.cluster.node.clock.read_ms())
    definitions = {
        "deployedProcessDefinitions": await _describe_processes(request, response) or None,
        "deployedCaseDefinitions": None,
        **_describe_decisions(response, request.cluster.node.first_replica.state.resources),
    }
    for by_id in filter(None, definitions.values()):
        for definition in by_id.values():
            _place(definition, receipt, details.tenant_id)
    result = {
        "links": [],
        "id": str(receipt.key),
        "name": details.name,
        "source": details.source,
        "deploymentTime": write_moment(receipt.time),
        "tenantId": details.tenant_id or None,
        **definitions,
    }
    if response.warnings:
        result["warnings"] = response.warnings
    return result


def _read_deployment(request: Camunda7Request) -> tuple[list[tuple[str, bytes]], DeploymentDetails]:
    files = []
    options = {}
    for part, content in read_parts(request.head.content_type, request.content, _HOW_TO_SEND, Refused):
        if part.name in _OPTIONS:
            options[part.name] = str(content, errors="replace")
        elif part.filename:
            files.append((part.filename, bytes(content)))
        elif content:
            raise Refused(f"This engine cannot follow {part.name!r}. It takes files, and: {', '.join(_OPTIONS)}.")
    details = DeploymentDetails(
        options.get("deployment-name"),
        options.get("deployment-source"),
        options.get("tenant-id", ""),
        filters_duplicates=options.get("enable-duplicate-filtering", "").lower() == "true",
        keeps_changed_only=options.get("deploy-changed-only", "").lower() == "true",
    )
    return files, details


async def _send_deployment(
    request: Camunda7Request, models: list[tuple[str, bytes]], details: DeploymentDetails
) -> DeployedModels:
    """During an upgrade, plain models are deployed without a record, as the earlier release does."""
    deployment = Deployment(models, dialect=DialectChoice.CAMUNDA7)
    if details.tenant_id or details.other_files:
        request.cluster.check_release()
    if request.cluster.is_upgraded:
        deployment.details = details
    try:
        return await request.call(deploy_resources, deployment)
    except Refused as error:
        if error.rpc_status is RpcStatus.INVALID_ARGUMENT:
            error.title = "ParseException"
        raise


def _place(definition: Json, receipt: DeploymentReceipt, tenant_id: str) -> None:
    """Give a definition that is described as its own deployment the one that holds it."""
    definition["tenantId"] = tenant_id or None
    if holder := receipt.holders.get(int(definition["deploymentId"])):
        definition["deploymentId"] = str(holder)
        if "diagram" in definition:
            definition["diagram"] = find_diagram(definition, receipt.other_files[holder])


async def _describe_processes(request: Camunda7Request, response: DeployedModels) -> Json:
    """The response lacks names and tags. This node's replica has them, so a deployment needs no view."""
    node = request.cluster.node
    deployed = [model for model in response.models if isinstance(model, DeployedProcess)]
    if node.layout.cell not in node.list_cells():
        # A cell that is being added has no definitions yet.
        found = [await request.cluster.read_view("GET /process-definition/{id}", str(it.key)) for it in deployed]
        return {definition["id"]: definition for definition in found}
    versions = (await catch_up(node)).engine.state.processes
    described = {}
    for model in deployed:
        process = versions[model.key]
        definition = _describe(process.id, process.version, process.key, process.name, model.resource_name)
        definition["id"] = process.former_id or definition["id"]
        definition["versionTag"] = process.version_tag or None
        described[definition["id"]] = definition | await asyncio.to_thread(describe_file, process.xml, process.id)
    return described


def _describe_decisions(response: DeployedModels, resources: Resources) -> Json:
    files = {}
    for file in response.models:
        if isinstance(file, DeployedDecisionFile):
            files[file.key] = _describe(file.id, file.version, file.key, file.name, file.resource_name)
    decisions = {}
    for decision in response.models:
        if isinstance(decision, DeployedDecision):
            owner = files[decision.file_key]
            definition = _describe(decision.id, decision.version, decision.key, decision.name, owner["resource"])
            if deployed := resources.decisions.get(decision.key):
                definition["id"] = deployed.former_ids.get(decision.id, definition["id"])
            decisions[definition["id"]] = definition | {
                "deploymentId": owner["deploymentId"],
                "decisionRequirementsDefinitionId": owner["id"],
                "decisionRequirementsDefinitionKey": owner["key"],
                "versionTag": None,
                "historyTimeToLive": None,
            }
    return {
        "deployedDecisionDefinitions": decisions or None,
        "deployedDecisionRequirementsDefinitions": {owner["id"]: owner for owner in files.values()} or None,
    }


def _describe(model_id: str, version: int, key: int, name: str, resource: str) -> Json:
    return {
        "id": write_definition_id(model_id, version, key),
        "key": model_id,
        "category": None,
        "name": name or None,
        "version": version,
        "resource": resource,
        "deploymentId": str(key),
        "tenantId": None,
    }


@route("GET", "/deployment/{id}/resources", since=FIRST_APPLICATIONS)
def _list_resources(request: Camunda7Request) -> Reply[list[Json]]:
    return read_deployment(request.cluster, request.key).convert(partial(_describe_resources, request.key))


def _describe_resources(key: int, deployment: DeploymentContents) -> list[Json]:
    return [_describe_resource(key, file_id, file) for file_id, file in deployment.files.items()]


def _describe_resource(key: int, file_id: str, file: DeployedFile) -> Json:
    return {"id": file_id, "name": file.name, "deploymentId": str(key)}


@route("GET", "/deployment/{id}/resources/{name}", since=FIRST_APPLICATIONS)
def _get_resource(request: Camunda7Request) -> Reply[Json]:
    return _find_resource(request).convert(partial(_describe_resource, request.key, request.names[1]))


@route("GET", "/deployment/{id}/resources/{name}/data", since=FIRST_APPLICATIONS, is_transfer=True)
async def _download_resource(request: Camunda7Request) -> HttpResponse:
    return await download_file(request.cluster, await _find_resource(request))


def _find_resource(request: Camunda7Request) -> Reply[DeployedFile]:
    return read_deployment(request.cluster, request.key).convert(partial(_pick_resource, request.key, request.names[1]))


def _pick_resource(key: int, file_id: str, deployment: DeploymentContents) -> DeployedFile:
    if file := deployment.files.get(file_id):
        return file
    raise Refused(f"The deployment {key} has no resource with the id {file_id[:100]!r}.", HTTPStatus.NOT_FOUND)
