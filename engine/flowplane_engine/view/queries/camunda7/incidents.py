"""Open incidents, and what Camunda 7 calls jobs: timers, and the failed steps that are no external tasks."""

from __future__ import annotations

from functools import partial
from typing import Final

from flowplane_engine.view.queries.camunda7.filters import (
    COMMON,
    among,
    by_suspension,
    equal,
    inside,
    like,
    only,
    with_operator,
)
from flowplane_engine.view.queries.camunda7.listing import Listing, add_lists, get_item, make_router
from flowplane_engine.view.queries.camunda7.members import ID, MOMENT, filter_by, locate, pick, sort_by, suspension_of
from flowplane_engine.view.queries.searches.operators import NUMBER
from flowplane_engine.view.queries.searches.places import of_step
from flowplane_engine.view.queries.searches.resource import column

_ID: Final = column("n.key", ID)
_PLACE: Final = locate("n.step", "n.instance", "n.owner")
_INCIDENT: Final = {
    "id": _ID,
    **pick(_PLACE, "processDefinitionId", "processInstanceId", "executionId", "activityId"),
    "failedActivityId": column(f"iif(j.job, NULL, {_PLACE['activityId'].sql})"),
    "incidentTimestamp": column("n.raised_at", MOMENT, is_required=True),
    "incidentType": column("iif(j.job, 'failedExternalTask', 'failedJob')"),
    "incidentMessage": column("n.message"),
    "configuration": column("coalesce(j.job, n.key)", ID),
    "causeIncidentId": _ID,
    "rootCauseIncidentId": _ID,
}
INCIDENTS: Final = Listing(
    "open incident",
    "incidents n LEFT JOIN incident_jobs j ON j.key = n.key",
    "n.ended_at IS NULL",
    "n.raised_at, n.key",
    _INCIDENT,
    constants=dict.fromkeys(("tenantId", "jobDefinitionId", "annotation")),
    filters={
        **dict.fromkeys(("incidentId", "causeIncidentId", "rootCauseIncidentId"), equal(_ID)),
        **filter_by(_PLACE),
        "failedActivityId": inside("j.job IS NULL AND {}", equal(_PLACE["activityId"])),
        "incidentType": equal(_INCIDENT["incidentType"]),
        "incidentMessage": equal(_INCIDENT["incidentMessage"]),
        "incidentMessageLike": like(_INCIDENT["incidentMessage"]),
        "incidentTimestampBefore": with_operator(_INCIDENT["incidentTimestamp"], "$lt"),
        "incidentTimestampAfter": with_operator(_INCIDENT["incidentTimestamp"], "$gt"),
        "configuration": equal(_INCIDENT["configuration"]),
    },
    sorts=sort_by(*_INCIDENT, incidentId="id"),
)

_JOB_PLACE: Final = locate("x.step", "x.instance", "x.owner")
# The timer of an event subprocess belongs to its start event.
_JOB_ACTIVITY: Final = of_step(
    "sd.element_id", "iif(x.is_timer, (SELECT event_step FROM step_details WHERE id = x.step), x.step)"
)
_JOB: Final = {
    "id": column("x.key", ID),
    **pick(_JOB_PLACE, "processDefinitionId", "processDefinitionKey", "processInstanceId", "executionId"),
    "dueDate": column("x.due", MOMENT),
    "createTime": column("x.since", MOMENT),
    "retries": column("x.is_timer", NUMBER),
    "exceptionMessage": column("x.message"),
    "suspended": suspension_of("x.instance"),
    "failedActivityId": column(f"iif(x.is_timer, NULL, {_JOB_PLACE['activityId'].sql})"),
}
_TIMERS: Final = """SELECT key, owner, instance, step, since, due, NULL AS message, 1 AS is_timer FROM waits
    WHERE +kind = 'timer' AND kind != 'job' AND due"""
_FAILURES: Final = f"""SELECT n.key, owner, n.instance, step, raised_at AS since, NULL AS due, message, 0 AS is_timer
    FROM {INCIDENTS.source} WHERE {INCIDENTS.where} AND j.job IS NULL"""
_JOBS: Final = Listing(
    "job",
    f"({_TIMERS} UNION ALL {_FAILURES}) x",
    "1",
    "x.since, x.key",
    _JOB,
    constants={"jobDefinitionId": None, "priority": 0, "tenantId": None, "batchId": None},
    filters={
        "jobId": equal(_JOB["id"]),
        "jobIds": among(_JOB["id"]),
        **filter_by(_JOB_PLACE | {"activityId": _JOB_ACTIVITY}),
        "processInstanceIds": among(_JOB["processInstanceId"]),
        **dict.fromkeys(("timers", "withRetriesLeft"), only("x.is_timer")),
        **dict.fromkeys(("messages", "withException", "noRetriesLeft"), only("NOT x.is_timer")),
        "exceptionMessage": equal(_JOB["exceptionMessage"]),
        "failedActivityId": equal(_JOB["failedActivityId"]),
        **COMMON,
        **by_suspension("x.instance"),
    },
    sorts=sort_by(
        "executionId",
        "processInstanceId",
        "processDefinitionId",
        "processDefinitionKey",
        jobId="id",
        jobRetries="retries",
        jobDueDate="dueDate",
    ),
    indexed_times=("x.since",),
    parts=(f"({_TIMERS}) x", f"({_FAILURES}) x"),
)

route = make_router()
add_lists(route, "/incident", INCIDENTS, "GET")
route.add("GET", "/incident/{id}", partial(get_item, INCIDENTS))
add_lists(route, "/job", _JOBS, "GET", "POST")
route.add("GET", "/job/{id}", partial(get_item, _JOBS))
