"""Where instances have been: their sequence flows, their callers, and the counts at each element."""

from __future__ import annotations

import json
from operator import itemgetter
from typing import Any, Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, Forwarding, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries.merges import combine_lists
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.definitions import DEFINITIONS
from flowplane_engine.view.queries.searches.instances import ELEMENT_STATES, ELEMENTS, INSTANCES
from flowplane_engine.view.queries.searches.operators import Bindings
from flowplane_engine.view.queries.searches.pages import get, read_query

_FLOWS: Final = """
SELECT s.incoming_flows, e.flows, sd.gateway_flow FROM elements e CROSS JOIN steps s ON s.id = e.step
    CROSS JOIN step_details sd ON sd.id = s.id WHERE e.instance = ? GROUP BY e.step, e.flows ORDER BY min(e.key)"""
_OF_INSTANCE: Final = ("processInstanceKey", "rootProcessInstanceKey", "processDefinitionKey", "processDefinitionId")
_CALLERS: Final = """
WITH RECURSIVE up (key) AS (
    SELECT ? UNION ALL
    SELECT c.instance FROM up CROSS JOIN instances i USING (key) CROSS JOIN elements c ON c.key = i.caller
) SELECT CAST(i.key AS TEXT) AS processInstanceKey, CAST(i.definition AS TEXT) AS processDefinitionKey,
    coalesce(dd.name, i.process_id) AS processDefinitionName
FROM up CROSS JOIN instances i USING (key) CROSS JOIN definition_details dd ON dd.key = i.definition ORDER BY i.key"""
_IS_BLOCKED: Final = ELEMENTS.members["hasIncident"].sql
# The items of a multi-instance activity count, but of the element that holds them only an incident.
_COUNTS: Final = f"""
SELECT sd.element_id AS elementId, sum({ELEMENT_STATES["ACTIVE"]} AND NOT {_IS_BLOCKED}) AS active,
    sum({ELEMENT_STATES["TERMINATED"]}) AS canceled, sum({_IS_BLOCKED}) AS incidents,
    sum({ELEMENT_STATES["COMPLETED"]}) AS completed {{further}}
FROM elements e CROSS JOIN step_details sd ON sd.id = e.step
WHERE e.instance IN ({{instances}}) AND {ELEMENTS.where} AND (sd.type != 'MULTI_INSTANCE_BODY' OR {_IS_BLOCKED})
GROUP BY 1 ORDER BY min(e.step)"""
# Each cell numbers the steps by itself.
_PLACE: Final = """SELECT s.definition, s.id - d.first_step FROM steps s JOIN definitions d ON d.key = s.definition
WHERE s.id = ?"""

route = Router[ViewRequest](
    FIRST_SEARCHES, dialect=Dialect.REST, may_scan=True, scopes=(Scope.READ_INSTANCES,), spread=Spread.BY_KEY
)


@route("GET", "/process-instances/{key}/sequence-flows")
def list_flows(request: ViewRequest) -> dict[str, Any]:
    """Return each sequence flow that an instance has taken, once."""
    instance = get(INSTANCES, request)
    taken = []
    for incoming, mask, gateway_flow in request.database.execute(_FLOWS, (request.key,)):
        taken += [flow for bit, flow in enumerate(json.loads(incoming)) if mask >> bit & 1] or [gateway_flow]
    common = {name: instance[name] for name in (*_OF_INSTANCE, "tenantId")}
    flows = dict.fromkeys(filter(None, taken))
    return {"items": [{"sequenceFlowId": f"{request.key}_{flow}", "elementId": flow, **common} for flow in flows]}


@route("GET", "/process-instances/{key}/call-hierarchy")
def list_callers(request: ViewRequest) -> list[Any]:
    """Return the instances from the root down to this one, or none if nothing has called it."""
    is_called = get(INSTANCES, request)["parentElementInstanceKey"]
    if is_called:
        return read_rows(request.database, _CALLERS, (request.key,))
    return []


@route("GET", "/process-instances/{key}/statistics/element-instances")
def count_in_instance(request: ViewRequest) -> dict[str, Any]:
    """Return the counts at each element that an instance has reached."""
    get(INSTANCES, request)
    return {"items": read_rows(request.database, _COUNTS.format(instances="?", further=""), (request.key,))}


def _add_counts(_request: ViewRequest, parts: list[dict[str, Any]]) -> dict[str, Any]:
    sums = dict.fromkeys(("active", "canceled", "incidents", "completed"), sum)
    items = combine_lists((part["items"] for part in parts), "elementId", place=min, **sums)
    items.sort(key=itemgetter("place"))
    for item in items:
        del item["place"]
    return {"items": items}


@route(
    "POST",
    "/process-definitions/{key}/statistics/element-instances",
    forwarding=Forwarding(optional=("filter",)),
    merge=_add_counts,
)
def count_in_definition(request: ViewRequest) -> dict[str, Any]:
    """Return the counts at each element for a definition's instances that match a filter."""
    get(DEFINITIONS, request)
    values = Bindings({"definition": request.key})
    where = INSTANCES.compile_filter(read_query(request).filter or {}, values)
    instances = f"SELECT i.key FROM instances i WHERE likelihood(i.definition = :definition, 0.05) AND {where}"
    items = read_rows(request.database, _COUNTS.format(instances=instances, further=", min(e.step) AS step"), values)
    for item in items:
        step = item.pop("step")
        if request.is_part:
            item["place"] = request.database.execute(_PLACE, (step,)).fetchone()
    return {"items": items}
