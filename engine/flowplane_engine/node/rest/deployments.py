"""Deploys and deletes files, and reads deployed processes and forms."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, invalid_argument, read_dialect
from flowplane_engine.node.gateway.calls.definitions import get_form, get_process_xml, get_start_form
from flowplane_engine.node.gateway.calls.deletions import delete_resource
from flowplane_engine.node.gateway.calls.deployments import deploy_resources
from flowplane_engine.node.gateway.grpc_messages.deployments import (
    DeletedResource,
    DeployedDecision,
    DeployedForm,
    DeployedModel,
    DeployedModels,
    DeployedProcess,
    Deployment,
    ResourceDeletion,
)
from flowplane_engine.node.gateway.own_protocol import Found, Lookup
from flowplane_engine.node.rest.bodies import Body
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.protocol.requests import Scope, require_any
from flowplane_engine.protocol.routes.declaration import FIRST_REST, Spread
from flowplane_engine.support.form_data import read_parts
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.node.rest.request import RestHandler, RestRequest

_HOW_TO_SEND: Final = "Send each file as multipart/form-data named resources, as `curl -F resources=@order.bpmn` does."
_NO_MODELS: Final = dict.fromkeys(
    ("processDefinition", "decisionDefinition", "decisionRequirements", "form", "resource")
)

route = make_router(FIRST_REST, spread=Spread.OWN_CELL)


@route("POST", "/deployments", scopes=(Scope.DEPLOY,), needs_author=True)
def _deploy(request: RestRequest) -> Reply[dict[str, Any]]:
    deployment = Deployment([])
    for part, content in read_parts(request.content_type, request.content, _HOW_TO_SEND, invalid_argument):
        if part.name == "tenantId":
            deployment.tenant_id = str(content, errors="replace")
        elif part.name == "dialect":
            deployment.dialect = read_dialect(bytes(content))
        elif part.name in ("resources", "resources[]"):
            deployment.files.append((part.filename or "resource", bytes(content)))
        else:
            raise invalid_argument(f"The part {part.name!r} is unknown. {_HOW_TO_SEND}")
    return request.call(deploy_resources, deployment).convert(_describe_deployment)


def _describe_deployment(deployed: DeployedModels) -> dict[str, Any]:
    described: dict[str, Any] = {
        "deploymentKey": str(deployed.key),
        "tenantId": DEFAULT_TENANT,
        "deployments": [_NO_MODELS | _describe(model) for model in deployed.models],
    }
    if deployed.warnings:
        described["warnings"] = deployed.warnings
    return described


def _describe(model: DeployedModel) -> dict[str, Any]:
    if isinstance(model, DeployedProcess):
        kind = "processDefinition"
        members = {
            "processDefinitionId": model.id,
            "processDefinitionVersion": model.version,
            "processDefinitionKey": str(model.key),
            "resourceName": model.resource_name,
        }
    elif isinstance(model, DeployedDecision):
        kind = "decisionDefinition"
        members = {
            "decisionDefinitionId": model.id,
            "name": model.name,
            "version": model.version,
            "decisionDefinitionKey": str(model.key),
            "decisionRequirementsId": model.file_id,
            "decisionRequirementsKey": str(model.file_key),
        }
    elif isinstance(model, DeployedForm):
        kind = "form"
        members = {
            "formId": model.id,
            "version": model.version,
            "formKey": str(model.key),
            "resourceName": model.resource_name,
        }
    else:
        kind = "decisionRequirements"
        members = {
            "decisionRequirementsId": model.id,
            "decisionRequirementsName": model.name,
            "version": model.version,
            "decisionRequirementsKey": str(model.key),
            "resourceName": model.resource_name,
        }
    return {kind: {**members, "tenantId": DEFAULT_TENANT}}


def look_up(command: Command[Lookup, Found], content_type: str = "application/json") -> RestHandler:
    """Return a handler that responds with what a call finds by the path's key."""

    def describe(found: Found) -> HttpResponse | None:
        if found.content:
            return HttpResponse(HTTPStatus.OK, found.content, content_type)
        return None

    def handle(request: RestRequest) -> Reply[HttpResponse | None]:
        return request.call(command, Lookup(request.key)).convert(describe)

    return handle


class _DeletionBody(Body):
    delete_history: bool = False


@route("POST", "/resources/{key}/deletion", scopes=(Scope.DELETE_MODELS,), audit_name="delete_resource")
def _delete(request: RestRequest) -> Reply[dict[str, Any]]:
    deletes_history = request.read(_DeletionBody).delete_history
    if deletes_history:
        require_any(request.scopes, (Scope.ERASE,))
    deletion = ResourceDeletion(request.key, deletes_history)
    return request.call(delete_resource, deletion).convert(partial(_describe_deletion, request.key))


def _describe_deletion(key: int, deleted: DeletedResource) -> dict[str, Any]:
    return {"resourceKey": str(key), "batchOperation": deleted.batch}


route.add(
    "GET",
    "/process-definitions/{key}/xml",
    look_up(get_process_xml, "text/xml"),
    scopes=(Scope.READ_INSTANCES, Scope.DEPLOY),
)
route.add(
    "GET",
    "/process-definitions/{key}/form",
    look_up(get_start_form),
    scopes=(Scope.READ_INSTANCES, Scope.WORK_USER_TASKS, Scope.DEPLOY),
)
route.add("GET", "/forms/{key}", look_up(get_form), scopes=(Scope.READ_INSTANCES, Scope.WORK_USER_TASKS, Scope.DEPLOY))
