"""Deploys and deletes models, evaluates decisions, and names the engine."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router, to_stored
from flowplane_engine.node.gateway.camunda7.commands import Evaluate
from flowplane_engine.node.gateway.catching_up import catch_up
from flowplane_engine.node.gateway.own_protocol import Lookup
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.node.gateway.statuses import with_statuses
from flowplane_engine.node.gateway.warnings import take_warnings
from flowplane_engine.protocol.camunda7.definitions import describe_file
from flowplane_engine.protocol.camunda7.names import write_definition_id, write_moment
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.support.form_data import read_parts

if TYPE_CHECKING:
    from flowplane_engine.core.tables.resources import Resources
    from flowplane_engine.protocol.types import Json

# The release of Camunda 7 whose API this follows.
API_VERSION: Final = "7.24.0"

_HOW_TO_SEND: Final = "Send each file as multipart/form-data, as `curl -F data=@order.bpmn` does."
# A file that has not changed always keeps its version, which is what the last two ask for.
_OPTIONS: Final = ("deployment-name", "deployment-source", "enable-duplicate-filtering", "deploy-changed-only")

route = make_router(Scope.DEPLOY)


class _DecisionBody(Body):
    variables: Variables = {}


@route("GET", "/version", scopes=(Scope.CREDENTIAL,))
async def _get_version(_request: Camunda7Request) -> Json:
    return {"version": API_VERSION}


@route("GET", "/engine", scopes=(Scope.CREDENTIAL,))
async def _list_engines(_request: Camunda7Request) -> list[Json]:
    return [{"name": "default"}]


@route("POST", "/deployment/create", needs_author=True)
async def _deploy(request: Camunda7Request) -> Json:
    deployment, options = _read_deployment(request)
    deploy = with_statuses(request.cluster.handlers["DeployResource"])
    try:
        response = await deploy(deployment)
    except Refused as error:
        if error.rpc_status is RpcStatus.INVALID_ARGUMENT:
            error.title = "ParseException"
        raise
    assert isinstance(response, gateway.DeployResourceResponse)
    result = {
        "links": [],
        "id": str(response.key),
        "name": options.get("deployment-name"),
        "source": options.get("deployment-source"),
        "deploymentTime": write_moment(request.cluster.node.clock.read_ms()),
        "tenantId": None,
        "deployedProcessDefinitions": await _describe_processes(request, response) or None,
        "deployedCaseDefinitions": None,
        **_describe_decisions(response, request.cluster.node.first_replica.state.resources),
    }
    if warnings := take_warnings(response):
        result["warnings"] = warnings
    return result


def _read_deployment(request: Camunda7Request) -> tuple[gateway.DeployResourceRequest, dict[str, str]]:
    deployment = gateway.DeployResourceRequest(dialect=b"camunda7")
    options = {}
    for part, content in read_parts(request.head.content_type, request.content, _HOW_TO_SEND, Refused):
        if part.name in _OPTIONS:
            options[part.name] = str(content, errors="replace")
        elif part.filename:
            deployment.resources.add(name=part.filename, content=bytes(content))
        elif content:
            raise Refused(f"This engine cannot follow {part.name!r}. It takes files, and: {', '.join(_OPTIONS)}.")
    return deployment, options


async def _describe_processes(request: Camunda7Request, response: gateway.DeployResourceResponse) -> Json:
    """The response lacks names and tags. This node's replica has them, so a deployment needs no view."""
    node = request.cluster.node
    if node.layout.cell not in node.list_cells():
        # A cell that is being added has no definitions yet.
        keys = [str(item.process.processDefinitionKey) for item in response.deployments if item.HasField("process")]
        found = [await request.cluster.read_view("GET /process-definition/{id}", key) for key in keys]
        return {definition["id"]: definition for definition in found}
    versions = (await catch_up(node)).engine.state.processes
    described = {}
    for item in response.deployments:
        if item.HasField("process"):
            process = versions[item.process.processDefinitionKey]
            definition = _describe(process.id, process.version, process.key, process.name, item.process.resourceName)
            definition["id"] = process.former_id or definition["id"]
            definition["versionTag"] = process.version_tag or None
            described[definition["id"]] = definition | await asyncio.to_thread(describe_file, process.xml, process.id)
    return described


def _describe_decisions(response: gateway.DeployResourceResponse, resources: Resources) -> Json:
    files = {}
    for item in response.deployments:
        if item.HasField("decisionRequirements"):
            file = item.decisionRequirements
            key = file.decisionRequirementsKey
            name = file.dmnDecisionRequirementsName
            files[key] = _describe(file.dmnDecisionRequirementsId, file.version, key, name, file.resourceName)
    decisions = {}
    for item in response.deployments:
        if item.HasField("decision"):
            decision = item.decision
            owner = files[decision.decisionRequirementsKey]
            name = decision.dmnDecisionName
            definition = _describe(
                decision.dmnDecisionId, decision.version, decision.decisionKey, name, owner["resource"]
            )
            if deployed := resources.decisions.get(decision.decisionKey):
                definition["id"] = deployed.former_ids.get(decision.dmnDecisionId, definition["id"])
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


# Without `cascade`, no instance is cancelled, so there are no listeners or mappings to skip.
@route(
    "DELETE",
    "/process-definition/{id}",
    scopes=(Scope.DELETE_MODELS,),
    parameters=("cascade", "skipCustomListeners", "skipIoMappings"),
    audit_name="delete_resource",
)
async def _delete_definition(request: Camunda7Request) -> None:
    request.refuse_flags("cascade")
    # The deletion would also take the key of a form or of a DMN file.
    await request.call("GetProcessXml", Lookup(request.key))
    await request.call("DeleteResource", gateway.DeleteResourceRequest(resourceKey=request.key))


@route("POST", "/decision-definition/key/{name}/evaluate", scopes=(Scope.WRITE_INSTANCES,))
async def _evaluate_latest(request: Camunda7Request) -> bytes:
    variables = to_stored(request.read(_DecisionBody).variables)
    await request.call("YieldToView", ())
    return await request.cluster.run(0, Evaluate(request.names[0], 0), variables)


@route("POST", "/decision-definition/{id}/evaluate", scopes=(Scope.WRITE_INSTANCES,))
async def _evaluate_version(request: Camunda7Request) -> bytes:
    variables = to_stored(request.read(_DecisionBody).variables)
    await request.call("YieldToView", ())
    return await request.cluster.run(0, Evaluate("", request.key), variables)
