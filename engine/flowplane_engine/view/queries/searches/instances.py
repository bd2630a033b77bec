"""Process instances and their element instances. Those that ended in a gap of the history have no state to show."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.searches.operators import choose_words
from flowplane_engine.view.history.calls import INCIDENT_MARKS, WITH_CALLED
from flowplane_engine.view.history.details import ELEMENT_TYPES
from flowplane_engine.view.history.suspensions import SUSPENDED, is_suspended
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import KEY, NUMBER, TIME, Related, compare, refuse, whether
from flowplane_engine.view.queries.searches.pages import IN_ALL_CELLS, get, read_query, search
from flowplane_engine.view.queries.searches.places import (
    business_id_of,
    in_instance,
    in_model,
    of_definition,
    of_step,
    tags_of,
)
from flowplane_engine.view.queries.searches.resource import Searchable, choice, column, flag, lookup
from flowplane_engine.view.queries.searches.variables import by_variables, in_variables

# An incident also marks the call activities and instances above it.
_IS_ANY_BLOCKED: Final = f"EXISTS (SELECT 1 FROM incidents WHERE +ended_at IS NULL AND instance IN {WITH_CALLED})"
_IS_CALL_BLOCKED: Final = _IS_ANY_BLOCKED.format("SELECT key FROM instances WHERE caller = e.key")
_INCIDENT_OWNERS: Final = "(SELECT key, owner FROM incidents WHERE ended_at IS NULL) n"
# An activity that is compensated has completed before. The test of the parent selects the index of open elements.
ELEMENT_STATES: Final = {
    "ACTIVE": "e.ended_at IS NULL AND e.state = 'active' AND likelihood(e.parent > 0, 0.001)",
    "COMPLETED": "e.state IN ('completed', 'compensating') OR e.completed_at NOT NULL",
    "TERMINATED": "e.state = 'terminated' AND e.completed_at IS NULL",
}
_TYPE: Final = of_step("sd.type", "e.step")
_HAS_TYPE: Final = compare("type", within="+e.step IN (SELECT id FROM step_details WHERE {})")

ELEMENTS: Final = Searchable(
    "element instance",
    ("elements e",),
    ("e.key",),
    {
        "elementInstanceKey": column("e.key", KEY),
        **in_model("e.step"),
        "elementName": of_step("coalesce(sd.name, sd.element_id)", "e.step"),
        "type": replace(_TYPE, filter=lambda words, values: _HAS_TYPE(choose_words(words, ELEMENT_TYPES), values)),
        "state": choice(ELEMENT_STATES),
        "startDate": column("e.started_at", TIME, is_required=True),
        "endDate": column("coalesce(e.completed_at, e.ended_at)", TIME),
        "hasIncident": flag(
            f"e.ended_at IS NULL AND (e.waiting_since IS NULL OR {_IS_CALL_BLOCKED})",
            f"e.key IN (SELECT element FROM {INCIDENT_MARKS})",
        ),
        "incidentKey": lookup("n.key", KEY, _INCIDENT_OWNERS, "n.owner", "e.key"),
        **in_instance("e.instance"),
    },
    filters={
        "elementInstanceScopeKey": compare(
            "p.key", KEY, within="(e.instance, e.parent) IN (SELECT p.instance, p.key FROM elements p WHERE {})"
        )
    },
    where="e.key != e.instance AND e.state != 'unknown'",
)

_OF_ELEMENTS: Final = {
    "elementId": ELEMENTS.all_filters["elementId"],
    "elementInstanceState": ELEMENTS.all_filters["state"],
    "hasElementInstanceIncident": ELEMENTS.all_filters["hasIncident"],
}
_WITH_ELEMENT: Final = f"""EXISTS (
    SELECT 1 FROM elements e INDEXED BY elements_by_instance WHERE e.instance = i.key AND {ELEMENTS.where} AND {{}}
    LIMIT 1)"""
_RUNS: Final = "likelihood(i.state = 'active', 0.1)"
_SUSPENSIONS: Final = "suspensions z CROSS JOIN instances zi ON zi.key = z.instance AND +zi.state = 'active'"
RUNNING_STATES: Final = {
    "ACTIVE": f"{_RUNS} AND NOT {is_suspended('i.key')}",
    "SUSPENDED": f"+i.state = 'active' AND i.key IN ({SUSPENDED})",
}
OPEN_INCIDENTS: Final = Related(
    "i.key",
    "SELECT n.instance FROM incidents n WHERE n.ended_at IS NULL AND {}",
    "SELECT 1 FROM incidents n WHERE n.instance = i.key AND +n.ended_at IS NULL AND {}",
)
_RETRYING: Final = """i.key IN (
    SELECT j.instance FROM jobs j CROSS JOIN waits w ON w.key = j.key WHERE j.state = 'FAILED' AND j.retries > 0)"""


def _imply_instance_state(element_state: object, _values: object) -> str:
    """Only an active instance has active elements."""
    if choose_words(element_state, ELEMENT_STATES) == ["ACTIVE"]:
        return _RUNS
    return "1"


INSTANCES: Final = Searchable(
    "process instance",
    ("instances i",),
    ("i.key",),
    {
        **in_instance("i.key"),
        "processDefinitionId": column("i.process_id", is_required=True, share=0.1),
        "processDefinitionKey": column("i.definition", KEY, is_required=True, share=0.05),
        "processDefinitionName": of_definition("dd.name", "i.definition"),
        "processDefinitionVersion": of_definition("d.version", "i.definition", NUMBER),
        "processDefinitionVersionTag": of_definition("dd.version_tag", "i.definition"),
        "startDate": column("i.started_at", TIME, is_required=True),
        "endDate": replace(column("i.ended_at", TIME), if_missing=_RUNS),
        "suspendedDate": lookup("z.since", TIME, _SUSPENSIONS, "z.instance", "i.key"),
        "state": choice(
            {
                **RUNNING_STATES,
                "COMPLETED": "likelihood(i.state = 'completed', 0.1)",
                "TERMINATED": "likelihood(i.state = 'canceled', 0.1)",
            }
        ),
        "hasIncident": flag(
            f"i.state = 'active' AND {_IS_ANY_BLOCKED.format('SELECT i.key')}",
            f"i.key IN (SELECT instance FROM {INCIDENT_MARKS})",
        ),
        "parentProcessInstanceKey": lookup("c.instance", KEY, "elements c", "c.key", "i.caller"),
        "parentElementInstanceKey": column("i.caller", KEY),
        "tags": tags_of("i.key"),
        "businessId": business_id_of("i.key"),
    },
    filters={
        **_OF_ELEMENTS,
        "variables": by_variables(in_variables("i.key")),
        "errorMessage": compare("n.message", within=OPEN_INCIDENTS),
        "hasRetriesLeft": whether(_RETRYING),
        "incidentErrorHashCode": refuse("hash codes of errors. Filter by errorMessage"),
        **dict.fromkeys(
            ("batchOperationId", "batchOperationKey"),
            compare("m.repair", within="i.key IN (SELECT m.instance FROM repair_items m WHERE {})"),
        ),
    },
    joint_filters={_WITH_ELEMENT: tuple(_OF_ELEMENTS)},
    implied={
        "elementInstanceState": _imply_instance_state,
        "hasElementInstanceIncident": whether(_RUNS, otherwise="1"),
    },
    # Each index has the state before the start, so a page takes only the first rows of each state.
    where="likelihood(i.state IN ('active', 'completed', 'canceled'), 0.2)",
    order=("startDate",),
)


def _search_instances(request: ViewRequest) -> object:
    """Clients page through all instances by their keys. The table has that order, and the indexes by state do not."""
    if [option.field for option in read_query(request).sort or ()][:1] == ["processInstanceKey"]:
        return search(replace(INSTANCES, where="i.state != 'unknown'"), request)
    return search(INSTANCES, request)


route = Router[ViewRequest](
    FIRST_SEARCHES, dialect=Dialect.REST, may_scan=True, scopes=(Scope.READ_INSTANCES,), spread=Spread.BY_KEY
)
route.add("POST", "/process-instances/search", _search_instances, forwarding=SEARCH, **IN_ALL_CELLS)
route.add("GET", "/process-instances/{key}", partial(get, INSTANCES))
route.add("POST", "/element-instances/search", partial(search, ELEMENTS), forwarding=SEARCH, **IN_ALL_CELLS)
route.add("GET", "/element-instances/{key}", partial(get, ELEMENTS))
