"""Incidents, also those within one instance or element."""

from __future__ import annotations

from functools import partial
from typing import Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.history.calls import WITH_CALLED
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.instances import ELEMENTS, INSTANCES
from flowplane_engine.view.queries.searches.operators import KEY, TIME
from flowplane_engine.view.queries.searches.pages import IN_ALL_CELLS, get, search
from flowplane_engine.view.queries.searches.places import in_element, in_instance, in_model
from flowplane_engine.view.queries.searches.resource import Searchable, choice, column, lookup, word

_TYPE: Final = """CASE n.reason
    WHEN 'no_retries' THEN coalesce((SELECT nullif(j.kind, 'BPMN_ELEMENT') FROM incident_jobs x
        JOIN jobs j ON j.key = x.job WHERE x.key = n.key), 'JOB') || '_NO_RETRIES'
    WHEN 'evaluation' THEN iif((SELECT kind = 'businessRuleTask' AND role = 'nothing' FROM steps WHERE id = n.step),
        'DECISION_EVALUATION_ERROR', 'EXTRACT_VALUE_ERROR')
    WHEN 'uncaught_error' THEN 'UNHANDLED_ERROR_EVENT' WHEN 'no_matching_flow' THEN 'CONDITION_ERROR'
    WHEN 'process_not_found' THEN 'CALLED_ELEMENT_ERROR' WHEN 'decision_not_found' THEN 'CALLED_DECISION_ERROR'
    ELSE 'UNKNOWN' END"""
_TYPES: Final = (
    *("JOB_NO_RETRIES", "EXECUTION_LISTENER_NO_RETRIES", "TASK_LISTENER_NO_RETRIES", "AD_HOC_SUB_PROCESS_NO_RETRIES"),
    *("DECISION_EVALUATION_ERROR", "EXTRACT_VALUE_ERROR", "UNHANDLED_ERROR_EVENT", "CONDITION_ERROR"),
    *("CALLED_ELEMENT_ERROR", "CALLED_DECISION_ERROR", "UNKNOWN", "UNSPECIFIED", "IO_MAPPING_ERROR"),
    *("FORM_NOT_FOUND", "RESOURCE_NOT_FOUND", "MESSAGE_SIZE_EXCEEDED", "SECRET_RESOLUTION_ERROR"),
)
_IN_INSTANCE: Final = f"n.instance IN {WITH_CALLED.format('SELECT :instance')}"
_IN_ELEMENT: Final = f"""{_IN_INSTANCE} AND :element IN (WITH RECURSIVE up (key) AS (
    SELECT n.owner UNION SELECT coalesce(c.parent, (SELECT caller FROM instances WHERE key = c.key))
    FROM up CROSS JOIN elements c ON c.key = up.key
) SELECT key FROM up)"""

INCIDENTS: Final = Searchable(
    "incident",
    ("incidents n",),
    ("n.key",),
    {
        "incidentKey": column("n.key", KEY),
        "errorType": word(_TYPE, _TYPES),
        "errorMessage": column("n.message"),
        "state": choice(
            {
                "ACTIVE": "n.ended_at IS NULL",
                "RESOLVED": "n.ended_at NOT NULL",
                **dict.fromkeys(("MIGRATED", "PENDING", "UNKNOWN"), ""),
            }
        ),
        "creationTime": column("n.raised_at", TIME, is_required=True),
        "jobKey": lookup("x.job", KEY, "incident_jobs x", "x.key", "n.key"),
        "elementInstanceKey": in_element("n.owner", "n.instance"),
        **in_model("n.step"),
        **in_instance("n.instance"),
    },
)

route = Router[ViewRequest](
    FIRST_SEARCHES, dialect=Dialect.REST, may_scan=True, scopes=(Scope.READ_INSTANCES,), spread=Spread.BY_KEY
)


@route("POST", "/process-instances/{key}/incidents/search", forwarding=SEARCH)
def search_in_instance(request: ViewRequest) -> object:
    """Return a page of the incidents of an instance and of those that it has called."""
    get(INSTANCES, request)
    return search(INCIDENTS, request, _IN_INSTANCE, instance=request.key)


@route("POST", "/element-instances/{key}/incidents/search", forwarding=SEARCH)
def search_in_element(request: ViewRequest) -> object:
    """Return a page of the incidents of an element instance and of all within it."""
    instance = int(get(ELEMENTS, request)["processInstanceKey"])
    return search(INCIDENTS, request, _IN_ELEMENT, instance=instance, element=request.key)


route.add("POST", "/incidents/search", partial(search, INCIDENTS), forwarding=SEARCH, **IN_ALL_CELLS)
route.add("GET", "/incidents/{key}", partial(get, INCIDENTS))
