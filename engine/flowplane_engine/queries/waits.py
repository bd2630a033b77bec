"""The lists of incidents, jobs, job types, timers, subscriptions and messages."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Literal

from flowplane_engine.bpmn.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.contract.requests import Input, Key
from flowplane_engine.projection.aggregates import PRESENCE_MS
from flowplane_engine.projection.rows import JOIN_PLACE, PLACE, convert, read_rows
from flowplane_engine.queries.listing import Listing, Page

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.queries.request import Routes, ViewRequest

_MAX_JOB_TYPES: Final = 1000
_MAX_WORKERS: Final = 20
_JOB_STATES: Final = ("ready", "activated", "retrying", "blocked")
_MESSAGE_STATES: Final = ("buffered", "received", "late", "unmatched")
_INCIDENT: Final = f"""
SELECT i.key, i.instance AS instance_key, i.owner AS element_key, {PLACE}, i.reason, i.message, i.raised_at
FROM incidents i {JOIN_PLACE.format(step="i.step")} WHERE i.key = ?"""
_WAIT: Final = f"""
SELECT w.key, w.instance AS instance_key, {PLACE}, w.since AS since_at, {{}}
FROM waits w {JOIN_PLACE.format(step="w.step")} LEFT JOIN elements e ON e.key = w.owner WHERE w.key = ?"""
_JOB: Final = _WAIT.format("w.name AS type, w.state, w.retries, w.due AS due_at, e.worker, e.attempts, e.failure")
_TIMER: Final = _WAIT.format("w.due AS due_at, nullif(w.name, '') AS cycle")
_SUBSCRIPTION: Final = _WAIT.format("w.kind, w.name, w.correlation_key")
_MESSAGE: Final = (
    "SELECT key, name, correlation_key, state, published_at, expires_at, ended_at FROM messages WHERE key = ?"
)
_WORKERS: Final = f"""
SELECT name, seen_at, seen_at >= ? AS is_connected FROM workers WHERE job_type = ?
ORDER BY seen_at DESC LIMIT {_MAX_WORKERS}"""


class _PlaceFilter(Page, kw_only=True):
    process: str = ""
    element: str = ""
    instance: Key | None = None


class _FailureFilter(_PlaceFilter, kw_only=True):
    message: str = ""


class _JobFilter(_FailureFilter, kw_only=True):
    type: str = ""
    state: Literal["", "ready", "activated", "retrying", "blocked"] = ""
    worker: str = ""


class _SubscriptionFilter(_PlaceFilter, kw_only=True):
    kind: Literal["message", "signal", "condition"] = "message"
    name: str = ""
    correlation_key: str = ""


class _MessageFilter(Page, kw_only=True):
    state: Literal["", "buffered", "received", "late", "unmatched"] = ""
    name: str = ""
    correlation_key: str = ""


def _read(request: ViewRequest, listing: Listing, wanted: _PlaceFilter, query: str) -> Json:
    listing.filter_place("step", wanted.process, wanted.element)
    listing.filter("owner IN (SELECT key FROM elements WHERE instance = ?)", wanted.instance)
    return listing.read(request.database, wanted, query)


def _list_incidents(request: ViewRequest) -> Json:
    listing = Listing("incidents", ("raised_at", "key"), is_descending=True, conditions=["ended_at IS NULL"])
    wanted = request.read_query(_FailureFilter)
    listing.filter("contains_text(message, ?)", wanted.message)
    return _read(request, listing, wanted, _INCIDENT)


def _list_jobs(request: ViewRequest) -> Json:
    wanted, listing = request.read_query(_JobFilter), Listing("waits", ("key", "key"), conditions=["kind = 'job'"])
    listing.filter("name = ?", wanted.type)
    listing.filter("state = ?", wanted.state)
    listing.filter("(SELECT worker FROM elements WHERE key = owner) = ?", wanted.worker)
    listing.filter("contains_text((SELECT failure FROM elements WHERE key = owner), ?)", wanted.message)
    return _read(request, listing, wanted, _JOB)


def _list_timers(request: ViewRequest) -> Json:
    conditions = ["kind = 'timer' AND due IS NOT NULL"]
    listing = Listing("waits INDEXED BY timers_by_due", ("due", "key"), conditions=conditions)
    return _read(request, listing, request.read_query(_PlaceFilter), _TIMER)


def _list_subscriptions(request: ViewRequest) -> Json:
    wanted, listing = request.read_query(_SubscriptionFilter), Listing("waits", ("key", "key"))
    listing.require("kind = ?", wanted.kind)
    listing.filter("name = ?", wanted.name)
    listing.filter("correlation_key = ?", wanted.correlation_key)
    return _read(request, listing, wanted, _SUBSCRIPTION)


def _list_messages(request: ViewRequest) -> Json:
    wanted = request.read_query(_MessageFilter)
    variants = [f"state = '{state}'" for state in _MESSAGE_STATES if wanted.state in ("", state)]
    listing = Listing("messages", ("published_at", "key"), is_descending=True, variants=variants)
    listing.filter("name = ?", wanted.name)
    listing.filter("correlation_key = ?", wanted.correlation_key)
    return listing.read(request.database, wanted, _MESSAGE)


def _list_job_types(request: ViewRequest) -> Json:
    request.read_query(Input)
    database = request.database
    names = (
        "SELECT name FROM waits WHERE kind = 'job' AND name != ? UNION SELECT job_type FROM workers ORDER BY 1 LIMIT ?"
    )
    by_state = "SELECT state, count(*), min(since) FROM waits WHERE kind = 'job' AND name = ? GROUP BY state"
    items = []
    for (name,) in database.execute(names, (NATIVE_USER_TASK_TYPE, _MAX_JOB_TYPES)).fetchall():
        found = {state: rest for state, *rest in database.execute(by_state, (name,))}
        item: Json = {"type": name, **{f"{state}_count": found.get(state, (0,))[0] for state in _JOB_STATES}}
        item["oldest_ready_at"] = convert("oldest_ready_at", found.get("ready", (0, None))[1])
        items.append(item | {"workers": read_rows(database, _WORKERS, (request.now - PRESENCE_MS, name))})
    return {"items": items}


ROUTES: Final[Routes] = {
    "GET incidents": _list_incidents,
    "GET jobs": _list_jobs,
    "GET job-types": _list_job_types,
    "GET timers": _list_timers,
    "GET subscriptions": _list_subscriptions,
    "GET messages": _list_messages,
}
