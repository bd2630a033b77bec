"""Lists a monitor's variants, its cases, and the steps of one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.types import Page, PageQuery
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.events.schemas import FIRST_EVENTS
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.monitors import schemas
from flowplane_engine.view.monitors.graph import describe_progress, read_totals
from flowplane_engine.view.monitors.routes import READS_CASES, MonitorRequest, find_tracker
from flowplane_engine.view.monitors.tables import STEP_ORDER, split_numbers
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.request import not_found

if TYPE_CHECKING:
    from flowplane_engine.view.monitors.names import Names
    from flowplane_engine.view.monitors.tracker import Tracker
    from flowplane_engine.view.stalls.stall import Stall

# A page of long variants ends early, so that it fits into an answer.
_MAX_PAGE_BYTES: Final = 2 * 1024 * 1024
_VARIANT: Final = """
SELECT CAST(id AS TEXT) AS id, activities, count AS case_count, total_ms / count AS mean_ms FROM monitor_variants
WHERE id = ?"""
_CASES: Final = """
SELECT key, CAST(variant AS TEXT) AS variant, step_count, return_count, first_at, last_at, last_activity,
    EXISTS (SELECT 1 FROM stuck_cases s WHERE s.monitor = c.monitor AND s.number = c.number) AS is_stuck, is_truncated,
    EXISTS (SELECT 1 FROM stuck_cases s WHERE s.monitor = c.monitor AND s.number = c.number AND is_in_engine)
        AS is_instance_stuck
FROM monitor_cases c WHERE """
_STEPS: Final = f"""
SELECT activity, system, time, time - lag(time) OVER (ORDER BY {STEP_ORDER}) AS wait_ms,
    CASE WHEN instance IS NULL THEN origin END AS event_number, instance AS instance_key
FROM monitor_steps WHERE case_number = (SELECT number FROM monitor_cases WHERE monitor = ? AND key = ?)
ORDER BY {STEP_ORDER}"""
_STUCK: Final = "number IN (SELECT number FROM stuck_cases WHERE monitor = ? AND {})"

route = Router[MonitorRequest](FIRST_EVENTS, spread=Spread.FIRST_CELL, **READS_CASES)


@route("GET", "monitors/{monitor_id}/variants")
def list_variants(request: MonitorRequest, query: PageQuery) -> schemas.Variants:
    """List a monitor's variants."""
    tracker = find_tracker(request)
    listing = Listing("monitor_variants", ("count", "id"), is_descending=True)
    listing.require("monitor = ?", tracker.number)
    variants = listing.read(tracker.database, query, _VARIANT)
    _name_activities(tracker.read_names(), variants)
    return {
        **variants,
        "case_count": read_totals(tracker, request.now)["case_count"],
        "progress": describe_progress(tracker),
    }


def _name_activities(names: Names, page: Page[Any]) -> None:
    size = 0
    for count, item in enumerate(page["items"], 1):
        item["activities"] = [_name(names, number) for number in split_numbers(item["activities"])]
        size += len(msgspec.json.encode(item))
        if size > _MAX_PAGE_BYTES and count < len(page["items"]):
            page |= {"items": page["items"][:count], "next_cursor": f"{item['case_count']}_{item['id']}"}
            return


@route("GET", "monitors/{monitor_id}/cases", needs=Scope.READ_VARIABLES)
def list_cases(request: MonitorRequest, query: schemas.CaseQuery) -> schemas.Cases:
    """Search a monitor's cases."""
    tracker = find_tracker(request)
    names = tracker.read_names()
    stalls = tracker.find_stalls(request.now)
    cases = _select(tracker, names, stalls, query).read(tracker.database, query, f"{_CASES} number = ?")
    return {
        **cases,
        "items": [_describe_case(names, it) for it in cases["items"]],
        "progress": describe_progress(tracker),
    }


def _select(tracker: Tracker, names: Names, stalls: dict[int, Stall], wanted: schemas.CaseQuery) -> Listing:
    listing = Listing("monitor_cases", ("last_at", "number"), is_descending=True)
    listing.require("monitor = ?", tracker.number)
    listing.filter("key = ?", wanted.key)
    listing.filter("variant = ?", wanted.variant)
    if wanted.activity:
        listing.require("instr(',' || activities || ',', ',' || ? || ',')", names.find_activity(wanted.activity))
    if wanted.last_activity:
        listing.require("last_activity = ?", names.find_activity(wanted.last_activity))
    if wanted.stuck:
        listing.require(_STUCK.format("1"), tracker.number)
    if wanted.stall:
        activity = next((number for number, stall in stalls.items() if stall.id == wanted.stall), None)
        listing.require(_STUCK.format("activity = ? AND NOT is_in_engine"), tracker.number, activity)
    if wanted.has_returns:
        listing.require("return_count > 0")
    return listing


@route("GET", "monitors/{monitor_id}/steps", needs=Scope.READ_VARIABLES)
def list_steps(request: MonitorRequest, query: schemas.StepQuery) -> schemas.CaseSteps:
    """List a case's steps."""
    key = query.key
    tracker = find_tracker(request)
    tracker.find_stalls(request.now)
    names = tracker.read_names()
    values = (tracker.number, key)
    if not (found := read_rows(tracker.database, f"{_CASES} monitor = ? AND key = ?", values)):
        raise not_found("The monitor has no case with this business key.")
    steps = read_rows(tracker.database, _STEPS, values)
    for step in steps:
        activity = names.activities[step["activity"]]
        system = names.systems[step["system"]]
        step.update(activity=activity._asdict(), system=system, time=to_datetime(step["time"]))
    return {
        "case": _describe_case(names, found[0]),
        "items": steps,
        "total": len(steps),
        "progress": describe_progress(tracker),
    }


def _describe_case(names: Names, row: Any) -> schemas.Case:
    case: schemas.Case = row
    return {**case, "last_activity": _name(names, row["last_activity"])}


def _name(names: Names, number: int) -> schemas.NamedActivity:
    return {"id": names.activities[number].id, "name": names.activities[number].name}
