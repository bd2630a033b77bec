"""Starts repairs, reports their progress, and stops them."""

from __future__ import annotations

import codecs
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

import msgspec

from flowplane_engine.languages.feel import Expression
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.types import Page, PageQuery
from flowplane_engine.support.nesting import TOO_DEEP, is_too_deep
from flowplane_engine.view.actions.repairs import schemas
from flowplane_engine.view.actions.repairs.actions import (
    AnyAction,
    Cancel,
    Migrate,
    Retry,
    SetVariables,
    StoredAction,
    VariableAction,
)
from flowplane_engine.view.actions.repairs.called_incidents import follow_calls
from flowplane_engine.view.actions.repairs.dry_runs import describe_preview
from flowplane_engine.view.actions.repairs.migration_previews import preview_migration
from flowplane_engine.view.actions.repairs.retry_previews import list_missing_workers
from flowplane_engine.view.actions.repairs.runner import UNFINISHED
from flowplane_engine.view.actions.repairs.schemas import MAX_INSTANCES
from flowplane_engine.view.actions.repairs.variable_previews import preview_changes, refuse_stale_change
from flowplane_engine.view.history.follower import ViewState
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries.business_keys import show_business_keys
from flowplane_engine.view.queries.instances import select_incidents, select_instances
from flowplane_engine.view.queries.interventions import record_repair
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found

if TYPE_CHECKING:
    from flowplane_engine.view.actions.repairs.previews import Previews
    from flowplane_engine.view.actions.repairs.runner import RepairRunner

_LASTING_FILTERS: Final = ("process", "definition", "key", "root", "started_after", "started_before", "include_callers")
_COUNTS: Final = ", ".join(
    f"(SELECT count(*) FROM repair_items WHERE state IN ({states}) AND repair = r.id) AS {name}_count"
    for name, states in (
        ("pending", UNFINISHED),
        ("succeeded", "'succeeded'"),
        ("failed", "'failed'"),
        ("skipped", "'skipped'"),
    )
)
_REPAIR: Final = f"""
SELECT *, CASE WHEN EXISTS (SELECT 1 FROM repair_items WHERE state = 'suspended' AND repair = id) THEN 'suspended'
    WHEN pending_count THEN 'running' WHEN stopped_at THEN 'stopped' ELSE 'done' END AS state
FROM (SELECT id, type, requested_by, created_at, stopped_at, {_COUNTS} FROM repairs r WHERE id = ?)"""
_OUTCOME: Final = f"CASE WHEN state IN ({UNFINISHED}) THEN 'pending' ELSE state END"
_ITEM: Final = f"""
SELECT instance AS instance_key, {_OUTCOME} AS state, message
FROM repair_items WHERE rowid = ?"""


class _View(ReadSide, Protocol):
    repairs: RepairRunner
    previews: Previews


RepairRequest: TypeAlias = FeatureRequest[_View]
route = Router[RepairRequest](spread=Spread.REFUSED)


@route("POST", "repairs", proxy_status=HTTPStatus.ACCEPTED, has_dry_run=True)
async def start_repair(request: RepairRequest, body: schemas.NewRepair) -> schemas.Repair | schemas.DryRun:
    """Repair one or many instances.

    Poll the repair at `Location` until its `state` is not `running`.
    """
    if (body.instances is None) == (body.filter is None):
        raise Refused("Give either the keys of the instances, or a filter.")
    _check_variables(request, body.action)
    _check_lag(request.view.follower.state, body)
    if body.filter is None:
        instances = list(dict.fromkeys(body.instances or ()))
    else:
        instances = _select(request, body.filter)
    if body.preview_id is not None:
        if (confirmed := request.view.previews.find(body.preview_id)) is None:
            detail = (
                "The history no longer has this preview. Nothing was changed. Check the instances, and confirm again."
            )
            raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
        instances = [key for key in instances if key in confirmed]
    if body.dry_run:
        return await _preview(request, body, instances)
    if not instances:
        raise Refused(_explain_no_match(request, body.filter), HTTPStatus.CONFLICT, "INVALID_STATE")
    if len(instances) > body.max_instances:
        detail = f"{len(instances):,} instances match now, which is more than the confirmed {body.max_instances:,}."
        raise Refused(f"{detail} Nothing was changed.", HTTPStatus.CONFLICT, "INVALID_STATE")
    action = _narrow(request, body)
    if isinstance(action, VariableAction) and len(instances) == 1:
        await refuse_stale_change(request, action, instances[0])
    return _describe(request, add_repair(request, action, instances, body.requested_by))


async def _preview(request: RepairRequest, body: schemas.NewRepair, instances: list[int]) -> schemas.DryRun:
    preview = describe_preview(request, request.view.previews, instances, body.filter.variable if body.filter else [])
    action = _narrow(request, body)
    may_read = request.may(Scope.READ) and request.may(Scope.READ_VARIABLES)
    if may_read and isinstance(action, VariableAction) and action.sets_variables:
        preview["changes"] = await preview_changes(request, action, instances)
    if isinstance(action, Retry) and request.may(Scope.READ):
        preview["missing_workers"] = list_missing_workers(request, action, instances)
    if isinstance(action, Migrate) and request.may(Scope.READ):
        preview["migration"] = await preview_migration(request, action, instances)
    return preview


def add_repair(request: RepairRequest, action: StoredAction, instances: list[int], requested_by: str = "") -> int:
    """Store a repair, and return its id. Raises `Refused`."""
    if isinstance(action, Retry):
        action, instances = follow_calls(request.database, action, instances)
    if not request.view.repairs.free_capacity(len(instances)):
        detail = "Too many batch operations are running. Nothing was changed. Wait for them, or stop some."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    record_repair(request, repair := request.view.repairs.add(action, instances, requested_by))
    return repair


def _check_variables(request: RepairRequest, action: AnyAction) -> None:
    """Refuse at once, also in a dry run, what the engine would refuse for each instance."""
    if not isinstance(action, VariableAction):
        return
    if not action.sets_variables and (isinstance(action, SetVariables) or action.expected_versions):
        raise Refused("Give at least one variable in action.variables or action.expressions.")
    if action.expressions or action.expected_versions:
        # Their outcomes tell something about the values.
        request.require(Scope.READ_VARIABLES)
    for name, formula in action.formulas.items():
        if name in action.variables:
            raise Refused(f"The variable {name[:100]!r} has both a value and an expression. Give one of them.")
        if problem := Expression(formula, is_cached=False).error:
            raise Refused(f"The expression for {name[:100]!r} is not valid FEEL: {problem}.")
    try:
        values = {name: msgspec.json.decode(value) for name, value in action.variables.items()}
    except RecursionError:
        raise Refused(TOO_DEEP) from None
    except (msgspec.DecodeError, UnicodeError) as error:
        raise Refused(f"The variables hold a value that cannot be stored: {error}.") from None
    if is_too_deep(values):
        raise Refused(TOO_DEEP)


def _check_lag(state: ViewState, body: schemas.NewRepair) -> None:
    """A view that lags may be the victim of what is to be cancelled. It can select by what does not change."""
    if state is ViewState.CURRENT:
        return
    advice = "Try again soon."
    if isinstance(body.action, Cancel):
        if (wanted := body.filter) is None:
            return
        lasting = schemas.InstanceFilter(**{name: getattr(wanted, name) for name in _LASTING_FILTERS})
        if state is ViewState.BEHIND and wanted in (lasting, msgspec.structs.replace(lasting, state="active")):
            return
        advice = "You can cancel instances by their keys, or all of a process, and pause that process."
    detail = f"The history is not up to date, so no batch operation can start. Nothing was changed. {advice}"
    raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "NOT_CURRENT")


def _narrow(request: RepairRequest, body: schemas.NewRepair) -> AnyAction:
    """Keep a retry to the incidents that its filter means, because their instances may have others too."""
    action = body.action
    if not (isinstance(action, Retry) and body.filter and (selected := select_incidents(request, body.filter))):
        return action
    rows = request.database.execute(f"SELECT key FROM incidents WHERE {selected[0]}", selected[1])
    keys = frozenset(key for (key,) in rows if action.includes(key))
    return msgspec.structs.replace(action, incidents=keys)


def _select(request: RepairRequest, wanted: schemas.InstanceFilter) -> list[int]:
    # Ignoring these would repair more instances than the caller means.
    if wanted.limit or wanted.cursor or wanted.order:
        raise Refused(
            "A batch operation's filter takes no limit, cursor or order. Give the keys of the instances instead."
        )
    given = msgspec.json.decode(request.body.removeprefix(codecs.BOM_UTF8))["filter"]
    # This member narrows nothing, so alone it would select every instance.
    given.pop("include_callers", None)
    if not given or any(value in (None, []) or not str(value).strip() for value in given.values()):
        detail = 'The filter or one of its members is empty. For every running instance, give {"state": "active"}.'
        raise Refused(detail)
    listing = select_instances(request, wanted, {wanted.state}, include_callers=wanted.include_callers)
    listing.variants = [variant for variant in listing.variants if variant == "state = 'active'"]
    found = listing.find(request.database, PageQuery(order="asc"), MAX_INSTANCES + 1)
    if len(found) > MAX_INSTANCES:
        raise Refused(f"More than {MAX_INSTANCES:,} instances match. Narrow the filter, such as by time.")
    return [key for _, key in found]


def _explain_no_match(request: RepairRequest, wanted: schemas.InstanceFilter | None) -> str:
    detail = "No running instance matches the filter."
    if wanted and not wanted.include_callers and (wanted.message or wanted.state in ("incident", "stuck")):
        listing = select_instances(request, wanted, {wanted.state})
        if listing.find(request.database, PageQuery(), 1):
            return f"{detail} To match instances by the problems of those that they call, set filter.include_callers."
    return detail


def _describe(request: RepairRequest, repair: int) -> schemas.Repair:
    found: list[schemas.Repair] = read_rows(request.database, _REPAIR, (repair,))
    if not found:
        raise not_found(f"The history has no batch operation {repair}.")
    return found[0]


@route("GET", "repairs")
def list_repairs(request: RepairRequest, query: schemas.RepairQuery) -> Page[schemas.Repair]:
    """List repairs, the newest first."""
    listing = Listing("repairs", ("id", "id"), is_descending=True)
    listing.filter_time("created_at", query.created_after, query.created_before)
    return listing.read(request.database, query, _REPAIR)


@route("GET", "repairs/{repair_id}")
def get_repair(request: RepairRequest) -> schemas.Repair:
    """Read a repair's progress."""
    return _describe(request, request.key)


@route("GET", "repairs/{repair_id}/instances")
def list_outcomes(request: RepairRequest, query: schemas.OutcomeQuery) -> Page[schemas.Outcome]:
    """List a repair's instances."""
    _describe(request, request.key)
    listing = Listing("repair_items", ("instance", "rowid"))
    listing.require("repair = ?", request.key)
    listing.filter_any(_OUTCOME, query.state)
    page: Page[schemas.Outcome] = listing.read(request.database, query, _ITEM)
    show_business_keys(request, page["items"])
    return page


@route("POST", "repairs/{repair_id}/stop")
def stop_repair(request: RepairRequest) -> schemas.Repair:
    """Stop a repair.

    The repair skips the instances that it has not begun with.
    """
    request.view.repairs.stop(request.key)
    return _describe(request, request.key)
