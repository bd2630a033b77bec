"""Starts and controls the official clients' batch operations, which are repairs. The node has checked each body."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import Annotated, Any, Final

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import (
    CHANGE,
    FIRST_SEARCHES,
    FIRST_SUSPENSIONS,
    SEARCH,
    Forwarding,
    Router,
    Spread,
)
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.types import Key
from flowplane_engine.view.actions.repairs.actions import (
    Cancel,
    Delete,
    DeleteEvaluation,
    Migrate,
    Modify,
    Move,
    Resume,
    Retry,
    StoredAction,
    Suspend,
)
from flowplane_engine.view.actions.repairs.batch_filters import select_keys
from flowplane_engine.view.actions.repairs.batch_searches import BATCH_ITEMS, BATCHES
from flowplane_engine.view.actions.repairs.routes import RepairRequest, add_repair, check_timing, confirm_state
from flowplane_engine.view.actions.repairs.schemas import MAX_INSTANCES
from flowplane_engine.view.actions.repairs.selection import make_share
from flowplane_engine.view.actions.repairs.shares import RepairShare
from flowplane_engine.view.history.calls import INCIDENT_MARKS, WITH_CALLED
from flowplane_engine.view.history.suspensions import is_suspended
from flowplane_engine.view.queries.cell_functions import CellRoute
from flowplane_engine.view.queries.searches.decisions import DECISION_INSTANCES
from flowplane_engine.view.queries.searches.instances import INSTANCES
from flowplane_engine.view.queries.searches.pages import IN_ALL_CELLS, get, search
from flowplane_engine.view.queries.searches.resource import Searchable

_RUNS: Final = "i.state = 'active'"
_HAS_INCIDENT: Final = "i.key IN (SELECT instance FROM incidents WHERE ended_at IS NULL)"
_SHOWS_INCIDENT: Final = f"i.key IN (SELECT instance FROM {INCIDENT_MARKS})"
_ENDED_OF_PROCESS: Final = f"SELECT key FROM instances i WHERE definition = ? AND NOT {_RUNS}"
_EVALUATIONS_OF_FILE: Final = "SELECT DISTINCT evaluation FROM decision_instances WHERE file = ?"
_DEPLOYED: Final = """
SELECT 1 FROM definitions LEFT JOIN definition_details USING (key) WHERE key = :key AND deleted_at IS NULL
UNION ALL SELECT 1 FROM decision_files WHERE key = :key"""
# What each kind of batch operation searches, and which of those it applies to.
_TARGETS: Final[dict[type, tuple[Searchable, str]]] = {
    Cancel: (INSTANCES, f"{_RUNS} AND i.caller IS NULL"),
    Retry: (INSTANCES, _SHOWS_INCIDENT),
    Suspend: (INSTANCES, f"{_RUNS} AND NOT {is_suspended('i.key')}"),
    Resume: (INSTANCES, f"{_RUNS} AND {is_suspended('i.key')}"),
    Migrate: (INSTANCES, _RUNS),
    Modify: (INSTANCES, _RUNS),
    Delete: (INSTANCES, f"NOT {_RUNS}"),
    DeleteEvaluation: (DECISION_INSTANCES, "1"),
}
_Id = Annotated[str, msgspec.Meta(min_length=1, max_length=1000)]
# A filter can test variables, so each route with a filter also needs the scope for searches.
_BY_FILTER: Final = Forwarding(required=("filter",), is_change=True)

route = Router[RepairRequest](FIRST_SEARCHES, dialect=Dialect.REST, spread=Spread.FIRST_CELL)


class _Selection(msgspec.Struct):
    filter: dict[str, Any]


class _ElementPair(msgspec.Struct, rename="camel", forbid_unknown_fields=True):
    source_element_id: _Id
    target_element_id: _Id


class _Plan(msgspec.Struct, rename="camel", forbid_unknown_fields=True):
    target_process_definition_key: Key
    mapping_instructions: list[_ElementPair] | None = None


class _Migration(msgspec.Struct, rename="camel"):
    migration_plan: _Plan


class _Modification(msgspec.Struct, rename="camel"):
    move_instructions: Annotated[list[_ElementPair], msgspec.Meta(min_length=1, max_length=100)]


async def _start(action: StoredAction, request: RepairRequest) -> object:
    request.read_body(_Selection)
    check_timing(request, action)
    return await _add(request, action, await _select_share.run_in_all(request, action))


@CellRoute(route, "/batch-matches", reads_body=True)
def _select_share(request: RepairRequest, action: StoredAction) -> RepairShare:
    resource, scope = _TARGETS[type(action)]
    conditions = request.read_body(_Selection).filter
    if isinstance(action, Resume) and conditions.get("state") in ("ACTIVE", {"$eq": "ACTIVE"}):
        # Applications resume with the filter with which they have suspended.
        conditions["state"] = "SUSPENDED"
    keys = select_keys(request.database, resource, conditions, scope)
    return make_share(request, action, keys)


async def _add(request: RepairRequest, action: StoredAction, shares: dict[int, RepairShare]) -> object:
    batch = get(BATCHES, replace(request, name=str(await add_repair(request, action, shares))))
    return {name: batch[name] for name in ("batchOperationKey", "batchOperationType")}


@route(
    "POST",
    "/process-instances/migration",
    scopes=(Scope.WRITE,),
    needs=Scope.READ_INSTANCES,
    audit_name="start_repair",
    forwarding=Forwarding(required=("filter", "migrationPlan"), is_change=True),
)
async def _migrate(request: RepairRequest) -> object:
    plan = request.read_body(_Migration).migration_plan
    key = plan.target_process_definition_key
    if not request.database.execute("SELECT 1 FROM definitions WHERE key = ?", (key,)).fetchone():
        raise Refused(f"No process with the key {key} is deployed. Nothing was changed.")
    return await _start(Migrate(definition_key=key, elements=_read_pairs(plan.mapping_instructions or [])), request)


@route(
    "POST",
    "/process-instances/modification",
    scopes=(Scope.WRITE,),
    needs=Scope.READ_INSTANCES,
    audit_name="start_repair",
    forwarding=Forwarding(required=("filter", "moveInstructions"), is_change=True),
)
async def _modify(request: RepairRequest) -> object:
    pairs = _read_pairs(request.read_body(_Modification).move_instructions)
    return await _start(Modify(moves=[Move(source=source, target=target) for source, target in pairs.items()]), request)


def _read_pairs(pairs: list[_ElementPair]) -> dict[str, str]:
    if len(targets := {it.source_element_id: it.target_element_id for it in pairs}) < len(pairs):
        raise Refused("Two instructions have the same sourceElementId. Nothing was changed.")
    return targets


@route("POST", "/process-instances/{key}/incident-resolution", scopes=(Scope.WRITE_INSTANCES,), forwarding=CHANGE)
async def _resolve_incidents_of(request: RepairRequest) -> object:
    cell = request.view.cells.find_cell(int(request.name))
    return await _add(request, Retry(), await _select_incidents.run_in_each(request, {cell: None}))


@CellRoute(route, "/instance-incidents")
def _select_incidents(request: RepairRequest, _: None) -> RepairShare:
    """These are the incidents that a search in the instance shows, so also those of the instances that it calls."""
    get(INSTANCES, request)
    query = f"SELECT i.key FROM {WITH_CALLED.format('SELECT ?')} i WHERE {_HAS_INCIDENT}"
    return make_share(request, Retry(), [key for (key,) in request.database.execute(query, (request.key,))])


@route("POST", "/resources/{key}/deletion", is_internal=True)
async def _delete_history(request: RepairRequest) -> object:
    """Start to delete what a deleted resource has left, if anything. For a deployed one, only check the amount."""
    database = request.database
    action = Delete()
    if not database.execute("SELECT 1 FROM definitions WHERE key = ?", (request.key,)).fetchone():
        action = DeleteEvaluation()
    shares = await _select_history.run_in_all(request, action)
    count = sum(len(share.instances) for share in shares.values())
    if count > MAX_INSTANCES:
        raise Refused(f"Its history has more than {MAX_INSTANCES:,} instances. First delete some by batch operations.")
    if count and not database.execute(_DEPLOYED, {"key": request.key}).fetchone():
        return await _add(request, action, shares)
    return None


@CellRoute(route, "/resource-history")
def _select_history(request: RepairRequest, action: Delete | DeleteEvaluation) -> RepairShare:
    query = _EVALUATIONS_OF_FILE if isinstance(action, DeleteEvaluation) else _ENDED_OF_PROCESS
    rows = request.database.execute(f"{query} LIMIT {MAX_INSTANCES + 1}", (request.key,))
    return RepairShare(action, sorted(key for (key,) in rows))


def _find_unfinished(request: RepairRequest) -> int:
    if (batch := get(BATCHES, request))["state"] not in ("ACTIVE", "SUSPENDED"):
        raise Refused(f"The batch operation is already {batch['state']}.", HTTPStatus.CONFLICT, "INVALID_STATE")
    return int(batch["batchOperationKey"])


@route(
    "POST", "/batch-operations/{name}/cancellation", scopes=(Scope.WRITE,), audit_name="stop_repair", forwarding=CHANGE
)
async def _cancel(request: RepairRequest) -> None:
    batch = _find_unfinished(request)
    request.view.repairs.stop(batch)
    await confirm_state(request, batch)


@route("POST", "/batch-operations/{name}/suspension", scopes=(Scope.WRITE,), forwarding=CHANGE)
async def _suspend(request: RepairRequest) -> None:
    batch = _find_unfinished(request)
    request.view.repairs.suspend(batch)
    await confirm_state(request, batch)


@route("POST", "/batch-operations/{name}/resumption", scopes=(Scope.WRITE,), forwarding=CHANGE)
async def _resume(request: RepairRequest) -> None:
    batch = _find_unfinished(request)
    request.view.repairs.suspend(batch, is_suspended=False)
    await confirm_state(request, batch)


route.add(
    "POST",
    "/process-instances/cancellation",
    partial(_start, Cancel()),
    scopes=(Scope.WRITE,),
    needs=Scope.READ_INSTANCES,
    audit_name="start_repair",
    forwarding=_BY_FILTER,
)
route.add(
    "POST",
    "/process-instances/incident-resolution",
    partial(_start, Retry()),
    scopes=(Scope.WRITE,),
    needs=Scope.READ_INSTANCES,
    audit_name="start_repair",
    forwarding=_BY_FILTER,
)
for _path, _action in (("/process-instances/suspension", Suspend()), ("/process-instances/resumption", Resume())):
    route.add(
        "POST",
        _path,
        partial(_start, _action),
        since=FIRST_SUSPENSIONS,
        scopes=(Scope.WRITE,),
        needs=Scope.READ_INSTANCES,
        audit_name="start_repair",
        forwarding=_BY_FILTER,
    )
route.add(
    "POST",
    "/process-instances/deletion",
    partial(_start, Delete()),
    scopes=(Scope.ERASE,),
    needs=Scope.READ_INSTANCES,
    audit_name="start_erasure",
    forwarding=_BY_FILTER,
)
route.add(
    "POST",
    "/decision-instances/deletion",
    partial(_start, DeleteEvaluation()),
    scopes=(Scope.ERASE,),
    needs=Scope.READ_INSTANCES,
    audit_name="start_erasure",
    forwarding=_BY_FILTER,
)
route.add(
    "POST",
    "/batch-operations/search",
    partial(search, BATCHES),
    may_scan=True,
    scopes=(Scope.READ_INSTANCES, Scope.WRITE),
    forwarding=SEARCH,
)
route.add("GET", "/batch-operations/{name}", partial(get, BATCHES), scopes=(Scope.READ_INSTANCES, Scope.WRITE))
route.add(
    "POST",
    "/batch-operation-items/search",
    partial(search, BATCH_ITEMS),
    may_scan=True,
    scopes=(Scope.READ_INSTANCES, Scope.WRITE),
    forwarding=SEARCH,
    **IN_ALL_CELLS,
)
