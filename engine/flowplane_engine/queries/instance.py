"""One process instance, with its timeline and its variables."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final

from flowplane_engine.contract.requests import Input, Scope
from flowplane_engine.projection.elements import MAX_VALUE_BYTES
from flowplane_engine.projection.rows import read_rows
from flowplane_engine.queries.instances import INSTANCE
from flowplane_engine.queries.listing import Listing, Page
from flowplane_engine.queries.overview import describe_stall
from flowplane_engine.queries.request import not_found
from flowplane_engine.queries.tokens import describe_tokens

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.queries.request import Routes, ViewRequest

_FIRST_ELEMENTS: Final = Page(limit=200)
_FIRST_VARIABLES: Final = Page(limit=50)
_MAX_TOKENS: Final = 50
_ELEMENT: Final = """
SELECT e.key, e.parent AS parent_key, s.element_id, s.name AS element_name, s.kind AS element_kind, s.role, e.state,
    e.started_at, e.ended_at, e.worker, e.attempts, e.failure,
    e.ended_at IS NULL AND e.waiting_since IS NULL AS is_blocked,
    (SELECT max(key) FROM instances WHERE caller = e.key) AS called_instance_key
FROM elements e CROSS JOIN steps s ON s.id = e.step WHERE e.key = ?"""
_VARIABLE: Final = f"""
SELECT v.name, v.value, v.size, v.size > {MAX_VALUE_BYTES} AS is_cut_off, v.changed_at, v.scope AS scope_key,
    v.scope != v.instance AS is_local, s.element_id, s.name AS element_name, e.ended_at IS NULL AS is_open
FROM variables v CROSS JOIN elements e ON e.key = v.scope CROSS JOIN steps s ON s.id = e.step WHERE v.rowid = ?"""
# The items of a multi-instance activity count, but not the element that holds them.
_PATH: Final = """
SELECT s.element_id, s.incoming_flows, sum(e.ended_at IS NULL), sum(e.state = 'completed'),
    sum(e.ended_at IS NULL AND e.waiting_since IS NULL), group_concat(DISTINCT e.flows)
FROM elements e CROSS JOIN steps s ON s.id = e.step
WHERE e.instance = ? AND s.role NOT IN ('process', 'hidden') GROUP BY e.step ORDER BY e.step"""


def _get_instance(request: ViewRequest) -> Json:
    request.read_query(Input)
    instance, stalls = _find_instance(request), request.view.stalls.find(request.now)
    instance["tokens"] = describe_tokens(request, request.key, _MAX_TOKENS)
    own = {token["stall_id"] for token in instance["tokens"]}
    instance["stalls"] = [describe_stall(stall) for stall in stalls if stall.id in own]
    instance["timeline"] = _read_timeline(request, _FIRST_ELEMENTS)
    instance["variables"] = _read_variables(request, _FIRST_VARIABLES) if request.may(Scope.READ_VARIABLES) else None
    return instance | _read_path(request)


def _list_timeline(request: ViewRequest) -> Json:
    _find_instance(request)
    return _read_timeline(request, request.read_query(Page))


def _list_variables(request: ViewRequest) -> Json:
    request.require(Scope.READ_VARIABLES)
    _find_instance(request)
    return _read_variables(request, request.read_query(Page))


def _find_instance(request: ViewRequest) -> Json:
    found = read_rows(request.database, INSTANCE, (request.key,))
    if not found:
        raise not_found(f"The view has no instance {request.key}. Its history may have been deleted.")
    return found[0]


def _read_timeline(request: ViewRequest, page: Page) -> Json:
    listing = Listing("elements", ("key", "key"))
    listing.require("instance = ? AND parent IS NOT NULL", request.key)
    listing.require("(SELECT role FROM steps WHERE id = step) != 'hidden'")
    return listing.read(request.database, page, _ELEMENT)


def _read_variables(request: ViewRequest, page: Page) -> Json:
    listing = Listing("variables", ("scope", "rowid"))
    listing.require("instance = ?", request.key)
    return listing.read(request.database, page, _VARIABLE)


def _read_path(request: ViewRequest) -> Json:
    """Return the counts at each element that the instance has reached, and the sequence flows that it has taken."""
    elements: Json = {}
    taken: set[str] = set()
    for element_id, incoming, active, completed, blocked, masks in request.database.execute(_PATH, (request.key,)):
        before = elements.get(element_id, {"incident_count": 0})
        counts = {"open_count": active, "completed_count": completed}
        elements[element_id] = {**counts, "incident_count": before["incident_count"] + blocked}
        for mask in map(int, masks.split(",")):
            taken.update(flow for bit, flow in enumerate(json.loads(incoming)) if mask >> bit & 1)
    return {"elements": elements, "taken_flows": sorted(taken)}


ROUTES: Final[Routes] = {
    "GET instances/{}": _get_instance,
    "GET instances/{}/timeline": _list_timeline,
    "GET instances/{}/variables": _list_variables,
}
