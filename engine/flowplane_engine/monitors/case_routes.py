"""Lists a monitor's variants, its cases, and the steps of one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.contract.requests import Input, Key, Scope
from flowplane_engine.monitors.graph import read_totals
from flowplane_engine.monitors.routes import describe_progress, find_tracker
from flowplane_engine.monitors.tables import STEP_ORDER, split_numbers
from flowplane_engine.projection.rows import read_rows
from flowplane_engine.queries.listing import Listing, Page
from flowplane_engine.queries.request import not_found
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.monitors.names import Names
    from flowplane_engine.monitors.tracker import Tracker
    from flowplane_engine.queries.request import Routes, ViewRequest
    from flowplane_engine.stalls.stall import Stall

# A page of long variants ends early, so that it fits into an answer.
_MAX_PAGE_BYTES: Final = 2 * 1024 * 1024
_VARIANT: Final = """
SELECT CAST(id AS TEXT) AS id, activities, count AS case_count, total_ms / count AS mean_ms FROM monitor_variants
WHERE id = ?"""
_CASES: Final = """
SELECT key, CAST(variant AS TEXT) AS variant, step_count, return_count, first_at, last_at, last_activity,
    EXISTS (SELECT 1 FROM stuck_cases s WHERE s.monitor = c.monitor AND s.number = c.number) AS is_stuck, is_truncated
FROM monitor_cases c WHERE """
_STEPS: Final = f"""
SELECT activity, system, time, time - lag(time) OVER (ORDER BY {STEP_ORDER}) AS wait_ms,
    CASE WHEN instance IS NULL THEN origin END AS event_number, instance AS instance_key
FROM monitor_steps WHERE case_number = (SELECT number FROM monitor_cases WHERE monitor = ? AND key = ?)
ORDER BY {STEP_ORDER}"""
_STUCK: Final = "number IN (SELECT number FROM stuck_cases WHERE monitor = ? AND {})"


class _CaseFilter(Page, kw_only=True):
    key: str = ""
    activity: str = ""
    last_activity: str = ""
    variant: Key | None = None
    stuck: bool = False
    stall: str = ""
    has_returns: bool = False


class _OneCase(Input, kw_only=True):
    key: str


def _list_variants(request: ViewRequest) -> Json:
    page, tracker = request.read_query(Page), find_tracker(request)
    listing = Listing("monitor_variants", ("count", "id"), is_descending=True)
    listing.require("monitor = ?", tracker.number)
    variants = listing.read(tracker.database, page, _VARIANT)
    _name_activities(tracker.read_names(), variants)
    return {**variants, "case_count": read_totals(tracker, request.now)["case_count"], **describe_progress(tracker)}


def _name_activities(names: Names, page: Json) -> None:
    size = 0
    for count, item in enumerate(page["items"], 1):
        item["activities"] = [_name(names, number) for number in split_numbers(item["activities"])]
        size += len(msgspec.json.encode(item))
        if size > _MAX_PAGE_BYTES and count < len(page["items"]):
            page |= {"items": page["items"][:count], "next_cursor": f"{item['case_count']}_{item['id']}"}
            return


def _list_cases(request: ViewRequest) -> Json:
    request.require(Scope.READ_VARIABLES)
    wanted, tracker = request.read_query(_CaseFilter), find_tracker(request)
    names, stalls = tracker.read_names(), tracker.find_stalls(request.now)
    cases = _select(tracker, names, stalls, wanted).read(tracker.database, wanted, f"{_CASES} number = ?")
    return {**cases, "items": [_describe_case(names, it) for it in cases["items"]], **describe_progress(tracker)}


def _select(tracker: Tracker, names: Names, stalls: dict[int, Stall], wanted: _CaseFilter) -> Listing:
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
        listing.require(_STUCK.format("activity = ?"), tracker.number, activity)
    if wanted.has_returns:
        listing.require("return_count > 0")
    return listing


def _list_steps(request: ViewRequest) -> Json:
    request.require(Scope.READ_VARIABLES)
    key, tracker = request.read_query(_OneCase).key, find_tracker(request)
    tracker.find_stalls(request.now)
    names, values = tracker.read_names(), (tracker.number, key)
    if not (found := read_rows(tracker.database, f"{_CASES} monitor = ? AND key = ?", values)):
        raise not_found("The monitor has no case with this business key.")
    steps = read_rows(tracker.database, _STEPS, values)
    for step in steps:
        activity, system = names.activities[step["activity"]], names.systems[step["system"]]
        step.update(activity=activity._asdict(), system=system, time=to_datetime(step["time"]))
    return {"case": _describe_case(names, found[0]), "items": steps, "total": len(steps), **describe_progress(tracker)}


def _describe_case(names: Names, row: Json) -> Json:
    return {**row, "last_activity": _name(names, row["last_activity"])}


def _name(names: Names, number: int) -> Json:
    return {"id": names.activities[number].id, "name": names.activities[number].name}


ROUTES: Final[Routes] = {
    "GET monitors/{}/variants": _list_variants,
    "GET monitors/{}/cases": _list_cases,
    "GET monitors/{}/steps": _list_steps,
}
