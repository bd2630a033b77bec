"""What active elements wait for. The wait of a boundary event belongs to its activity."""

from __future__ import annotations

from functools import partial
from typing import Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.searches.operators import choose_words
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.instances import ELEMENTS
from flowplane_engine.view.queries.searches.operators import KEY, compare
from flowplane_engine.view.queries.searches.pages import IN_ALL_CELLS, search
from flowplane_engine.view.queries.searches.places import in_instance
from flowplane_engine.view.queries.searches.resource import Searchable, json_value

_TYPE: Final = "iif(t.is_native, 'USER_TASK', upper(w.kind))"
_DETAILS: Final = {
    "JOB": """json_object('jobKey', '' || w.key, 'jobType', w.name, 'jobKind', coalesce(j.kind, 'BPMN_ELEMENT'),
        'listenerEventType', nullif(j.listener_event, 'UNSPECIFIED'), 'retries', w.retries)""",
    "USER_TASK": "json_object('taskKey', '' || w.key, 'dueDate', t.due)",
    "MESSAGE": "json_object('messageName', w.name, 'correlationKey', w.correlation_key)",
    "SIGNAL": "json_object('signalName', w.name)",
    "TIMER": "json_object('dueDate', w.due, 'repetitions', NULL)",
    "CONDITION": "(SELECT condition FROM step_details WHERE id = w.step)",
}
_CASES: Final = " ".join(f"WHEN '{name}' THEN {sql}" for name, sql in _DETAILS.items())

WAIT_STATES: Final = Searchable(
    "wait state",
    (
        """waits w CROSS JOIN elements e ON e.key = w.owner
        LEFT JOIN user_tasks t ON t.key = w.key LEFT JOIN jobs j ON j.key = w.key""",
    ),
    ("w.owner", "w.key"),
    {
        "elementInstanceKey": ELEMENTS.members["elementInstanceKey"],
        "elementId": ELEMENTS.members["elementId"],
        "elementType": ELEMENTS.members["type"],
        "bpmnProcessId": ELEMENTS.members["processDefinitionId"],
        **in_instance("e.instance"),
        "details": json_value(f"json_set(CASE {_TYPE} {_CASES} END, '$.waitStateType', {_TYPE})"),
    },
    filters={"waitStateType": lambda words, values: f"{_TYPE} IN {values.add_all(choose_words(words, _DETAILS))}"},
    implied={
        "processInstanceKey": compare("o.instance", KEY, within="w.owner IN (SELECT key FROM elements o WHERE {})")
    },
)

route = Router[ViewRequest](FIRST_SEARCHES, dialect=Dialect.REST, may_scan=True, scopes=(Scope.READ_INSTANCES,))
route.add(
    "POST", "/element-instances/wait-states/search", partial(search, WAIT_STATES), forwarding=SEARCH, **IN_ALL_CELLS
)
