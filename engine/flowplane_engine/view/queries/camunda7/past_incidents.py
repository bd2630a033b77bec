"""The incidents in the history, open or not."""

from __future__ import annotations

from typing import Final

from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.view.queries.camunda7.external_task_log import FAILURE_ID, IS_FAILURE
from flowplane_engine.view.queries.camunda7.filters import equal, only, with_operator
from flowplane_engine.view.queries.camunda7.incidents import INCIDENTS
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, make_router
from flowplane_engine.view.queries.camunda7.members import ID, MOMENT, filter_by, root_of, sort_by
from flowplane_engine.view.queries.searches.places import in_element, of_step
from flowplane_engine.view.queries.searches.resource import column, flag

_ENDED_WITH: Final = (
    "EXISTS (SELECT 1 FROM elements e WHERE e.key = n.owner AND e.ended_at = n.ended_at AND e.state {})"
)
_IS_DELETED: Final = _ENDED_WITH.format("= 'terminated'")
# What has ended in a gap of the history has none of these states.
_STATES: Final = {
    "open": INCIDENTS.where,
    "resolved": "n.ended_at NOT NULL AND NOT " + _ENDED_WITH.format("IN ('terminated', 'unknown')"),
    "deleted": _IS_DELETED,
}
_INCIDENT: Final = {
    **{name: member for name, member in INCIDENTS.members.items() if name != "incidentTimestamp"},
    "processDefinitionKey": of_step("s.process_id", "n.step"),
    "rootProcessInstanceId": root_of("n.instance"),
    "createTime": INCIDENTS.members["incidentTimestamp"],
    "endTime": column("n.ended_at", MOMENT),
    "historyConfiguration": column(
        f"""(SELECT {FAILURE_ID} FROM attempts f WHERE j.job AND f.instance = n.instance AND f.element = n.owner
        AND f.ended_at = n.raised_at AND {IS_FAILURE} ORDER BY f.rowid DESC LIMIT 1)"""
    ),
    **{name: flag(sql) for name, sql in _STATES.items()},
}
_HISTORIC: Final = Listing(
    "incident in the history",
    INCIDENTS.source,
    "1",
    "n.key",
    _INCIDENT,
    constants={**INCIDENTS.constants, "removalTime": None},
    filters={
        **{name: test for name, test in INCIDENTS.filters.items() if not name.startswith("incidentTimestamp")},
        **filter_by({"executionId": in_element("n.owner", "n.instance", ID)}),
        "createTimeBefore": with_operator(_INCIDENT["createTime"], "$lt"),
        "createTimeAfter": with_operator(_INCIDENT["createTime"], "$gt"),
        "endTimeBefore": with_operator(_INCIDENT["endTime"], "$lt"),
        "endTimeAfter": with_operator(_INCIDENT["endTime"], "$gt"),
        "historyConfiguration": equal(_INCIDENT["historyConfiguration"]),
        **{name: only(sql) for name, sql in _STATES.items()},
    },
    sorts=sort_by(
        *("createTime", "endTime", "incidentType", "incidentMessage", "configuration", "executionId", "activityId"),
        *("processInstanceId", "processDefinitionId", "processDefinitionKey"),
        incidentId="id",
    ),
)

route = make_router(since=FIRST_APPLICATIONS)
add_lists(route, "/history/incident", _HISTORIC, "GET")
