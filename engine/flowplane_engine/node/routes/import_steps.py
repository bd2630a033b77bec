"""Spreads each step of an import over the partitions, and joins their answers."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections import Counter, defaultdict
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.core.commands.deployment_records import DeploymentDetails
from flowplane_engine.core.flow.former_ids import may_be_former_id
from flowplane_engine.core.imports.models import SourceDeployment, StartTimer
from flowplane_engine.core.partitioning import FIRST_PARTITION, partition_of_message
from flowplane_engine.core.records.import_rows import ImportPhase, ImportStatus, TreeState
from flowplane_engine.node.camunda7.former_ids import find_keys
from flowplane_engine.node.camunda7.request import History
from flowplane_engine.node.gateway.calls.deletions import delete_resource
from flowplane_engine.node.gateway.calls.imports import ImportCall
from flowplane_engine.node.gateway.grpc_messages.deployments import ResourceDeletion
from flowplane_engine.node.gateway.imports import commands, dispatch
from flowplane_engine.node.gateway.imports.dispatch import WORK_SECONDS
from flowplane_engine.node.routes import import_documents, import_files
from flowplane_engine.node.routes.migration_checks import READER
from flowplane_engine.protocol.camunda7.names import UNKNOWN_KEY
from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from flowplane_engine.core.imports.staging import Outcome, Tree
    from flowplane_engine.node.routes import import_schemas as schemas
    from flowplane_engine.node.routes.node_requests import GatewayRequest


class ImportSteps:
    """The work behind `import_routes`. Each method may raise `Refused`."""

    def __init__(self, request: GatewayRequest, import_id: str) -> None:
        self._commands = request.commands
        self._node = request.node
        self._history = History(request.node, request.view)
        self._import_id = import_id

    async def describe(self) -> schemas.ImportProgress:
        """Return the progress, once all partitions agree on the phase. Only then are their lists final."""
        first: commands.Progress = await self._run(commands.ReadProgress(), commands.Progress)
        status = first.status
        counts = Counter(first.counts)
        others = _list_partitions(status)[1:]
        for other in await asyncio.gather(*(self._run(commands.ReadProgress(), type(first), it) for it in others)):
            if other.status != status:
                raise Refused("The import's last step has not reached all partitions yet.", RpcStatus.UNAVAILABLE)
            counts.update(other.counts)
        return {
            "import_id": status.id if status else None,
            "phase": status.phase if status else None,
            "source": msgspec.Raw(first.source or b"null"),
            "deployment_ids": first.deployment_ids,
            "time_zone": self._node.first_replica.state.controls.time_zone or None,
            "staged_count": counts[TreeState.STAGED],
            "moved_count": counts[TreeState.MOVED],
            "returning_count": counts[TreeState.RETURNING],
            "left_count": counts[TreeState.LEFT],
        }

    async def list_instances(self, query: schemas.ImportedInstanceQuery) -> schemas.ImportedInstancePage:
        """Return a page of all partitions' entries."""
        command = commands.ListTrees(query.state, query.cursor.removeprefix("after_"), query.limit + 1)
        partitions = _list_partitions(await self._read_status())
        parts = await asyncio.gather(*(self._run(command, commands.Entries, it) for it in partitions))
        entries = sorted(entry for part in parts for entry in part)
        items: list[schemas.ImportedInstance] = [
            {"id": former_id, "state": entry.state, "instance_key": str(entry.key) if entry.key else None}
            for former_id, entry in entries[: query.limit]
        ]
        return {"items": items, "next_cursor": "after_" + items[-1]["id"] if len(entries) > query.limit else None}

    async def open(self, body: schemas.NewImport) -> schemas.ImportProgress:
        """Begin the import."""
        if not isinstance(body.source, dict):
            raise Refused("`source` must be an object.")
        await self._run(commands.Open(msgspec.json.encode(body.source), self._node.growth.count_open()))
        return await self.describe()

    async def deploy(self, body: schemas.DeploymentImport) -> schemas.ImportedFiles:
        """Import or check a deployment."""
        details = DeploymentDetails(body.name, body.source, body.tenant_id or "", link_secret=secrets.token_bytes())
        files = import_documents.read_files(body.files)
        deployment = SourceDeployment(body.id, details, files, _read_timers(body.start_timers))
        return {"items": await self._run(commands.Deploy(deployment, body.dry_run))}

    async def stage(self, body: schemas.InstanceImport) -> schemas.ImportOutcomes:
        """Stage or check instances."""
        # Large Java collections take seconds to convert, in which the node must go on serving.
        loop = asyncio.get_running_loop()
        trees, refused = await loop.run_in_executor(READER, import_documents.read_trees, body.documents_base64)
        if body.dry_run:
            return {"items": msgspec.to_builtins(refused + await self._try_trees(body.files, trees))}
        status = await self._require_status()
        if status.phase is ImportPhase.OPEN:
            trees = await self._mark_taken_ids(trees)
            await import_files.store_files(self._commands, trees)
        staged = await self._spread(status, ((tree.document.id, tree) for tree in trees), commands.Stage)
        return {"items": msgspec.to_builtins(refused) + staged}

    async def change_instances(self, body: schemas.ImportedInstanceChange) -> schemas.ImportOutcomes:
        """Decide where instances run."""
        status = await self._require_status()
        named = ((former_id, former_id) for former_id in dict.fromkeys(body.ids))
        return {"items": await self._spread(status, named, lambda ids: commands.ChangeTrees(body.disposition, ids))}

    async def commit(self, body: schemas.ImportCommit) -> schemas.ImportProgress:
        """Decide for the cluster, and release some trees."""
        before = await self.describe()
        if before["phase"] is ImportPhase.OPEN and before["staged_count"] != body.staged_count:
            reason = f"The cluster has staged {before['staged_count']:,} instances, and not {body.staged_count:,}."
            raise _conflict(f"{reason} Nothing was committed.")
        return await self._settle_after(commands.Commit(_read_timers(body.start_timers)))

    async def abort(self) -> schemas.ImportProgress:
        """Decide for the source, and discard some trees."""
        return await self._settle_after(commands.Abort())

    async def finish(self) -> schemas.ImportProgress:
        """End all withdrawals, and release what an interrupted commit has left."""
        return await self._settle_after(commands.Finish())

    async def close(self) -> schemas.ImportProgress:
        """Forget the import, or get further with deleting the versions of an aborted one."""
        progress = await self.describe()
        if progress["import_id"] != self._import_id:
            return progress
        if progress["staged_count"]:
            raise _conflict("The import still has staged instances. Commit or abort it first.")
        if progress["phase"] is ImportPhase.ABORTED:
            first = await self._run(commands.ReadProgress(), commands.Progress)
            deadline = time.monotonic() + WORK_SECONDS
            # Deleting the latest version first would arm the start events of the one before.
            for key in first.version_keys if first.status and first.status.id == self._import_id else ():
                await self._commands.run(delete_resource, ResourceDeletion(key))
                if time.monotonic() > deadline:
                    return progress
        await self._run(commands.Close())
        return await self.describe()

    def _list_earlier_versions(self) -> set[str]:
        state = self._node.first_replica.state
        status = state.controls.current_import
        return {it for it, key in state.processes.index_former_ids().items() if not status or key <= status.last_key}

    async def _mark_taken_ids(self, trees: list[Tree]) -> list[Tree]:
        """Only the history knows the ids of earlier imports. A cluster's first import need not wait for it."""
        if not self._list_earlier_versions():
            return trees
        ids = [it for tree in trees for it in tree.document.list_ids() if may_be_former_id(it)]
        keys = await find_keys(self._history, ids)
        taken = {it for it, key in zip(ids, keys, strict=True) if key != UNKNOWN_KEY}
        return [it._replace(taken_id=min(taken.intersection(it.document.list_ids()), default="")) for it in trees]

    async def _try_trees(self, files: list[schemas.SourceResource], trees: list[Tree]) -> list[Outcome]:
        import_files.skip_files(trees)
        replica = self._node.first_replica
        controls = replica.state.controls
        earlier = self._list_earlier_versions()
        # The ids of an open import's copies are in the history too, and only staging can tell them apart.
        if controls.current_import is None:
            trees = await self._mark_taken_ids(trees)
        limits = replica.partition.memory_limits.find_limits(controls)
        trial = import_documents.read_files(files), earlier, trees, limits, replica.partition.read_ms()
        return await asyncio.get_running_loop().run_in_executor(
            READER, import_documents.try_trees, *trial, controls.time_zone, replica.state.cluster_variables
        )

    async def _settle_after(self, decision: commands.Command) -> schemas.ImportProgress:
        await self._run(decision)
        partitions = _list_partitions(await self._require_status())
        await asyncio.gather(*(self._run(commands.Settle(), Any, it) for it in partitions))
        return await self.describe()

    async def _read_status(self) -> ImportStatus | None:
        status: ImportStatus | None = await self._run(commands.ReadStatus(), ImportStatus | None)
        return status

    async def _require_status(self) -> ImportStatus:
        status = await self._read_status()
        if status is None or status.id != self._import_id:
            raise _conflict("This import has ended, or has never begun.")
        return status

    async def _spread[T](
        self,
        status: ImportStatus,
        named: Iterable[tuple[str, T]],
        make_command: Callable[[list[T]], commands.Command],
    ) -> list[schemas.ImportOutcome]:
        """An id always leads to the same partition, which can thus tell a repeat."""
        shares = defaultdict(list)
        for former_id, item in named:
            shares[partition_of_message(former_id, status.partitions)].append(item)
        parts = await asyncio.gather(*(self._run(make_command(items), Any, it) for it, items in shares.items()))
        return [outcome for part in parts for outcome in part]

    async def _run(self, command: commands.Command, result_type: Any = Any, partition: int = FIRST_PARTITION) -> Any:
        try:
            found = await dispatch.send(self._commands, ImportCall(partition, self._import_id, command))
        except Refused as error:
            # Flowplane would replace the sentence of a 503, which says what is full.
            if error.rpc_status is RpcStatus.RESOURCE_EXHAUSTED:
                raise Refused(error.detail, HTTPStatus.CONFLICT, error.title) from None
            raise
        return msgspec.json.decode(found.content, type=result_type)


def _conflict(reason: str) -> Refused:
    return Refused(reason, RpcStatus.FAILED_PRECONDITION)


def _list_partitions(status: ImportStatus | None) -> range:
    return range(FIRST_PARTITION, status.partitions + 1 if status else 0)


def _read_timers(timers: list[schemas.SourceStartTimer]) -> list[StartTimer]:
    return msgspec.convert(timers, list[StartTimer], from_attributes=True)
