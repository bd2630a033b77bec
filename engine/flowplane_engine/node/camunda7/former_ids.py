"""Finds the keys for the ids that imported things had in Camunda 7. An id with a key in it needs no lookup."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from flowplane_engine.core.flow.former_ids import find_key, may_be_former_id
from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.node.gateway.catching_up import catch_up
from flowplane_engine.protocol.camunda7.names import FORMER_IDS_PATH, UNKNOWN_KEY
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.node.camunda7.request import History


async def find_keys(history: History, ids: Sequence[str]) -> list[int]:
    """Return each id's key, or `UNKNOWN_KEY`. Raises `Refused` if a history that may have one does not answer."""
    found: dict[str, int] = {}
    if history.view is not None and (former_ids := set(filter(may_be_former_id, ids))):
        found = await _ask_cells(history, former_ids)
    return [find_key(text) or found.get(text, UNKNOWN_KEY) for text in ids]


async def find_definition_key(history: History, definition_id: str) -> int:
    """Like `find_keys`. An application may start by a stored id for years, so this does not wait for the history."""
    node = history.node
    if may_be_former_id(definition_id) and node.layout.cell in node.list_cells():
        return (await catch_up(node)).engine.state.processes.find_former(definition_id) or UNKNOWN_KEY
    return (await find_keys(history, [definition_id]))[0]


async def _ask_cells(history: History, former_ids: set[str]) -> dict[str, int]:
    """A silent cell must not hold up the workers of the others."""
    questions = [asyncio.create_task(_ask_cell(history, cell, former_ids)) for cell in history.node.list_cells()]
    found: dict[str, int] = {}
    refusal = None
    try:
        for question in asyncio.as_completed(questions):
            answer = await question
            if isinstance(answer, Refused):
                refusal = answer
            else:
                found |= answer
            if len(found) == len(former_ids):
                return found
    finally:
        for task in questions:
            task.cancel()
    if refusal is not None:
        raise refusal
    return found


async def _ask_cell(history: History, cell: int, former_ids: set[str]) -> dict[str, int] | Refused:
    key_of_cell = str(history.node.layout.list_partitions(cell)[0] << PARTITION_SHIFT)
    try:
        return dict(await history.read_view(f"POST {FORMER_IDS_PATH}", key_of_cell, {"ids": former_ids}))
    except Refused as refusal:
        return refusal
