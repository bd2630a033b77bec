"""Deletes the documents of File variables after their instances (ADR 68).

The first cell has all documents, and any cell's instances may refer to them. While a cell's history is missing or
behind, nothing is deleted.
"""

from __future__ import annotations

import asyncio
import sqlite3
from contextlib import suppress
from http import HTTPStatus
from typing import Final

import msgspec

from flowplane_engine.core.records.attachment_rows import VARIABLE_PREFIX
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.support.times import HOUR, MINUTE
from flowplane_engine.view.history.follower import ViewState
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.request import ReadSide, ViewRequest, make_cell_router

# A file is uploaded before the command that writes its variable.
UNUSED_MS: Final = HOUR
# Beyond this share of the documents' quota, files go before their instances' history, but never sooner than this.
_CROWDED_SHARE: Final = 0.5
ENDED_MS: Final = 10 * MINUTE
_PAUSE_SECONDS: Final = 20
_PAUSES_WITH_ROOM: Final = 30
_AT_ONCE: Final = 1000
_USES_PATH: Final = "/file-uses"
_FILES: Final = f"""
SELECT key, id, size, created_at FROM attachments WHERE key > ? AND +id GLOB '{VARIABLE_PREFIX}*'
ORDER BY key LIMIT {_AT_ONCE}"""
# A signal or message that is kept for a suspended or paused instance has a reference that no variable has yet.
_USES: Final = """
WITH wanted AS (SELECT value FROM json_each(:ids))
SELECT id, max(time) FROM (
    SELECT r.id, coalesce(i.ended_at, :now) AS time FROM attachment_references r
    CROSS JOIN instances i ON i.key = r.instance WHERE r.id IN wanted
    UNION ALL SELECT id, :now FROM kept_files WHERE id IN wanted
) GROUP BY id"""
_RENEW_KEPT: Final = """
UPDATE kept_files SET needed_at = ? WHERE ? OR kept_at >= (
    SELECT min(since) FROM suspensions CROSS JOIN instances ON key = instance WHERE state = 'active')"""

cell_route = make_cell_router()


async def sweep_files(view: ReadSide) -> None:
    """Run in the first cell's active view."""
    while True:
        with suppress(Refused, TimeoutError, sqlite3.OperationalError):
            await delete_unused_files(view)
        for _ in range(_PAUSES_WITH_ROOM):
            await asyncio.sleep(_PAUSE_SECONDS)
            if view.follower.progress.document_share > _CROWDED_SHARE:
                break


async def delete_unused_files(view: ReadSide) -> None:
    """Delete the files that no history has, and as many of ended instances as the quota asks for. Raises `Refused`."""
    progress = view.follower.progress
    excess = 1 - _CROWDED_SHARE / max(progress.document_share, _CROWDED_SHARE)
    totals = "SELECT count(*) * ?1, total(size) * ?1 FROM attachments"
    excess_count, excess_bytes = view.database.execute(totals, (excess,)).fetchone()
    last_key = 0
    while files := view.database.execute(_FILES, (last_key,)).fetchall():
        last_key = files[-1][0]
        uses = await _ask_for_uses(view, [file_id for _, file_id, *_ in files])
        for _, file_id, size, created_at in files:
            if file_id in uses:
                is_due = max(excess_count, excess_bytes) > 0 and uses[file_id] < progress.now - ENDED_MS
            else:
                is_due = created_at < progress.now - UNUSED_MS
            if is_due:
                await view.node.fetch(commands.delete_document(file_id))
                excess_count -= 1
                excess_bytes -= size


async def _ask_for_uses(view: ReadSide, ids: list[str]) -> dict[str, int]:
    answers = await view.cells.call_others(f"POST {_USES_PATH}", ids)
    await view.node.catch_up()
    uses = _list_uses(view, ids)
    for answer in answers.values():
        for file_id, time in msgspec.json.decode(answer, type=dict[str, int]).items():
            uses[file_id] = max(time, uses.get(file_id, 0))
    return uses


@cell_route("POST", _USES_PATH, since=FIRST_APPLICATIONS)
def share_uses(request: ViewRequest) -> dict[str, int]:
    """Tell the first cell which of some files are still used."""
    return _list_uses(request.view, msgspec.json.decode(request.body, type=list[str]))


def _list_uses(view: ReadSide, ids: list[str]) -> dict[str, int]:
    """Return until when this cell's instances have used each file, without the files that its history lacks."""
    if view.follower.state is not ViewState.CURRENT:
        raise Refused("The history lacks the latest commands.", HTTPStatus.SERVICE_UNAVAILABLE)
    progress = view.follower.progress
    view.database.execute(_RENEW_KEPT, (progress.now, bool(progress.paused)))
    view.database.execute("DELETE FROM kept_files WHERE needed_at < ?", (progress.now - UNUSED_MS,))
    return dict(view.database.execute(_USES, {"ids": to_json(ids), "now": progress.now}))
