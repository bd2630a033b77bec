"""Releases the timers and backlogs that wait for another partition.

This is needed exactly while a cell is down. It is therefore no batch operation, which needs the first cell.
"""

from __future__ import annotations

import asyncio
import time
from http import HTTPStatus
from typing import Final, Literal, NamedTuple, TypeAlias

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.view.actions.manual import schemas
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.cell_functions import CellRoute
from flowplane_engine.view.queries.interventions import record_intervention
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.stalls.held_waits import IS_HELD_BACKLOG, IS_HELD_TIMER, NOTICED_AFTER_MS, OWNER_STEP

_WORK_SECONDS: Final = 2.0
_ANSWER_SECONDS: Final = 5.0
_COMMANDS_AT_ONCE: Final = 100
_WAITS: Final = f"""
SELECT key, instance, owner FROM waits WHERE {{}}
    AND {OWNER_STEP} IN (SELECT id FROM steps WHERE process_id = ? AND ? IN ('', element_id)) ORDER BY due"""
_Kind: TypeAlias = Literal["timer", "backlog"]
_CONDITIONS: Final = {"timer": IS_HELD_TIMER, "backlog": IS_HELD_BACKLOG}
_COMMANDS: Final = {"timer": commands.release_timer, "backlog": commands.release_backlog}

route = Router[ViewRequest](Since("1.9.0", "lets nothing wait for another partition"), spread=Spread.OWN_CELL)


class _Part(NamedTuple):
    """How many waits one cell has released, and how many it has left."""

    released: int
    remaining: int


@route("POST", "timers/release", has_dry_run=True)
async def release_timers(request: ViewRequest, body: schemas.WaitRelease) -> schemas.ReleasedWaits:
    """Release the timers that wait for another partition.

    They fire at once, even if that partition has a message or signal from before their deadline.
    """
    return await _release_all(request, "timer", body)


@route("POST", "backlogs/release", has_dry_run=True)
async def release_backlogs(request: ViewRequest, body: schemas.WaitRelease) -> schemas.ReleasedWaits:
    """Release the backlogs that wait for another partition.

    The job results and events that wait for them take effect at once, without that partition's earlier messages.
    """
    return await _release_all(request, "backlog", body)


async def _release_all(request: ViewRequest, kind: _Kind, body: schemas.WaitRelease) -> schemas.ReleasedWaits:
    cells = request.view.cells.all
    parts = await asyncio.gather(*(_ask_cell(cell, request, kind, body) for cell in cells))
    return {
        "count": sum(part.released for part in parts if part),
        "remaining_count": sum(part.remaining for part in parts if part),
        "silent_cells": [cell for cell, part in zip(cells, parts, strict=True) if part is None],
    }


async def _ask_cell(cell: int, request: ViewRequest, kind: _Kind, body: schemas.WaitRelease) -> _Part | None:
    argument = (kind, body, request.actor_id)
    if cell == request.view.cells.own:
        return await _release_own.run_in(cell, request, argument)
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            return await _release_own.run_in(cell, request, argument)
    except TimeoutError, Refused:
        return None


@CellRoute(route, "/wait-releases", changes=True, may_lag=True)
async def _release_own(request: ViewRequest, argument: tuple[_Kind, schemas.WaitRelease, str | None]) -> _Part:
    kind, body, actor_id = argument
    values = (request.now - NOTICED_AFTER_MS, body.process_id, body.element_id)
    waits = request.database.execute(_WAITS.format(_CONDITIONS[kind]), values).fetchall()
    if body.dry_run:
        return _Part(len(waits), 0)
    deadline = time.monotonic() + _WORK_SECONDS
    parts: list[_Part] = []
    while len(parts) < len(waits) and time.monotonic() < deadline:
        portion = waits[len(parts) : len(parts) + _COMMANDS_AT_ONCE]
        parts += await asyncio.gather(*(_release(request, kind, actor_id, wait) for wait in portion))
    untried = len(waits) - len(parts)
    return _Part(sum(part.released for part in parts), untried + sum(part.remaining for part in parts))


async def _release(request: ViewRequest, kind: _Kind, actor_id: str | None, wait: tuple[int, int, int]) -> _Part:
    key, instance, owner = wait
    try:
        await request.view.node.call(_COMMANDS[kind](key))
    except Refused as refusal:
        has_ended = refusal.status in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT)
        return _Part(0, 0 if has_ended else 1)
    record_intervention(request, f"release_{kind}", instance, owner, actor_id=actor_id)
    return _Part(1, 0)
