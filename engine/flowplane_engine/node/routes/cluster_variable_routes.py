"""The routes with which Flowplane edits cluster variables. `node.rest.cluster_variables` has the official ones."""

from datetime import datetime
from typing import Annotated, Literal, NotRequired, TypedDict

import msgspec

from flowplane_engine.core.commands.change_log import name_variable
from flowplane_engine.core.commands.cluster_variables import ANY_VERSION, MAX_TOTAL_BYTES, version_of
from flowplane_engine.core.records import requests
from flowplane_engine.node.gateway.calls import controls
from flowplane_engine.node.gateway.own_protocol import ClusterVariableChange, ClusterVariableList, Done
from flowplane_engine.node.rest.cluster_variables import Metadata, read_value
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Process, Router, Since, Spread
from flowplane_engine.protocol.types import Input, about
from flowplane_engine.support.times import to_datetime

route = Router[GatewayRequest](Since("1.8.0", "has no cluster variables"), process=Process.NODE, spread=Spread.OWN_CELL)


class ClusterVariableName(Input, kw_only=True):
    """Which cluster variable is meant."""

    name: Annotated[
        str,
        msgspec.Meta(min_length=1, max_length=256),
        about("The name by which expressions read it below `camunda.vars`."),
    ]
    scope: Annotated[Literal["global", "tenant"], about("`global` by default. `tenant` is the default tenant.")] = (
        "global"
    )
    expected_version: Annotated[
        str, about("Change nothing unless the variable has this `version`. `none` only creates it.", maxLength=100)
    ] = ""


class ClusterVariableInput(ClusterVariableName, kw_only=True):
    """A cluster variable with its new value."""

    value: Annotated[str, msgspec.Meta(min_length=1, max_length=MAX_TOTAL_BYTES), about("The value as JSON text.")]
    metadata: Annotated[
        str,
        msgspec.Meta(max_length=MAX_TOTAL_BYTES),
        about("A JSON object as text. By default, the stored one stays.", since="1.9.0"),
    ] = ""


class ClusterVariable(TypedDict):
    """A cluster variable."""

    name: Annotated[str, about("The name by which expressions read it below `camunda.vars`.")]
    scope: Annotated[str, about("`global`, or `tenant` for the default tenant.")]
    value: Annotated[str, about("JSON text.")]
    version: Annotated[str, about("Changes with the value. Send it as `expected_version`.")]
    changed_by: NotRequired[Annotated[str | None, about("From the change log, if that has the last change.")]]
    changed_at: NotRequired[Annotated[datetime, about("When it was last set, if the change log has that change.")]]


class ClusterVariables(TypedDict):
    """All cluster variables."""

    items: Annotated[list[ClusterVariable], about("The variables of both scopes.")]


class DeletedClusterVariable(TypedDict):
    """The cluster variable that was deleted."""

    name: Annotated[str, about("The name by which expressions read it below `camunda.vars`.")]
    scope: Annotated[str, about("`global`, or `tenant` for the default tenant.")]


@route("GET", "cluster-variables", needs=Scope.READ_VARIABLES)
async def list_cluster_variables(request: GatewayRequest) -> ClusterVariables:
    """List cluster variables."""
    return {"items": _describe_all(await request.commands.run(controls.list_cluster_variables, Done()))}


@route("POST", "cluster-variables", credential_needs=Scope.WRITE_MODELS, max_body_bytes=4 * MAX_TOTAL_BYTES)
async def store_cluster_variable(request: GatewayRequest, body: ClusterVariableInput) -> ClusterVariable:
    """Create or change a cluster variable.

    Running instances also read the new value, from their next expression on.
    """
    variable = requests.ClusterVariable(
        body.name, body.scope == "tenant", read_value(body.value), _read_metadata(body.metadata)
    )
    stored = await request.commands.run(
        controls.change_cluster_variable, ClusterVariableChange(variable, body.expected_version)
    )
    return _describe_all(stored)[0]


@route("POST", "cluster-variables/deletion", credential_needs=Scope.WRITE_MODELS)
async def delete_cluster_variable(request: GatewayRequest, body: ClusterVariableName) -> DeletedClusterVariable:
    """Delete a cluster variable.

    Expressions then read it as null.
    """
    variable = requests.ClusterVariable(body.name, body.scope == "tenant")
    change = ClusterVariableChange(variable, body.expected_version or ANY_VERSION)
    await request.commands.run(controls.change_cluster_variable, change)
    return {"name": body.name, "scope": body.scope}


def _read_metadata(text: str) -> bytes:
    try:
        return msgspec.json.encode(msgspec.json.decode(text, type=Metadata)) if text else b""
    except msgspec.MsgspecError:
        raise Refused("The metadata must be a JSON object with at most 100 texts or numbers.") from None


def _describe_all(found: ClusterVariableList) -> list[ClusterVariable]:
    items = []
    for variable in found.variables:
        item = _describe(variable)
        if last_change := found.last_changes.get(name_variable(variable)):
            author, time = last_change
            item["changed_by"] = author or None
            item["changed_at"] = to_datetime(time)
        items.append(item)
    return items


def _describe(variable: requests.ClusterVariable) -> ClusterVariable:
    return {
        "name": variable.name,
        "scope": "tenant" if variable.is_of_tenant else "global",
        "value": variable.value.decode(),
        "version": version_of(variable),
    }
