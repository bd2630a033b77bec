"""Process definitions, decision definitions and deployments. Each version of a model counts as one deployment."""

from __future__ import annotations

import re
from functools import partial
from json import detect_encoding
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Spread
from flowplane_engine.view.queries.camunda7.filters import ALL, COMMON, among, equal, like, only, with_operator
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, get_item, make_router
from flowplane_engine.view.queries.camunda7.members import DEFINITION_ID, ID, MOMENT, shown_as, sort_by
from flowplane_engine.view.queries.camunda7.models import describe_definitions, read_file
from flowplane_engine.view.queries.searches.definitions import IS_LATEST
from flowplane_engine.view.queries.searches.operators import NUMBER, FieldFilter
from flowplane_engine.view.queries.searches.resource import ResultMember, column

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.queries.request import ViewRequest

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


_PROCESS: Final = {
    "id": shown_as(column("d.key", ID), DEFINITION_ID),
    "key": column("d.process_id"),
    "name": column("dd.name"),
    "version": column("d.version", NUMBER),
    "versionTag": column("dd.version_tag"),
    "resource": column("dd.resource_name"),
    "deploymentId": column("d.key", ID),
}
_PROCESSES: Final = Listing(
    "process definition",
    "definitions d JOIN definition_details dd ON dd.key = d.key",
    "dd.deleted_at IS NULL",
    "d.key",
    _PROCESS,
    constants={},
    finish=describe_definitions,
    filters={
        "processDefinitionId": equal(_PROCESS["id"]),
        "processDefinitionIdIn": among(_PROCESS["id"]),
        **_filter_versions(_PROCESS),
        "latestVersion": only(IS_LATEST),
        "versionTag": equal(_PROCESS["versionTag"]),
        "versionTagLike": like(_PROCESS["versionTag"]),
        "withoutVersionTag": only("dd.version_tag IS NULL"),
        "deployedAfter": with_operator(column("d.deployed_at", MOMENT), "$gt"),
        "includeProcessDefinitionsWithoutTenantId": ALL,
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
    "deploymentId": column("f.key", ID),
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
        "latestVersion": only(_IS_LATEST_DECISION),
        "withoutTenantId": ALL,
        "includeDecisionDefinitionsWithoutTenantId": ALL,
    },
    in_later_cells=None,
    sorts=sort_by("id", "key", "name", "version", "deploymentId", deployTime="id"),
)

_DEPLOYMENT: Final = {
    "id": column("x.key", ID),
    "name": column("x.resource_name"),
    "deploymentTime": column("x.deployed_at", MOMENT),
}
_DEPLOYMENTS: Final = Listing(
    "deployment",
    f"""(SELECT d.key, resource_name, deployed_at FROM {_PROCESSES.source} WHERE {_PROCESSES.where}
        UNION ALL SELECT key, resource_name, deployed_at FROM resources) x""",
    "1",
    "x.key",
    _DEPLOYMENT,
    constants={"links": (), "source": None, "tenantId": None},
    filters={
        "id": equal(_DEPLOYMENT["id"]),
        "after": with_operator(_DEPLOYMENT["deploymentTime"], "$gt"),
        "before": with_operator(_DEPLOYMENT["deploymentTime"], "$lt"),
        "withoutTenantId": ALL,
        "includeDeploymentsWithoutTenantId": ALL,
    },
    in_later_cells=None,
    sorts=sort_by("id", "name", "deploymentTime"),
)


def _get_xml(request: ViewRequest, member: str = "id", condition: str = "1") -> Json:
    definition_id = get_item(_PROCESSES, request, member, condition)["id"]
    xml = read_file(request, definition_id)
    encoding: str = detect_encoding(xml)
    if declared := re.match(rb"""<\?xml[^>]*encoding=["']([\w-]+)""", xml):
        encoding = declared[1].decode()
    return {"id": definition_id, "bpmn20Xml": xml.decode(encoding)}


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
