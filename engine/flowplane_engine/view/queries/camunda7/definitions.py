"""Process definitions, decision definitions and deployments."""

from __future__ import annotations

import json
from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.camunda7.definitions import decode_xml, find_diagram
from flowplane_engine.protocol.camunda7.names import ROOTS_PATH
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS, Spread
from flowplane_engine.protocol.searches.pages import MAX_ROWS
from flowplane_engine.view.queries.camunda7.filters import COMMON, among, equal, inside, like, only, with_operator
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, get_item, make_router
from flowplane_engine.view.queries.camunda7.members import DEFINITION_ID, ID, MOMENT, shown_as, sort_by
from flowplane_engine.view.queries.camunda7.models import describe_definitions, read_file
from flowplane_engine.view.queries.searches.definitions import IS_LATEST
from flowplane_engine.view.queries.searches.operators import NUMBER, FieldFilter
from flowplane_engine.view.queries.searches.resource import ResultMember, column

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.queries.request import ViewRequest

_ROOTS: Final = f"""
SELECT DISTINCT r.key, r.definition FROM instances i CROSS JOIN instances r ON r.key = coalesce(i.root, i.key)
WHERE i.state = 'active' AND i.definition IN (SELECT value FROM json_each(?)) LIMIT {MAX_ROWS + 1}"""
_IS_LATEST_DECISION: Final = "c.version = (SELECT max(o.version) FROM decisions o WHERE o.id = c.id)"


def _filter_versions(members: dict[str, ResultMember]) -> dict[str, FieldFilter]:
    return {
        "key": equal(members["key"]),
        "keysIn": among(members["key"]),
        "keyLike": like(members["key"]),
        "name": equal(members["name"]),
        "nameLike": like(members["name"]),
        "version": equal(members["version"]),
        "resourceName": equal(members["resource"]),
        "resourceNameLike": like(members["resource"]),
    }


def _deployment_of(version: str) -> ResultMember:
    """A version that no named deployment holds is its own deployment."""
    return column(
        f"coalesce((SELECT max(deployment) FROM deployment_versions WHERE version = {version}), {version})", ID
    )


def _in_deployment(version: str) -> FieldFilter:
    holders = f"SELECT deployment FROM deployment_versions WHERE version = {version} UNION ALL SELECT {version}"
    return inside(f"EXISTS (SELECT 1 FROM ({holders}) WHERE {{}})", equal(column("deployment", ID)))


def _describe_processes(request: ViewRequest, definitions: list[Json]) -> None:
    describe_definitions(request, definitions)
    query = "SELECT other_files FROM deployments WHERE key = ?"
    for definition in definitions:
        for (names,) in request.database.execute(query, (definition["deploymentId"],)):
            definition["diagram"] = find_diagram(definition, json.loads(names))


_PROCESS: Final = {
    "id": shown_as(column("d.key", ID), DEFINITION_ID),
    "key": column("d.process_id"),
    "name": column("dd.name"),
    "version": column("d.version", NUMBER),
    "versionTag": column("dd.version_tag"),
    "resource": column("dd.resource_name"),
    "deploymentId": _deployment_of("d.key"),
}
_PROCESSES: Final = Listing(
    "process definition",
    "definitions d JOIN definition_details dd ON dd.key = d.key",
    "dd.deleted_at IS NULL",
    "d.key",
    _PROCESS,
    constants={},
    finish=_describe_processes,
    filters={
        "processDefinitionId": equal(_PROCESS["id"]),
        "processDefinitionIdIn": among(_PROCESS["id"]),
        **_filter_versions(_PROCESS),
        "deploymentId": _in_deployment("d.key"),
        "latestVersion": only(IS_LATEST),
        "versionTag": equal(_PROCESS["versionTag"]),
        "versionTagLike": like(_PROCESS["versionTag"]),
        "withoutVersionTag": only("dd.version_tag IS NULL"),
        "deployedAfter": with_operator(column("d.deployed_at", MOMENT), "$gt"),
        **COMMON,
    },
    in_later_cells=None,
    sorts=sort_by("id", "key", "name", "version", "versionTag", "deploymentId", deployTime="id"),
)

_DECISION: Final = {
    "id": shown_as(column("c.key", ID), "c.id || ':' || c.version || ':' || c.key"),
    "key": column("c.id"),
    "name": column("c.name"),
    "version": column("c.version", NUMBER),
    "resource": column("f.resource_name"),
    "deploymentId": _deployment_of("f.key"),
    "decisionRequirementsDefinitionId": column("f.id || ':' || f.version || ':' || f.key"),
    "decisionRequirementsDefinitionKey": column("f.id"),
}
_DECISIONS: Final = Listing(
    "decision definition",
    "decisions c JOIN decision_files f ON f.key = c.file",
    "1",
    "c.key",
    _DECISION,
    constants=dict.fromkeys(("category", "tenantId", "versionTag", "historyTimeToLive")),
    filters={
        "decisionDefinitionId": equal(_DECISION["id"]),
        "decisionDefinitionIdIn": among(_DECISION["id"]),
        **_filter_versions(_DECISION),
        "deploymentId": _in_deployment("f.key"),
        "latestVersion": only(_IS_LATEST_DECISION),
    },
    in_later_cells=None,
    sorts=sort_by("id", "key", "name", "version", "deploymentId", deployTime="id"),
)

_DEPLOYMENT: Final = {
    "id": column("x.key", ID),
    "name": column("x.name"),
    "source": column("x.source"),
    "deploymentTime": column("x.deployed_at", MOMENT),
}
_DEPLOYMENTS: Final = Listing(
    "deployment",
    f"""(SELECT key, name, source, deployed_at FROM deployments
        UNION ALL SELECT d.key, resource_name, NULL, deployed_at FROM {_PROCESSES.source} WHERE {_PROCESSES.where}
        UNION ALL SELECT key, resource_name, NULL, deployed_at FROM resources) x""",
    "NOT EXISTS (SELECT 1 FROM deployment_versions WHERE version = x.key AND NOT is_borrowed)",
    "x.key",
    _DEPLOYMENT,
    constants={"links": (), "tenantId": None},
    filters={
        "id": equal(_DEPLOYMENT["id"]),
        "name": equal(_DEPLOYMENT["name"]),
        "nameLike": like(_DEPLOYMENT["name"]),
        "source": equal(_DEPLOYMENT["source"]),
        "withoutSource": only("x.source IS NULL"),
        "after": with_operator(_DEPLOYMENT["deploymentTime"], "$gt"),
        "before": with_operator(_DEPLOYMENT["deploymentTime"], "$lt"),
    },
    in_later_cells=None,
    sorts=sort_by("id", "name", "deploymentTime"),
)


def _get_xml(request: ViewRequest, member: str = "id", condition: str = "1") -> Json:
    definition_id = get_item(_PROCESSES, request, member, condition)["id"]
    return {"id": definition_id, "bpmn20Xml": decode_xml(read_file(request, definition_id))}


def _list_roots(request: ViewRequest) -> list[tuple[int, int]]:
    """Return the top-level instances above the running instances of some versions, each with its own version."""
    versions = request.read_body(dict[str, list[int]])["versions"]
    return request.database.execute(_ROOTS, (json.dumps(versions),)).fetchall()


def _merge_roots(_request: ViewRequest, parts: list[list[tuple[int, int]]]) -> list[tuple[int, int]]:
    return [root for part in parts for root in part]


route = make_router(Scope.DEPLOY, spread=Spread.FIRST_CELL)
add_lists(route, "/process-definition", _PROCESSES, "GET")
route.add("GET", "/process-definition/{id}", partial(get_item, _PROCESSES))
route.add("GET", "/process-definition/{id}/xml", _get_xml)
route.add("GET", "/process-definition/key/{name}", partial(get_item, _PROCESSES, member="key", condition=IS_LATEST))
route.add("GET", "/process-definition/key/{name}/xml", partial(_get_xml, member="key", condition=IS_LATEST))
add_lists(route, "/decision-definition", _DECISIONS, "GET")
route.add("GET", "/decision-definition/{id}", partial(get_item, _DECISIONS))
route.add(
    "GET", "/decision-definition/key/{name}", partial(get_item, _DECISIONS, member="key", condition=_IS_LATEST_DECISION)
)
add_lists(route, "/deployment", _DEPLOYMENTS, "GET")
route.add("GET", "/deployment/{id}", partial(get_item, _DEPLOYMENTS))
route.add("POST", ROOTS_PATH, _list_roots, is_internal=True, merge=_merge_roots, since=FIRST_APPLICATIONS)
