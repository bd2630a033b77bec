"""Deploys and deletes files, and reads deployed processes and forms."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, invalid_argument
from flowplane_engine.node.gateway.calls.definitions import get_form, get_process_xml, get_start_form
from flowplane_engine.node.gateway.calls.deletions import delete_resource, read_deletion_batch
from flowplane_engine.node.gateway.calls.deployments import deploy_resources
from flowplane_engine.node.gateway.own_protocol import Found, Lookup
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.node.gateway.warnings import take_warnings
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
async def _deploy(request: RestRequest) -> dict[str, Any]:
    deployment = gateway.DeployResourceRequest()
    for part, content in read_parts(request.content_type, request.content, _HOW_TO_SEND, invalid_argument):
        if part.name == "tenantId":
            deployment.tenantId = str(content, errors="replace")
        elif part.name == "dialect":
            deployment.dialect = bytes(content)
        elif part.name in ("resources", "resources[]"):
            deployment.resources.add(name=part.filename or "resource", content=bytes(content))
        else:
            raise invalid_argument(f"The part {part.name!r} is unknown. {_HOW_TO_SEND}")
    response: gateway.DeployResourceResponse = await request.call(deploy_resources, deployment)
    warnings = take_warnings(response)
    return {
        "deploymentKey": str(response.key),
        "tenantId": DEFAULT_TENANT,
        "deployments": [_NO_MODELS | _describe(item) for item in response.deployments],
        **({"warnings": warnings} if warnings else {}),
    }


def _describe(item: gateway.Deployment) -> dict[str, Any]:
    if item.HasField("process"):
        kind = "processDefinition"
        members = {
            "processDefinitionId": item.process.bpmnProcessId,
            "processDefinitionVersion": item.process.version,
            "processDefinitionKey": str(item.process.processDefinitionKey),
            "resourceName": item.process.resourceName,
        }
    elif item.HasField("decision"):
        kind = "decisionDefinition"
        members = {
            "decisionDefinitionId": item.decision.dmnDecisionId,
            "name": item.decision.dmnDecisionName,
            "version": item.decision.version,
            "decisionDefinitionKey": str(item.decision.decisionKey),
            "decisionRequirementsId": item.decision.dmnDecisionRequirementsId,
            "decisionRequirementsKey": str(item.decision.decisionRequirementsKey),
        }
    elif item.HasField("form"):
        kind = "form"
        members = {
            "formId": item.form.formId,
            "version": item.form.version,
            "formKey": str(item.form.formKey),
            "resourceName": item.form.resourceName,
        }
    else:
        file = item.decisionRequirements
        kind = "decisionRequirements"
        members = {
            "decisionRequirementsId": file.dmnDecisionRequirementsId,
            "decisionRequirementsName": file.dmnDecisionRequirementsName,
            "version": file.version,
            "decisionRequirementsKey": str(file.decisionRequirementsKey),
            "resourceName": file.resourceName,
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
async def _delete(request: RestRequest) -> dict[str, Any]:
    deletion = gateway.DeleteResourceRequest(resourceKey=request.key)
    if deletes_history := request.read(_DeletionBody).delete_history:
        require_any(request.scopes, (Scope.ERASE,))
    deletion.deleteHistory = deletes_history
    response = await request.call(delete_resource, deletion)
    return {"resourceKey": str(request.key), "batchOperation": read_deletion_batch(response)}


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
