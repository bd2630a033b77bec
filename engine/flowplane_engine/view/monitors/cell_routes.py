"""The route by which the first cell's monitors read another cell. No client reaches it."""

from __future__ import annotations

import msgspec

from flowplane_engine.protocol.losses import LossKind
from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.view.history.follower import ViewState
from flowplane_engine.view.history.tables.gaps import list_gaps
from flowplane_engine.view.monitors.cell_readers import POLL_PATH, Poll, PollResult
from flowplane_engine.view.monitors.routes import MonitorRequest
from flowplane_engine.view.queries.cell_functions import BETWEEN_CELLS

route = Router[MonitorRequest](**BETWEEN_CELLS)


@route("POST", POLL_PATH)
async def _read_changes(request: MonitorRequest) -> PollResult:
    view = request.view
    poll = msgspec.json.decode(request.body, type=Poll)
    stuck = await _list_stuck(request) if poll.wants_stuck and view.follower.is_complete else None
    query = "SELECT coalesce(max(last_at), 0) FROM losses WHERE kind = ?"
    (deleted_at,) = request.database.execute(query, (LossKind.INSTANCES,)).fetchone()
    return PollResult(
        readings=view.monitors.cell_readers.read(poll),
        is_current=view.follower.state is ViewState.CURRENT,
        gaps=list_gaps(request.database, "history"),
        deleted_at=deleted_at,
        stuck=stuck,
    )


async def _list_stuck(request: MonitorRequest) -> str:
    stalls = request.view.stalls
    # A long search would make this cell seem missing. The alerts repeat that one anyway.
    if not stalls.is_costly:
        await stalls.refresh(request.view.scans, request.now)
    return await request.scan(lambda scan: stalls.list_instances(scan.now))
