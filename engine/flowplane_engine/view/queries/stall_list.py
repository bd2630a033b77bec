"""The list of what is stuck, and what the cells tell each other to find it."""

from __future__ import annotations

from typing import Any

import msgspec

from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.protocol.types import Json
from flowplane_engine.view.queries import parameters, schemas
from flowplane_engine.view.queries.request import ViewRequest, make_cell_router
from flowplane_engine.view.stalls.all_cells import ALIVE_PATH, REPORT_PATH, StallReport
from flowplane_engine.view.stalls.shared_rows import ROWS_PATH, RowRequest
from flowplane_engine.view.stalls.stall import Stall
from flowplane_shared.folding import fold

route = Router[ViewRequest]()
cell_route = make_cell_router()


class StallPart(msgspec.Struct):
    """One cell's stalls, and the number of its stuck instances."""

    report: StallReport
    stuck_count: int


async def read_stall_part(request: ViewRequest, **_query: object) -> Json:
    """Return the members of a `StallPart`. Filters apply only after the merge, which changes texts and callers."""
    report = await request.view.all_stalls.report(request.now)
    return {"report": report, "stuck_count": await request.scan(_count_stuck)}


async def refresh_stalls(request: ViewRequest) -> None:
    """Bring this cell's stalls up to date, also those of monitors."""
    await request.view.all_stalls.refresh_own(request.now)


def _count_stuck(request: ViewRequest) -> int:
    return request.view.stalls.count_instances(request.now)


def read_stalls(request: ViewRequest) -> tuple[list[Stall], int]:
    """Return this cell's stalls, and the number of its stuck instances. A scan may call this."""
    return request.run_in_turn(lambda own: own.view.find_stalls(own.now)), _count_stuck(request)


def describe_stalls(stalls: list[Stall], stuck_count: int, limit: int | None = None) -> schemas.Stalls:
    """Return the first stalls, with the number of all."""
    return {"items": [stall.describe() for stall in stalls[:limit]], "total": len(stalls), "stuck_count": stuck_count}


def _merge_stalls(request: ViewRequest, parts: list[StallPart]) -> schemas.Stalls:
    query = request.read_query(parameters.StallQuery)
    stalls = request.view.all_stalls.merge([part.report for part in parts])
    return describe_stalls([it for it in stalls if _matches(it, query)], sum(part.stuck_count for part in parts))


@route(
    "GET",
    "stalls",
    part=read_stall_part,
    part_type=StallPart,
    merge=_merge_stalls,
    may_scan=True,
    refresh=refresh_stalls,
)
def list_stalls(request: ViewRequest, query: parameters.StallQuery) -> schemas.Stalls:
    """List what is stuck.

    The filters do not change `stuck_count`.
    """
    stalls, stuck_count = read_stalls(request)
    return describe_stalls([it for it in stalls if _matches(it, query)], stuck_count)


def _matches(stall: Stall, query: parameters.StallQuery) -> bool:
    shown = stall.describe()
    text = " ".join(filter(None, (stall.summary, stall.explanation, shown["element_name"], shown["process_name"])))
    return (
        query.process in ("", shown["process_id"], *stall.caller_process_ids)
        and query.reason in (None, stall.reason)
        and fold(query.search.strip()) in fold(text)
    )


@cell_route("GET", REPORT_PATH)
async def report_stalls(request: ViewRequest) -> StallReport:
    """Tell another cell what is stuck in this one."""
    return await request.view.all_stalls.report(request.view.all_stalls.complete_at)


@cell_route("GET", ALIVE_PATH)
def confirm_alive(_request: ViewRequest) -> bool:
    """Show another cell that this one has an active view."""
    return True


@cell_route("POST", ROWS_PATH, may_scan=True, prepare=lambda request: request.view.stalls.read_new_messages())
def share_rows(request: ViewRequest) -> list[list[Any]]:
    """Run shared queries for another cell."""
    return request.view.stalls.shared.answer(msgspec.json.decode(request.body, type=list[RowRequest]))
