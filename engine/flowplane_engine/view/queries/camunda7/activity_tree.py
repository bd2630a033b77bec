"""The tree of a running instance's activity instances."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.camunda7.names import read_id
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.protocol.searches.pages import MAX_ROWS
from flowplane_engine.view.queries.camunda7.ids import look_up_id
from flowplane_engine.view.queries.camunda7.instances import ACTIVITIES, RUNNING
from flowplane_engine.view.queries.camunda7.listing import get_item, list_items, make_router
from flowplane_engine.view.queries.request import ViewRequest

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json

_NAME: Final = "SELECT dd.name FROM instances i JOIN definition_details dd ON dd.key = i.definition WHERE i.key = ?"
_PARENTS: Final = f"SELECT key, parent FROM elements WHERE instance = ? AND +ended_at IS NULL LIMIT {MAX_ROWS + 2}"
_INCIDENTS: Final = "SELECT owner, key FROM incidents WHERE instance = ? AND +ended_at IS NULL ORDER BY key"
_COPIED: Final = ("id", "activityId", "activityType", "activityName", "processInstanceId", "processDefinitionId")

route = make_router(since=FIRST_APPLICATIONS)


@route("GET", "/process-instance/{id}/activity-instances")
def _get_tree(request: ViewRequest) -> Json:
    instance = get_item(RUNNING, request)
    database = request.database
    key = look_up_id(database, request.name)
    parents = dict(database.execute(_PARENTS, (key,)))
    if len(parents) > MAX_ROWS + 1:
        raise Refused(f"More than {MAX_ROWS:,} activities are active. Read /history/activity-instance in pages.")
    process = {
        **dict.fromkeys(("id", "processInstanceId", "executionId"), instance["id"]),
        **dict.fromkeys(("activityId", "processDefinitionId"), instance["definitionId"]),
        "activityType": "processDefinition",
        "activityName": database.execute(_NAME, (key,)).fetchone()[0],
    }
    nodes = {key: _describe(process)}
    query = {"processInstanceId": [str(key)], "unfinished": ["true"]}
    for activity in list_items(ACTIVITIES, replace(request, parameters=query, body=b"")):
        own_key = read_id(activity["executionId"])
        parent = _find_parent(own_key, parents, nodes)
        node = nodes[own_key] = _describe(activity) | {"parentActivityInstanceId": parent["id"]}
        parent["childActivityInstances"].append(node)
    for owner, incident in database.execute(_INCIDENTS, (key,)):
        node = nodes.get(owner) or _find_parent(owner, parents, nodes)
        node["incidentIds"].append(str(incident))
        node["incidents"].append({"id": str(incident), "activityId": node["activityId"]})
    return nodes[key]


def _find_parent(key: int, parents: dict[int, int], nodes: dict[int, Json]) -> Json:
    """A handler runs within its completed activity and the throwing event. Camunda 7 shows it beside that event."""
    key = parents[key]
    while key not in nodes or nodes[key]["activityType"].endswith("Event"):
        key = parents[key]
    return nodes[key]


def _describe(activity: Json) -> Json:
    return {
        **{name: activity[name] for name in _COPIED},
        "name": activity["activityName"],
        "parentActivityInstanceId": None,
        "executionIds": [activity["executionId"]],
        "childActivityInstances": [],
        "childTransitionInstances": [],
        "incidentIds": [],
        "incidents": [],
    }
