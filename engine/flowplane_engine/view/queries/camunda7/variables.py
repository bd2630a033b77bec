"""The variables in the history, and those of them whose scopes are still active."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.camunda7.variables import write_value
from flowplane_engine.view.history.tables.shared_variables import VARIABLE_SOURCES
from flowplane_engine.view.queries.camunda7.filters import ALL, EXACT_CASE, among, equal, inside, like, of_variables
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, make_router, read_option
from flowplane_engine.view.queries.camunda7.members import (
    ID,
    activity_instance_of,
    filter_by,
    locate,
    pick,
    root_of,
    sort_by,
)
from flowplane_engine.view.queries.searches.resource import column
from flowplane_engine.view.queries.searches.variables import VARIABLES

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.queries.request import ViewRequest
    from flowplane_engine.view.queries.searches.operators import Bindings

STORED_TYPE: Final = (
    "(SELECT y.type FROM variable_types y WHERE y.instance = v.instance AND y.scope = v.scope AND y.name = v.name)"
)
_OPTION: Final = "deserializeValues"
_OF_TASKS: Final = "(v.instance, v.scope) IN (SELECT t.instance, t.owner FROM user_tasks t WHERE {})"
_PLACE: Final = locate("e.step", "v.instance", "v.scope")
_SCOPE: Final = "elements e ON e.key = v.scope AND e.instance = v.instance"
_SOURCES: Final = tuple(f"{source} v JOIN {_SCOPE}" for source in VARIABLE_SOURCES)
_VARIABLE: Final = {
    "id": VARIABLES.members["variableKey"],
    **pick(VARIABLES.members, "name", "value", "isTruncated"),
    "type": column(STORED_TYPE),
    **pick(_PLACE, "processDefinitionId", "processInstanceId", "executionId"),
    "activityInstanceId": column(activity_instance_of("v.scope"), ID),
    "taskId": column(
        "(SELECT t.key FROM user_tasks t WHERE t.instance = v.instance AND t.owner = v.scope AND t.is_native)", ID
    ),
}


def _has_value(given: Any, values: Bindings) -> str:
    return equal(_VARIABLE["value"])(msgspec.json.encode(given).decode(), values)


def _write_values(request: ViewRequest, variables: list[Json]) -> None:
    deserializes = read_option(request.parameters.get(_OPTION, ["true"])[0], _OPTION)
    for variable in variables:
        variable.update(write_value(variable["value"].encode(), variable["type"], deserializes=deserializes))
        if variable.pop("isTruncated"):
            variable.update(value=None, errorMessage="The history has kept only the start of this large value.")


def _begin_with_names(listing: Listing, query: Json) -> Listing:
    """For the shared variables of a name, SQLite would go through all active elements."""
    has_names = "variableName" in query or "variableNameIn" in query
    if has_names and not any(it.startswith("processDefinition") for it in query):
        return replace(listing, further_sources=(f"{VARIABLE_SOURCES[1]} v CROSS JOIN {_SCOPE}",))
    return listing


_ACTIVE: Final = Listing(
    "variable",
    _SOURCES[0],
    "e.ended_at IS NULL",
    "v.instance, v.scope, v.name",
    _VARIABLE,
    constants=dict.fromkeys(("caseInstanceId", "caseExecutionId", "tenantId", "errorMessage")),
    filters={
        **filter_by({"variableName": _VARIABLE["name"]}),
        "variableNameLike": like(_VARIABLE["name"]),
        "variableValue": _has_value,
        "variableValues": of_variables("{}"),
        **filter_by(pick(_PLACE, "processInstanceId", "processDefinitionId", "processDefinitionKey", "executionId")),
        "activityInstanceIdIn": among(_PLACE["executionId"]),
        "taskIdIn": inside(_OF_TASKS, among(column("t.key", ID))),
        "includeDeleted": ALL,
        **EXACT_CASE,
    },
    sorts=sort_by(instanceId="processInstanceId", variableName="name"),
    options=(_OPTION,),
    narrow=_begin_with_names,
    further_sources=_SOURCES[1:],
    finish=_write_values,
)
_HISTORIC: Final = replace(
    _ACTIVE,
    where="1",
    members={
        **_VARIABLE,
        "processDefinitionKey": _PLACE["processDefinitionKey"],
        "rootProcessInstanceId": root_of("v.instance"),
    },
    constants={
        **_ACTIVE.constants,
        **dict.fromkeys(("caseDefinitionKey", "caseDefinitionId", "createTime", "removalTime")),
        "state": "CREATED",
    },
)

route = make_router()
add_lists(route, "/variable-instance", _ACTIVE, "GET", "POST")
add_lists(route, "/history/variable-instance", _HISTORIC, "GET", "POST")
