"""Runs an `ImportCall` on the partition that this node leads."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Awaitable, Callable
from heapq import nsmallest
from typing import TYPE_CHECKING, Any, Final, cast

import msgspec

from flowplane_engine.core.imports.phases import Imports, list_imported_keys
from flowplane_engine.core.records.changes import Author
from flowplane_engine.core.records.import_rows import TreeState
from flowplane_engine.node.gateway.authors import find_author
from flowplane_engine.node.gateway.calls.imports import ImportCall, decide_import, run_import
from flowplane_engine.node.gateway.carried import CARRIED, carried, find_carrier, join_types
from flowplane_engine.node.gateway.imports import commands
from flowplane_engine.node.gateway.imports.variables import encode_variables
from flowplane_engine.node.gateway.own_protocol import Found
from flowplane_engine.node.partitions.partition import Partition

if TYPE_CHECKING:
    from flowplane_engine.core.imports.staging import Outcome
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.support.replies import Reply

# Longer work continues with the next request, because Flowplane waits only briefly for a cluster.
WORK_SECONDS: Final = 2.0


def send(gateway: Commands, call: ImportCall) -> Reply[Found]:
    """Begin a call with the carrier that its command declares."""
    return gateway.run(find_carrier(call.command), call)


async def run_call(partition: Partition, call: ImportCall) -> Found:
    """Return the result of the call's command, once all that it has read or written is on disk."""
    command: commands.Command = call.command
    await partition.take_turn(type(command))
    return await cast("Awaitable[Found]", CARRIED[type(command)].handler(partition, call, command))


def _to_found(result: object) -> Found:
    """A result may be a part of the state, so its JSON is also its copy."""
    return Found(msgspec.json.encode(result))


async def _extend(partition: Partition, work: Callable[[Imports], Any]) -> Any:
    """Run work that adds to the state."""
    return await partition.submit(partition.engine.run_import, work)


async def _settle(partition: Partition, work: Callable[[Imports], Any]) -> Any:
    """Run work that helps an import to end, which a full node must still take."""
    return await partition.submit(partition.engine.run_import, work, is_finishing=True)


@carried(commands.Open, by=decide_import)
async def _open(partition: Partition, call: ImportCall, command: commands.Open) -> Found:
    await _extend(partition, lambda imports: imports.open_import(call.import_id, command.source, command.partitions))
    return _to_found(None)


@carried(commands.Deploy, by=decide_import)
async def _deploy(partition: Partition, call: ImportCall, command: commands.Deploy) -> Found:
    deployment = command.deployment
    if command.is_dry_run:
        return _to_found(await _extend(partition, lambda imports: imports.models.check_deployment(deployment)))
    author = Author(find_author().id, note="Imported from Camunda 7.")
    outcomes = await _extend(partition, lambda it: it.models.import_deployment(call.import_id, deployment, author))
    return _to_found(outcomes)


@carried(commands.Stage, by=run_import)
async def _stage(partition: Partition, call: ImportCall, command: commands.Stage) -> Found:
    """Each slice takes some trees from the list, and other commands run between the slices."""
    outcomes: list[Outcome] = []
    trees = list(command.trees)
    while trees:
        outcomes += await _extend(partition, lambda it: it.trees.stage_trees(call.import_id, trees, encode_variables))
    return _to_found(outcomes)


@carried(commands.ChangeTrees, by=run_import)
async def _change_trees(partition: Partition, call: ImportCall, command: commands.ChangeTrees) -> Found:
    outcomes: list[Outcome] = []
    ids = list(command.ids)
    while ids:
        outcomes += await _settle(partition, lambda it: it.trees.change_trees(call.import_id, command.action, ids))
    return _to_found(outcomes)


@carried(commands.Settle, by=run_import)
async def _settle_trees(partition: Partition, call: ImportCall, _command: commands.Settle) -> Found:
    deadline = time.monotonic() + WORK_SECONDS
    entries = partition.engine.state.import_ledger.trees
    staged = [former_id for former_id, entry in entries.items() if entry.state is TreeState.STAGED]
    while staged and time.monotonic() < deadline:
        await _settle(partition, lambda imports: imports.trees.settle_trees(call.import_id, staged))
    return _to_found([])


@carried(commands.Commit, by=decide_import)
async def _commit(partition: Partition, call: ImportCall, command: commands.Commit) -> Found:
    await _settle(partition, lambda imports: imports.commit_import(call.import_id, command.timers))
    return _to_found(None)


@carried(commands.Abort, by=decide_import)
async def _abort(partition: Partition, call: ImportCall, _command: commands.Abort) -> Found:
    await _settle(partition, lambda imports: imports.abort_import(call.import_id))
    return _to_found(None)


@carried(commands.Finish, by=decide_import)
async def _finish(partition: Partition, call: ImportCall, _command: commands.Finish) -> Found:
    await _settle(partition, lambda imports: imports.finish_import(call.import_id))
    return _to_found(None)


@carried(commands.Close, by=decide_import)
async def _close(partition: Partition, call: ImportCall, _command: commands.Close) -> Found:
    await _settle(partition, lambda imports: imports.close_import(call.import_id))
    return _to_found(None)


@carried(commands.ReadStatus, by=run_import)
async def _read_status(partition: Partition, _call: ImportCall, _command: commands.ReadStatus) -> Found:
    async with partition.reading() as state:
        return _to_found(state.controls.current_import)


@carried(commands.ReadProgress, by=run_import)
async def _read_progress(partition: Partition, _call: ImportCall, _command: commands.ReadProgress) -> Found:
    async with partition.reading() as state:
        ledger = state.import_ledger
        counts = Counter(entry.state for entry in ledger.trees.values())
        keys = [key for key in list_imported_keys(state) if key in state.catalogue.deployed]
        status = state.controls.current_import
        return _to_found(commands.Progress(status, dict(counts), ledger.source, list(ledger.deployments), keys))


@carried(commands.ListTrees, by=run_import)
async def _list_trees(partition: Partition, _call: ImportCall, command: commands.ListTrees) -> Found:
    async with partition.reading() as state:
        trees = state.import_ledger.trees
        ids = (it for it, entry in trees.items() if it > command.after and command.state in (None, entry.state))
        return _to_found([(former_id, trees[former_id]) for former_id in nsmallest(command.limit, ids)])


decode_command = msgspec.json.Decoder(join_types(commands.Command)).decode
