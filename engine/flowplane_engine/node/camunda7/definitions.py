"""Reads and evaluates decisions, and names the engine."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router, to_stored
from flowplane_engine.node.gateway.calls.definitions import get_decision_file_xml
from flowplane_engine.node.gateway.camunda7.commands import Evaluate
from flowplane_engine.node.gateway.own_protocol import Lookup
from flowplane_engine.protocol.camunda7.definitions import decode_xml
from flowplane_engine.protocol.camunda7.names import read_id
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json

# The release of Camunda 7 whose API this follows.
API_VERSION: Final = "7.24.0"

route = make_router(Scope.READ_INSTANCES, Scope.DEPLOY)


class _DecisionBody(Body):
    unfollowed = ()

    variables: Variables = {}


@route("GET", "/version", scopes=(Scope.CREDENTIAL,))
def _get_version(_request: Camunda7Request) -> Reply[Json]:
    return Reply(None, {"version": API_VERSION})


@route("GET", "/engine", scopes=(Scope.CREDENTIAL,))
def _list_engines(_request: Camunda7Request) -> Reply[list[Json]]:
    return Reply(None, [{"name": "default"}])


@route("GET", "/decision-definition/key/{name}/xml", since=FIRST_APPLICATIONS)
async def _get_latest_xml(request: Camunda7Request) -> Json:
    return await _get_xml(request, "GET /decision-definition/key/{name}")


@route("GET", "/decision-definition/{id}/xml", since=FIRST_APPLICATIONS)
async def _get_xml(request: Camunda7Request, lookup: str = "GET /decision-definition/{id}") -> Json:
    decision = await request.cluster.read_view(lookup, request.names[0])
    found = await request.call(get_decision_file_xml, Lookup(read_id(decision["decisionRequirementsDefinitionId"])))
    return {"id": decision["id"], "dmnXml": decode_xml(found.content)}


@route("POST", "/decision-definition/key/{name}/evaluate", scopes=(Scope.WRITE_INSTANCES,))
def _evaluate_latest(request: Camunda7Request) -> Reply[bytes]:
    variables = to_stored(request.read(_DecisionBody).variables)
    return request.cluster.run(0, Evaluate(request.names[0], 0), variables)


@route("POST", "/decision-definition/{id}/evaluate", scopes=(Scope.WRITE_INSTANCES,))
def _evaluate_version(request: Camunda7Request) -> Reply[bytes]:
    variables = to_stored(request.read(_DecisionBody).variables)
    return request.cluster.run(0, Evaluate("", request.key), variables)
