"""Deletes the documents of File variables after their instances.

The first cell has all documents, and any cell's instances may refer to them. While a cell's history is missing or
behind, nothing is deleted.

Design: docs/design/camunda7.md#deployments-tenants-and-files
"""

from __future__ import annotations

import asyncio
import sqlite3
from contextlib import suppress
from functools import cache, partial
from http import HTTPStatus
from typing import Final

import msgspec

from flowplane_engine.core.records.attachment_rows import VARIABLE_PREFIX
from flowplane_engine.protocol.losses import LossCause, LossKind
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.support.times import HOUR, MINUTE
from flowplane_engine.view.history.follower import ViewState
from flowplane_engine.view.history.kept_files import list_file_ids
from flowplane_engine.view.history.losses import LossCounter
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.history.tables.shared_variables import variables_of
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.request import ReadSide, ViewRequest, make_cell_router

# A file is uploaded before the command that writes its variable.
UNUSED_MS: Final = HOUR
# Beyond this share of the documents' quota, files go before their instances' history, but never sooner than this.
_CROWDED_SHARE: Final = 0.5
ENDED_MS: Final = 10 * MINUTE
# The present time would not do, because a sweep may be held up, and another cell's clock may be behind.
_STILL_USED: Final = 2**62
_PAUSE_SECONDS: Final = 20
_PAUSES_WITH_ROOM: Final = 30
_AT_ONCE: Final = 1000
_USES_PATH: Final = "/file-uses"
_FILES: Final = f"""
SELECT key, id, size, created_at FROM attachments WHERE key > ? AND +id GLOB '{VARIABLE_PREFIX}*'
ORDER BY key LIMIT {_AT_ONCE}"""
# Camunda 8's models also hold values outside of variables, such as in an unfinished output collection.
_REFERENCES: Final = """
SELECT r.id, i.key, i.ended_at, i.definition IN camunda7_models FROM attachment_references r
CROSS JOIN instances i ON i.key = r.instance WHERE r.id IN (SELECT value FROM json_each(?))"""
_VALUES: Final = f"""
SELECT size, {select_value("v")} AS text FROM {variables_of("?1")} v
WHERE size > {MAX_VALUE_BYTES} OR instr(text, '{VARIABLE_PREFIX}')"""
_KEPT: Final = """
SELECT kept.value FROM kept_files, json_each(ids) kept WHERE kept.value IN (SELECT value FROM json_each(?))"""
_FORGET_KEPT: Final = """
DELETE FROM kept_files WHERE until < ?
    OR instance NOT NULL AND NOT EXISTS (SELECT 1 FROM instances WHERE key = instance AND ended_at IS NULL)"""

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
    """Delete the files that no history has, and as many past ones as the quota asks for. Raises `Refused`."""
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
                is_due = (
                    max(excess_count, excess_bytes) > 0 and max(uses[file_id], created_at) < progress.now - ENDED_MS
                )
            else:
                is_due = created_at < progress.now - UNUSED_MS
            if is_due:
                await view.node.fetch(commands.delete_document(file_id))
                if file_id in uses:
                    LossCounter(view.database, LossCause.DOCUMENT_QUOTA, progress.now).add(LossKind.FILES, 1)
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
    now = view.follower.progress.now
    database = view.database
    list_present = cache(partial(_list_present, database))
    uses: dict[str, int] = {}
    for file_id, instance, ended_at, is_camunda7 in database.execute(_REFERENCES, (to_json(ids),)).fetchall():
        present = list_present(instance) if is_camunda7 and not ended_at else None
        is_overwritten = present is not None and file_id not in present
        uses[file_id] = max(uses.get(file_id, 0), 0 if is_overwritten else ended_at or _STILL_USED)
    database.execute(_FORGET_KEPT, (now - ENDED_MS,))
    return uses | {file_id: _STILL_USED for (file_id,) in database.execute(_KEPT, (to_json(ids),))}


def _list_present(database: sqlite3.Connection, instance: int) -> set[str] | None:
    """Return the files in an instance's latest values, or None if one is too large for its row."""
    ids: set[str] = set()
    for size, text in database.execute(_VALUES, (instance,)).fetchall():
        if size > MAX_VALUE_BYTES:
            return None
        ids.update(list_file_ids(text.encode()))
    return ids
