"""The lists of incidents, jobs, job types, timers, subscriptions and messages."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE, USER_TASK_TYPE
from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.protocol.types import Page
from flowplane_engine.view.history.aggregates import PRESENCE_MS
from flowplane_engine.view.history.calls import INCIDENT_MARKS, RUNNING_BELOW
from flowplane_engine.view.history.jobs import ATTEMPTS, JOIN_LISTENER
from flowplane_engine.view.history.suspensions import SUSPENDED, is_suspended
from flowplane_engine.view.history.tables.list_indexes import IS_LISTED_JOB
from flowplane_engine.view.history.tables.rows import JOIN_PLACE, PLACE, convert, read_rows
from flowplane_engine.view.queries import parameters, schemas
from flowplane_engine.view.queries.business_keys import show_business_keys, show_caller_key
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.merges import (
    add_values,
    combine_lists,
    find_earliest_time,
    find_latest_time,
    merge_pages,
)
from flowplane_engine.view.queries.request import ViewRequest

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json

_MAX_JOB_TYPES: Final = 1000
_MAX_WORKERS: Final = 20
# One job stands for all of its type.
_IS_TOPIC: Final = """SELECT i.definition IN camunda7_models FROM waits w CROSS JOIN instances i ON i.key = w.instance
WHERE w.kind = 'job' AND w.name = ? LIMIT 1"""
_JOB_STATES: Final = ("ready", "activated", "retrying", "blocked")
_COUNTED_STATES: Final = (*_JOB_STATES, "suspended")
_COUNTED_STATE: Final = f"iif(state = 'ready' AND {is_suspended('instance')}, 'suspended', state)"
_MESSAGE_STATES: Final = ("buffered", "received", "late", "unmatched")
_INCIDENT: Final = f"""
SELECT i.key, i.instance AS instance_key, i.owner AS element_key, {PLACE}, i.reason, i.message, i.raised_at
FROM incidents i {JOIN_PLACE.format(step="i.step")} WHERE i.key = ?"""
_IS_SHOWN_AT: Final = f"""key IN (
SELECT incident FROM {INCIDENT_MARKS} m CROSS JOIN steps s ON s.id = m.step
WHERE ? IN ('', s.process_id) AND ? IN ('', s.element_id) AND coalesce(m.instance = ?, 1))"""
_IS_IN_TREE: Final = f"instance IN (SELECT ? UNION ALL SELECT called FROM {RUNNING_BELOW.format('?')})"
_WAIT: Final = f"""
SELECT w.key, w.instance AS instance_key, {PLACE}, w.since AS since_at, {{}},
    {is_suspended("w.instance")} AS is_suspended
FROM waits w {JOIN_PLACE.format(step="w.step")} LEFT JOIN elements e ON e.key = w.owner
{JOIN_LISTENER} WHERE w.key = ?"""
_JOB: Final = _WAIT.format(f"w.name AS type, w.state, w.retries, w.due AS due_at, {ATTEMPTS}")
_OF_JOB: Final = f"""(
SELECT {ATTEMPTS} FROM waits w JOIN elements e ON e.key = w.owner {JOIN_LISTENER} WHERE w.key = waits.key)"""
_OF_INSTANCE: Final = "SELECT w.key FROM elements e CROSS JOIN waits w ON w.owner = e.key WHERE e.instance = ?"
_WITH_NAME: Final = "SELECT key FROM waits WHERE kind = ? AND name = ?"
_WITH_CORRELATION_KEY: Final = "SELECT key FROM subscriptions WHERE correlation_key = ?"
_TIMER: Final = _WAIT.format("w.due AS due_at, nullif(w.name, '') AS cycle")
_SUBSCRIPTION: Final = _WAIT.format("w.kind, w.name, w.correlation_key")
_MESSAGE: Final = (
    "SELECT key, name, correlation_key, state, published_at, expires_at, ended_at FROM messages WHERE key = ?"
)
_WORKERS: Final = f"""
SELECT name, seen_at, seen_at >= ? AS is_connected FROM workers WHERE job_type = ?
ORDER BY seen_at DESC LIMIT {_MAX_WORKERS}"""

route = Router[ViewRequest](may_scan=True)


def _read(request: ViewRequest, listing: Listing, wanted: parameters.PlaceQuery, query: str) -> Page[Any]:
    listing.filter_place("step", wanted.process, wanted.element)
    listing.filter("owner IN (SELECT key FROM elements WHERE instance = ?)", wanted.instance)
    if wanted.instance is not None:
        listing.begin_with(request.database, _OF_INSTANCE, wanted.instance)
    page = listing.read(request.database, wanted, query)
    show_business_keys(request, page["items"])
    return page


@route("GET", "incidents", merge=merge_pages)
def list_incidents(request: ViewRequest, query: parameters.FailureQuery) -> Page[schemas.Incident]:
    """List open incidents.

    A process, element or instance also has the incidents of the instances that it calls.
    """
    listing = Listing("incidents", ("raised_at", "key"), is_descending=True, conditions=["ended_at IS NULL"])
    listing.filter("contains_text(message, ?)", query.message)
    if query.instance is not None and not (query.process or query.element):
        listing.table += " INDEXED BY incidents_by_instance"
        listing.require(_IS_IN_TREE, query.instance, query.instance)
    elif query.process or query.element:
        listing.require(_IS_SHOWN_AT, query.process, query.element, query.instance)
    page: Page[schemas.Incident] = listing.read(request.database, query, _INCIDENT)
    show_business_keys(request, page["items"])
    for incident in page["items"]:
        show_caller_key(request, incident, int(incident["instance_key"]))
    return page


@route("GET", "jobs", merge=merge_pages)
def list_jobs(request: ViewRequest, query: parameters.JobQuery) -> Page[schemas.Job]:
    """List open jobs."""
    listing = Listing("waits", ("key", "key"), conditions=["kind = 'job'"])
    listing.filter(f"{IS_LISTED_JOB} AND name = ?", query.type)
    if query.user_tasks:
        listing.require("name NOT IN (?, ?)", NATIVE_USER_TASK_TYPE, USER_TASK_TYPE)
    listing.filter_any("state", query.state)
    listing.filter(f"(SELECT worker FROM {_OF_JOB}) = ?", query.worker)
    listing.filter(f"contains_text((SELECT failure FROM {_OF_JOB}), ?)", query.message)
    page = _read(request, listing, query, _JOB)
    for job in page["items"]:
        if job["state"] == "ready" and job["type"] in request.view.follower.progress.at_limit:
            job["waits_for_limit"] = True
    return page


@route("GET", "timers", merge=merge_pages)
def list_timers(request: ViewRequest, query: parameters.PlaceQuery) -> Page[schemas.Timer]:
    """List timers."""
    conditions = ["kind = 'timer' AND due IS NOT NULL"]
    listing = Listing("waits INDEXED BY timers_by_due", ("due", "key"), conditions=conditions)
    return _read(request, listing, query, _TIMER)


@route("GET", "subscriptions", merge=merge_pages)
def list_subscriptions(request: ViewRequest, query: parameters.SubscriptionQuery) -> Page[schemas.Subscription]:
    """List subscriptions."""
    listing = Listing("waits", ("key", "key"))
    listing.require("kind = ?", query.kind)
    listing.filter("name = ?", query.name)
    listing.filter("correlation_key = ?", query.correlation_key)
    if query.name:
        listing.begin_with(request.database, _WITH_NAME, query.kind, query.name)
    if query.correlation_key:
        listing.begin_with(request.database, _WITH_CORRELATION_KEY, query.correlation_key)
    return _read(request, listing, query, _SUBSCRIPTION)


@route("GET", "messages", merge=merge_pages)
def list_messages(request: ViewRequest, query: parameters.MessageQuery) -> Page[schemas.Message]:
    """List published messages."""
    variants = [f"state = '{state}'" for state in _MESSAGE_STATES if state in query.state or not query.state]
    listing = Listing("messages", ("published_at", "key"), is_descending=True, variants=variants)
    listing.filter("name = ?", query.name)
    listing.filter("correlation_key = ?", query.correlation_key)
    listing.filter_time("published_at", query.published_after, query.published_before)
    return listing.read(request.database, query, _MESSAGE)


def _merge_workers(lists: list[list[Json]]) -> list[Json]:
    workers = combine_lists(lists, "name", seen_at=find_latest_time, is_connected=any)
    return sorted(workers, key=lambda it: datetime.fromisoformat(it["seen_at"]), reverse=True)[:_MAX_WORKERS]


def _merge_job_types(_request: ViewRequest, parts: list[Json]) -> schemas.JobTypes:
    counts = {f"{state}_count": add_values for state in _COUNTED_STATES}
    lists = (part["items"] for part in parts)
    items = combine_lists(lists, "type", **counts, oldest_ready_at=find_earliest_time, workers=_merge_workers)
    return {"items": sorted(items, key=lambda it: it["type"])[:_MAX_JOB_TYPES]}


@route("GET", "job-types", merge=_merge_job_types)
def list_job_types(request: ViewRequest) -> schemas.JobTypes:
    """List job types and their workers."""
    database = request.database
    names = (
        "SELECT name FROM waits WHERE kind = 'job' AND name != ? UNION SELECT job_type FROM workers ORDER BY 1 LIMIT ?"
    )
    # Without suspensions, an index has the jobs grouped already.
    group = _COUNTED_STATE if database.execute(SUSPENDED).fetchone() else "state"
    by_state = f"SELECT {group}, count(*), min(since) FROM waits WHERE kind = 'job' AND name = ? GROUP BY 1"
    items: list[Any] = []
    for (name,) in database.execute(names, (NATIVE_USER_TASK_TYPE, _MAX_JOB_TYPES)).fetchall():
        found = {state: rest for state, *rest in database.execute(by_state, (name,))}
        item: Json = {"type": name, **{f"{state}_count": found.get(state, (0,))[0] for state in _COUNTED_STATES}}
        item["oldest_ready_at"] = convert("oldest_ready_at", found.get("ready", (0, None))[1])
        if name in request.view.follower.progress.at_limit:
            item["is_at_limit"] = True
        if database.execute(_IS_TOPIC, (name,)).fetchone() == (1,):
            item["is_camunda7"] = True
        items.append(item | {"workers": read_rows(database, _WORKERS, (request.now - PRESENCE_MS, name))})
    return {"items": items}
