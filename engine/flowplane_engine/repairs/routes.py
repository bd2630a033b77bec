"""Starts repairs, reports their progress, and stops them."""

from __future__ import annotations

import codecs
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, Final, Literal

import msgspec

from flowplane_engine.contract.requests import Input, Key, Refused
from flowplane_engine.projection.follower import ViewState
from flowplane_engine.projection.rows import read_rows
from flowplane_engine.queries.instances import InstanceFilter, select_incidents, select_instances
from flowplane_engine.queries.listing import Listing, Page
from flowplane_engine.queries.request import not_found
from flowplane_engine.repairs.actions import AnyAction, Cancel, Retry
from flowplane_engine.repairs.dry_runs import describe_preview

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.queries.request import Routes, ViewRequest

MAX_INSTANCES: Final = 100_000
_LASTING_FILTERS: Final = ("process", "definition", "key", "root", "started_after", "started_before")
_COUNTS: Final = ", ".join(
    f"(SELECT count(*) FROM repair_items WHERE state IN ({states}) AND repair = r.id) AS {name}_count"
    for name, states in (
        ("pending", "'pending', 'sent'"),
        ("succeeded", "'succeeded'"),
        ("failed", "'failed'"),
        ("skipped", "'skipped'"),
    )
)
_REPAIR: Final = f"""
SELECT *, CASE WHEN pending_count THEN 'running' WHEN stopped_at THEN 'stopped' ELSE 'done' END AS state
FROM (SELECT id, type, requested_by, created_at, stopped_at, {_COUNTS} FROM repairs r WHERE id = ?)"""
_ITEM: Final = """
SELECT instance AS instance_key, replace(state, 'sent', 'pending') AS state, message
FROM repair_items WHERE rowid = ?"""


class _RepairFilter(InstanceFilter, kw_only=True):
    limit: int = 0


class _NewRepair(Input, kw_only=True):
    action: AnyAction
    instances: Annotated[list[Key], msgspec.Meta(min_length=1, max_length=MAX_INSTANCES)] | None = None
    filter: _RepairFilter | None = None
    max_instances: Key = MAX_INSTANCES
    preview_id: str | None = None
    dry_run: bool = False
    requested_by: Annotated[str, msgspec.Meta(max_length=300)] = ""


class _ItemFilter(Page, kw_only=True):
    state: Literal["", "pending", "succeeded", "failed", "skipped"] = ""


def _start(request: ViewRequest) -> Json:
    body = request.read_body(_NewRepair)
    if (body.instances is None) == (body.filter is None):
        raise Refused("Give either the keys of the instances, or a filter.")
    _check_lag(request.view.follower.state, body)
    instances = list(dict.fromkeys(body.instances or ())) if body.filter is None else _select(request, body.filter)
    if body.preview_id is not None:
        if (confirmed := request.view.previews.find(body.preview_id)) is None:
            detail = "The view no longer has this preview. Nothing was changed. Check the instances, and confirm again."
            raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
        instances = [key for key in instances if key in confirmed]
    if body.dry_run:
        return describe_preview(request, instances, body.filter.variable if body.filter else [])
    if not instances:
        raise Refused("No running instance matches the filter.", HTTPStatus.CONFLICT, "INVALID_STATE")
    if len(instances) > body.max_instances:
        detail = f"{len(instances):,} instances match now, which is more than the confirmed {body.max_instances:,}."
        raise Refused(f"{detail} Nothing was changed.", HTTPStatus.CONFLICT, "INVALID_STATE")
    return _describe(request, request.view.repairs.add(_narrow(request, body, instances), instances, body.requested_by))


def _check_lag(state: ViewState, body: _NewRepair) -> None:
    """A view that lags may be the victim of what is to be cancelled. It can select by what does not change."""
    if state is ViewState.CURRENT:
        return
    advice = "Try again soon."
    if isinstance(body.action, Cancel):
        if (wanted := body.filter) is None:
            return
        lasting = _RepairFilter(**{name: getattr(wanted, name) for name in _LASTING_FILTERS})
        if state is ViewState.BEHIND and wanted in (lasting, msgspec.structs.replace(lasting, state="active")):
            return
        advice = "You can cancel instances by their keys, or all of a process, and pause that process."
    detail = f"The view does not show the present, so it cannot repair. Nothing was changed. {advice}"
    raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "NOT_CURRENT")


def _narrow(request: ViewRequest, body: _NewRepair, instances: list[int]) -> AnyAction:
    """Keep a retry to the incidents that its filter means, because their instances may have others too."""
    action = body.action
    if not (isinstance(action, Retry) and body.filter and (selected := select_incidents(request, body.filter))):
        return action
    rows = request.database.execute(f"SELECT key, instance FROM incidents WHERE {selected[0]}", selected[1])
    repaired = set(instances)
    keys = frozenset(key for key, instance in rows if instance in repaired and action.includes(key))
    return msgspec.structs.replace(action, incidents=keys)


def _select(request: ViewRequest, wanted: _RepairFilter) -> list[int]:
    # Ignoring these would repair more instances than the caller means.
    if wanted.limit or wanted.cursor or wanted.order:
        raise Refused("A repair's filter takes no limit, cursor or order. Give the keys of the instances instead.")
    given = msgspec.json.decode(request.body.removeprefix(codecs.BOM_UTF8))["filter"]
    if not given or any(value in (None, []) or not str(value).strip() for value in given.values()):
        detail = 'The filter or one of its members is empty. For every running instance, give {"state": "active"}.'
        raise Refused(detail)
    listing = select_instances(request, wanted)
    listing.variants = [variant for variant in listing.variants if variant == "state = 'active'"]
    found = listing.find(request.database, Page(order="asc"), MAX_INSTANCES + 1)
    if len(found) > MAX_INSTANCES:
        raise Refused(f"More than {MAX_INSTANCES:,} instances match. Narrow the filter, such as by time.")
    return [key for _, key in found]


def _describe(request: ViewRequest, repair: int) -> Json:
    found = read_rows(request.database, _REPAIR, (repair,))
    if not found:
        raise not_found(f"The view has no repair {repair}.")
    return found[0]


def _list(request: ViewRequest) -> Json:
    return Listing("repairs", ("id", "id"), is_descending=True).read(
        request.database, request.read_query(Page), _REPAIR
    )


def _get(request: ViewRequest) -> Json:
    request.read_query(Input)
    return _describe(request, request.key)


def _list_items(request: ViewRequest) -> Json:
    _describe(request, request.key)
    wanted, listing = request.read_query(_ItemFilter), Listing("repair_items", ("instance", "rowid"))
    listing.require("repair = ?", request.key)
    listing.filter("replace(state, 'sent', 'pending') = ?", wanted.state)
    return listing.read(request.database, wanted, _ITEM)


def _stop(request: ViewRequest) -> Json:
    request.read_body(Input)
    request.view.repairs.stop(request.key)
    return _describe(request, request.key)


ROUTES: Final[Routes] = {
    "POST repairs": _start,
    "GET repairs": _list,
    "GET repairs/{}": _get,
    "GET repairs/{}/instances": _list_items,
    "POST repairs/{}/stop": _stop,
}
