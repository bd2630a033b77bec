"""Runs an `ImportCall` on the partition that this node leads."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import reduce
from heapq import nsmallest
from operator import or_
from typing import TYPE_CHECKING, Any, Final, TypeAlias, TypeVar

import msgspec

from flowplane_engine.core.imports.phases import Imports, list_imported_keys
from flowplane_engine.core.records.changes import Author
from flowplane_engine.core.records.import_rows import TreeState
from flowplane_engine.node.gateway.authors import find_author
from flowplane_engine.node.gateway.imports import commands
from flowplane_engine.node.gateway.imports.variables import encode_variables
from flowplane_engine.node.gateway.own_protocol import Found, ImportCall
from flowplane_engine.node.partitions.partition import Partition

if TYPE_CHECKING:
    from flowplane_engine.core.imports.staging import Outcome

_Command = TypeVar("_Command", bound=commands.Command)
# Gets the import's id, and returns a result for JSON once all that it has read or written is on disk.
_Handler: TypeAlias = Callable[[Partition, str, _Command], Awaitable[object]]

# Longer work continues with the next request, because Flowplane waits only briefly for a cluster.
WORK_SECONDS: Final = 2.0
_HANDLERS: Final[dict[type[commands.Command], _Handler[Any]]] = {}


async def run_call(partition: Partition, call: ImportCall) -> Found:
    """Return the result of the call's command."""
    command = _decode(call.command)
    await partition.take_turn(type(command))
    result = await _HANDLERS[type(command)](partition, call.import_id, command)
    return Found(msgspec.json.encode(result))


def _serves(command_type: type[_Command]) -> Callable[[_Handler[_Command]], _Handler[_Command]]:
    def declare(handler: _Handler[_Command]) -> _Handler[_Command]:
        _HANDLERS[command_type] = handler
        return handler

    return declare


async def _extend(partition: Partition, work: Callable[[Imports], Any]) -> Any:
    """Run work that adds to the state."""
    return await partition.submit(partition.engine.run_import, work)


async def _settle(partition: Partition, work: Callable[[Imports], Any]) -> Any:
    """Run work that helps an import to end, which a full node must still take."""
    return await partition.submit(partition.engine.run_import, work, is_finishing=True)


@_serves(commands.Open)
async def _open(partition: Partition, import_id: str, command: commands.Open) -> None:
    await _extend(partition, lambda imports: imports.open_import(import_id, command.source, command.partitions))


@_serves(commands.Deploy)
async def _deploy(partition: Partition, import_id: str, command: commands.Deploy) -> object:
    deployment = command.deployment
    if command.is_dry_run:
        return await _extend(partition, lambda imports: imports.models.check_deployment(deployment))
    author = Author(find_author().id, note="Imported from Camunda 7.")
    return await _extend(partition, lambda imports: imports.models.import_deployment(import_id, deployment, author))


@_serves(commands.Stage)
async def _stage(partition: Partition, import_id: str, command: commands.Stage) -> list[Outcome]:
    """Each slice takes some trees from the list, and other commands run between the slices."""
    outcomes: list[Outcome] = []
    trees = command.trees
    while trees:
        outcomes += await _extend(partition, lambda it: it.trees.stage_trees(import_id, trees, encode_variables))
    return outcomes


@_serves(commands.ChangeTrees)
async def _change_trees(partition: Partition, import_id: str, command: commands.ChangeTrees) -> list[Outcome]:
    outcomes: list[Outcome] = []
    while command.ids:
        outcomes += await _settle(partition, lambda it: it.trees.change_trees(import_id, command.action, command.ids))
    return outcomes


@_serves(commands.Settle)
async def _settle_trees(partition: Partition, import_id: str, _command: commands.Settle) -> list[Outcome]:
    deadline = time.monotonic() + WORK_SECONDS
    entries = partition.engine.state.import_ledger.trees
    staged = [former_id for former_id, entry in entries.items() if entry.state is TreeState.STAGED]
    while staged and time.monotonic() < deadline:
        await _settle(partition, lambda imports: imports.trees.settle_trees(import_id, staged))
    return []


@_serves(commands.Commit)
async def _commit(partition: Partition, import_id: str, command: commands.Commit) -> None:
    await _settle(partition, lambda imports: imports.commit_import(import_id, command.timers))


@_serves(commands.Abort)
async def _abort(partition: Partition, import_id: str, _command: commands.Abort) -> None:
    await _settle(partition, lambda imports: imports.abort_import(import_id))


@_serves(commands.Finish)
async def _finish(partition: Partition, import_id: str, _command: commands.Finish) -> None:
    await _settle(partition, lambda imports: imports.finish_import(import_id))


@_serves(commands.Close)
async def _close(partition: Partition, import_id: str, _command: commands.Close) -> None:
    await _settle(partition, lambda imports: imports.close_import(import_id))


@_serves(commands.ReadStatus)
async def _read_status(partition: Partition, _import_id: str, _command: commands.ReadStatus) -> object:
    async with partition.reading() as state:
        return state.controls.current_import


@_serves(commands.ReadProgress)
async def _read_progress(partition: Partition, _import_id: str, _command: commands.ReadProgress) -> commands.Progress:
    async with partition.reading() as state:
        ledger = state.import_ledger
        counts = Counter(entry.state for entry in ledger.trees.values())
        keys = [key for key in list_imported_keys(state) if key in state.catalogue.deployed]
        status = state.controls.current_import
        return commands.Progress(status, dict(counts), ledger.source, list(ledger.deployments), keys)


@_serves(commands.ListTrees)
async def _list_trees(partition: Partition, _import_id: str, command: commands.ListTrees) -> commands.Entries:
    async with partition.reading() as state:
        trees = state.import_ledger.trees
        ids = (it for it, entry in trees.items() if it > command.after and command.state in (None, entry.state))
        return [(former_id, trees[former_id]) for former_id in nsmallest(command.limit, ids)]


_decode = msgspec.json.Decoder(reduce(or_, _HANDLERS)).decode
