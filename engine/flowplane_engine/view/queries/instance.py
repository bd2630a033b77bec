"""One process instance, with its timeline and its variables."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Annotated, Any, Final, cast

from flowplane_engine.languages.bpmn.agent_settings import CONTEXT_VARIABLE
from flowplane_engine.languages.juel import hide_members, type_of
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.types import Key, Page, PageQuery, about
from flowplane_engine.view.history.calls import INCIDENTS_BELOW, WITH_CALLED
from flowplane_engine.view.history.former_ids import read_former_id
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.history.tables.shared_variables import ALL_VARIABLES, INNER_VARIABLES, VARIABLE_AT_ROW
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES
from flowplane_engine.view.queries import schemas
from flowplane_engine.view.queries.business_keys import show_identity
from flowplane_engine.view.queries.gaps import PartialResult
from flowplane_engine.view.queries.instances import INSTANCE
from flowplane_engine.view.queries.interventions import list_interventions
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.request import ViewRequest, not_found
from flowplane_engine.view.queries.searches.variables import SELECT_WHOLE_VALUE
from flowplane_engine.view.queries.tokens import describe_tokens
from flowplane_engine.view.queries.wait_reasons import ask_wait_reason

if TYPE_CHECKING:
    from collections.abc import Iterable

_FIRST_ELEMENTS: Final = PageQuery(limit=200)
_FIRST_VARIABLES: Final = 50
# An instance is still shown while another cell hangs.
_OTHER_CELLS_SECONDS: Final = 3.0
_MAX_TOKENS: Final = 50
_CALLED: Final = WITH_CALLED.format("SELECT key FROM instances WHERE caller = e.key")
ELEMENT: Final = f"""
SELECT e.key, e.parent AS parent_key, s.element_id, s.name AS element_name, s.kind AS element_kind, s.role, e.state,
    e.started_at, e.ended_at, e.worker, e.attempts, e.failure,
    e.ended_at IS NULL AND (e.waiting_since IS NULL
        OR EXISTS (SELECT 1 FROM incidents WHERE +ended_at IS NULL AND instance IN {_CALLED})) AS is_blocked,
    (SELECT max(key) FROM instances WHERE caller = e.key) AS called_instance_key
FROM elements e CROSS JOIN steps s ON s.id = e.step WHERE e.key = ?"""
_VARIABLE: Final = f"""
SELECT v.name, {select_value("v")} AS value, v.size,
    v.size > {MAX_VALUE_BYTES} AS is_cut_off, v.changed_at, v.scope AS scope_key,
    v.scope != v.instance AS is_local, s.element_id, s.name AS element_name, e.ended_at IS NULL AS is_open,
    (SELECT type FROM variable_types y WHERE (y.instance, y.scope, y.name) = (v.instance, v.scope, v.name)) AS type,
    s.definition IN camunda7_models AS is_camunda7
FROM {VARIABLE_AT_ROW} v CROSS JOIN elements e ON e.key = v.scope CROSS JOIN steps s ON s.id = e.step"""
# The rows of an instance's timeline.
STEPS: Final = "FROM elements CROSS JOIN steps ON id = step WHERE instance = ? AND parent NOT NULL AND role != 'hidden'"
# The items of a multi-instance activity count, but not the element that holds them.
_PATH: Final = """
SELECT s.element_id, s.incoming_flows, sum(e.ended_at IS NULL), sum(e.state = 'completed'),
    sum(e.ended_at IS NULL AND e.waiting_since IS NULL), group_concat(DISTINCT e.flows)
FROM elements e CROSS JOIN steps s ON s.id = e.step
WHERE e.instance = ? AND s.role NOT IN ('process', 'hidden') GROUP BY e.step ORDER BY e.step"""
_CALLED_INCIDENTS: Final = f"""
SELECT s.element_id, count(*) FROM {INCIDENTS_BELOW.format("?")}
    CROSS JOIN elements e ON e.key = call CROSS JOIN steps s ON s.id = e.step GROUP BY 1"""
_CONVERSATION: Final = f"SELECT 1 FROM {INNER_VARIABLES} WHERE instance = ? AND +name = ? LIMIT 1"

route = Router[ViewRequest](spread=Spread.BY_KEY)


class InstanceVariableQuery(PageQuery, kw_only=True):
    """Which of an instance's variables are wanted."""

    search: Annotated[str, about("A part of the name, in upper or lower case.", since="1.8.0")] = ""
    name: Annotated[str, about("The exact name. Values are then whole, also beyond 64 KiB.", since="1.9.0")] = ""
    scope: Annotated[Key, about("The key of their scope.", since="1.9.0")] | None = None


async def _refresh_stalls(request: ViewRequest) -> None:
    """One instance does not wait for a costly search. The alerts repeat that every few seconds."""
    if not request.view.stalls.is_costly:
        await request.view.stalls.refresh(request.view.scans, request.now)


@route("GET", "instances/{instance_key}", refresh=_refresh_stalls)
async def get_instance(request: ViewRequest) -> schemas.InstanceDetail:
    """Read an instance."""
    instance = find_instance(request)
    stalls = request.view.stalls.find(request.now)
    instance["tokens"] = describe_tokens(request, request.key, _MAX_TOKENS)
    show_identity(request, instance)
    own = {token["stall_id"] for token in instance["tokens"]}
    own |= {cause["stall_id"] for token in instance["tokens"] for cause in token["causes"]}
    elements, taken_flows = describe_path(request.database.execute(_PATH, (request.key,)))
    for element_id, count in request.database.execute(_CALLED_INCIDENTS, (request.key,)):
        elements[element_id]["incident_count"] += count
    detail: schemas.InstanceDetail = {
        **instance,
        "stalls": [stall.describe() for stall in stalls if stall.id in own],
        "timeline": _read_timeline(request, _FIRST_ELEMENTS),
        "variables": _read_variables(request, InstanceVariableQuery(limit=_FIRST_VARIABLES))
        if request.may(Scope.READ_VARIABLES)
        else None,
        "elements": elements,
        "taken_flows": taken_flows,
        "step_count": request.database.execute(f"SELECT count(*) {STEPS}", (request.key,)).fetchone()[0],
        "interventions": list_interventions(request.database, request.key),
        "former_id": read_former_id(request.database, request.key),
        "wait_reason": None,
        "has_conversations": request.may(Scope.READ_VARIABLES) and _has_conversation(request),
    }
    if instance["state"] == "active":
        detail["wait_reason"] = await ask_wait_reason(request, request.key)
    if detail["stalls"] and request.view.cells.are_several:
        # A stall also holds instances of other cells.
        everywhere = request.view.all_stalls
        reports = [await everywhere.report(request.now), *await everywhere.ask_others(_OTHER_CELLS_SECONDS)]
        detail["stalls"] = [stall.describe() for stall in everywhere.merge(reports) if stall.id in own]
        if missing := set(request.view.cells.all) - {report.cell for report in reports}:
            return cast("schemas.InstanceDetail", PartialResult(detail, sorted(missing)))
    return detail


@route("GET", "instances/{instance_key}/timeline", may_scan=True)
def list_timeline(request: ViewRequest, query: PageQuery) -> Page[schemas.Element]:
    """List an instance's elements."""
    find_instance(request)
    return _read_timeline(request, query)


@route("GET", "instances/{instance_key}/variables", may_scan=True, needs=Scope.READ_VARIABLES)
def list_variables(request: ViewRequest, query: InstanceVariableQuery) -> Page[schemas.Variable]:
    """List an instance's variables."""
    find_instance(request)
    return _read_variables(request, query)


def find_instance(request: ViewRequest) -> schemas.Instance:
    """Return the instance in the path. Raises `Refused`."""
    found: list[schemas.Instance] = read_rows(request.database, INSTANCE, (request.key,))
    if not found:
        raise not_found(f"The history has no instance {request.key}. It may have been deleted.")
    return found[0]


def _has_conversation(request: ViewRequest) -> bool:
    return request.database.execute(_CONVERSATION, (request.key, CONTEXT_VARIABLE)).fetchone() is not None


def _read_timeline(request: ViewRequest, page: PageQuery) -> Page[schemas.Element]:
    listing = Listing("elements", ("key", "key"))
    listing.require("instance = ? AND parent IS NOT NULL", request.key)
    listing.require("(SELECT role FROM steps WHERE id = step) != 'hidden'")
    return listing.read(request.database, page, ELEMENT)


def _read_variables(request: ViewRequest, query: InstanceVariableQuery) -> Page[schemas.Variable]:
    listing = Listing(ALL_VARIABLES, ("scope", "rowid"))
    listing.require("instance = ?", request.key)
    listing.filter("name = ?", query.name or None)
    listing.filter("scope = ?", query.scope)
    if query.search:
        listing.require("contains_text(name, ?)", query.search)
    found: Page[Any] = listing.read(request.database, query, _VARIABLE)
    if query.name:
        _complete_values(request, [it for it in found["items"] if it["is_cut_off"]])
    for variable in found["items"]:
        stored_type = variable.pop("type")
        if variable.pop("is_camunda7") or stored_type:
            variable["type"] = hide_members(stored_type or type_of(variable["value"].encode()))
    return found


def _complete_values(request: ViewRequest, variables: list[schemas.Variable]) -> None:
    if len(variables) > 1:
        raise Refused("Several large variables have this name. Ask for one, with scope or with limit=1.")
    for variable in variables:
        place = request.key, int(variable["scope_key"]), variable["name"]
        variable["value"], is_cut_off = request.database.execute(SELECT_WHOLE_VALUE, place).fetchone()
        variable["is_cut_off"] = bool(is_cut_off)


def describe_path(rows: Iterable[Any]) -> tuple[dict[str, schemas.InstanceElement], list[str]]:
    """Return the counts at each element that the instance has reached, and the sequence flows that it has taken."""
    elements: dict[str, schemas.InstanceElement] = {}
    taken: set[str] = set()
    for element_id, incoming, active, completed, blocked, masks in rows:
        if element_id in elements:
            before = elements[element_id]["incident_count"]
        else:
            before = 0
        elements[element_id] = {"open_count": active, "completed_count": completed, "incident_count": before + blocked}
        for mask in map(int, masks.split(",")):
            taken.update(flow for bit, flow in enumerate(json.loads(incoming)) if mask >> bit & 1)
    return elements, sorted(taken)
