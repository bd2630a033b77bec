"""Asks the engine what a repair would make of the instances' variables."""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.variable_changes import STALE_CHANGE, ChangePreview
from flowplane_engine.view.actions.repairs.actions import NothingToDo
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.business_keys import show_identity
from flowplane_engine.view.queries.instances import INSTANCE

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.protocol.messages import Command
    from flowplane_engine.protocol.variable_changes import VariableChange
    from flowplane_engine.view.actions.repairs.actions import VariableAction
    from flowplane_engine.view.actions.repairs.schemas import InstanceChange
    from flowplane_engine.view.node_client.client import NodeClient
    from flowplane_engine.view.queries.request import ViewRequest

MAX_PREVIEWED: Final = 100
_MAX_VALUES: Final = 2000
_AT_ONCE: Final = 20


async def preview_changes(
    request: ViewRequest, action: VariableAction, instances: list[int], own: set[int]
) -> dict[int, InstanceChange]:
    """Return the old and the new values of those among a repair's first instances that are this cell's own."""
    name_count = len(action.variables) + len(action.expressions)
    first = instances[: min(MAX_PREVIEWED, _MAX_VALUES // name_count)]
    shown = [key for key in first if key in own]
    previews: list[ChangePreview] = []
    for start in range(0, len(shown), _AT_ONCE):
        keys = shown[start : start + _AT_ONCE]
        previews += await asyncio.gather(*(_ask(request, action, it, MAX_VALUE_BYTES // len(first)) for it in keys))
    return {
        key: msgspec.to_builtins(preview) | {"instance_key": str(key), "business_key": _read_business_key(request, key)}
        for key, preview in zip(shown, previews, strict=True)
    }


async def refuse_stale_change(request: ViewRequest, action: VariableAction, instance: int) -> None:
    """Raise `Refused` now, instead of reporting a failed outcome. The engine checks again when it writes."""
    if instance in action.expected_versions and (await _ask(request, action, instance, 0)).problem == STALE_CHANGE:
        raise Refused(STALE_CHANGE, HTTPStatus.CONFLICT, "INVALID_STATE")


async def guard_unshown_change(
    database: sqlite3.Connection, node: NodeClient, action: VariableAction, instance: int, previewed_at: int
) -> Command:
    """Return the change of an instance that the dry run has not shown, with the version that it had then.

    The history proves that nothing was written until the version is read, and the engine checks the time after that.

    Raises:
        Refused, NothingToDo: nothing must be sent.
    """
    change = action.describe_change(database, instance)
    change.expected_version = (await _read_preview(node, instance, change, 0)).version
    await node.catch_up()
    if action.find_last_write(database, instance) > previewed_at:
        if not action.change_id:
            raise Refused(STALE_CHANGE, HTTPStatus.CONFLICT, "INVALID_STATE")
        # No values have this version, so the engine refuses the change, unless that write was this very change.
        change.expected_version = ""
    return commands.change_variables(instance, change)


async def _ask(request: ViewRequest, action: VariableAction, instance: int, max_bytes: int) -> ChangePreview:
    try:
        change = action.describe_change(request.database, instance)
        return await _read_preview(request.view.node, instance, change, max_bytes)
    except (NothingToDo, Refused) as reason:
        return ChangePreview(None, [], str(reason))


async def _read_preview(node: NodeClient, instance: int, change: VariableChange, max_bytes: int) -> ChangePreview:
    response = await node.fetch(commands.preview_variables(instance, change, max_bytes))
    return msgspec.json.decode(response, type=dict[str, ChangePreview])["preview"]


def _read_business_key(request: ViewRequest, instance: int) -> object:
    for row in read_rows(request.database, INSTANCE, (instance,)):
        show_identity(request, row)
        return row["business_key"]
    return None
