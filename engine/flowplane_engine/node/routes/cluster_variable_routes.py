"""The routes with which Flowplane edits cluster variables. `node.rest.cluster_variables` has the official ones."""

from typing import Annotated, Literal, TypedDict

import msgspec

from flowplane_engine.core.commands.cluster_variables import ANY_VERSION, MAX_TOTAL_BYTES, version_of
from flowplane_engine.core.records import requests
from flowplane_engine.node.gateway.own_protocol import ClusterVariableChange, Done
from flowplane_engine.node.rest.cluster_variables import read_value
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Process, Router, Since, Spread
from flowplane_engine.protocol.types import Input, about

route = Router[GatewayRequest](Since("1.8.0", "has no cluster variables"), process=Process.NODE, spread=Spread.OWN_CELL)


class ClusterVariableName(Input, kw_only=True):
    """Which cluster variable is meant."""

    name: Annotated[str, msgspec.Meta(min_length=1, max_length=256)]
    scope: Annotated[Literal["global", "tenant"], about("`global` by default. `tenant` is the default tenant.")] = (
        "global"
    )
    expected_version: Annotated[
        str, about("Change nothing unless the variable has this `version`. `none` only creates it.", maxLength=100)
    ] = ""


class ClusterVariableInput(ClusterVariableName, kw_only=True):
    """A cluster variable with its new value."""

    value: Annotated[str, msgspec.Meta(min_length=1, max_length=MAX_TOTAL_BYTES), about("The value as JSON text.")]


class ClusterVariable(TypedDict):
    """A cluster variable."""

    name: str
    scope: str
    value: Annotated[str, about("JSON text.")]
    version: str


class ClusterVariables(TypedDict):
    """All cluster variables."""

    items: list[ClusterVariable]


class DeletedClusterVariable(TypedDict):
    """The cluster variable that was deleted."""

    name: str
    scope: str


@route("GET", "cluster-variables", needs=Scope.READ_VARIABLES)
async def list_cluster_variables(request: GatewayRequest) -> ClusterVariables:
    """List cluster variables."""
    return {"items": list(map(_describe, (await request.handlers["ListClusterVariables"](Done())).variables))}


@route("POST", "cluster-variables", credential_needs=Scope.WRITE_MODELS, max_body_bytes=4 * MAX_TOTAL_BYTES)
async def store_cluster_variable(request: GatewayRequest, body: ClusterVariableInput) -> ClusterVariable:
    """Create or change a cluster variable.

    Running instances also read the new value, from their next expression on.
    """
    variable = requests.ClusterVariable(body.name, body.scope == "tenant", read_value(body.value), metadata=b"")
    await request.handlers["ChangeClusterVariable"](ClusterVariableChange(variable, body.expected_version))
    return _describe(variable)


@route("POST", "cluster-variables/deletion", credential_needs=Scope.WRITE_MODELS)
async def delete_cluster_variable(request: GatewayRequest, body: ClusterVariableName) -> DeletedClusterVariable:
    """Delete a cluster variable.

    Expressions then read it as null.
    """
    variable = requests.ClusterVariable(body.name, body.scope == "tenant")
    change = ClusterVariableChange(variable, body.expected_version or ANY_VERSION)
    await request.handlers["ChangeClusterVariable"](change)
    return {"name": body.name, "scope": body.scope}


def _describe(variable: requests.ClusterVariable) -> ClusterVariable:
    return {
        "name": variable.name,
        "scope": "tenant" if variable.is_of_tenant else "global",
        "value": variable.value.decode(),
        "version": version_of(variable),
    }
