"""Has one node of every cell do each step of a backup, and stores the manifest once all their segments are stored."""

from __future__ import annotations

import asyncio
import logging
import secrets
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.node.backup.attempt import ChainCheck, LogEnds
from flowplane_engine.node.backup.cell_archive import CellInterrupted
from flowplane_engine.node.backup.cells import steps
from flowplane_engine.node.backup.cells.joined_manifest import begin_index, join_parts
from flowplane_engine.node.backup.contents import Manifest, TransferFailed, name_index
from flowplane_engine.node.backup.outcome import TIMEOUT_SECONDS
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.storage.log.errors import LogDamaged, LogUnavailable

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from flowplane_engine.node.backup.cell_archive import CellArchive
    from flowplane_engine.node.backup.cells.open_parts import OpenParts
    from flowplane_engine.node.backup.contents import Chain

logger = logging.getLogger(__name__)


class JointAttempt:
    """A `node.backup.attempt.BackupAttempt` for several cells."""

    def __init__(self, archive: CellArchive, own: OpenParts, nodes: dict[int, int], *, is_backup: bool) -> None:
        """`nodes` has the node that takes part for each cell, in the order of the cells."""
        self._archive = archive
        self._node = archive.node
        self._own = own
        self._nodes = nodes
        self._is_backup = is_backup
        self._partitions = self._node.growth.recorded
        self._name = secrets.token_hex(8)

    async def open(self) -> None:
        """Return once all nodes are free for this attempt."""
        await self._ask_all(steps.OpenPart(self._node.cells.own_id, self._partitions, self._is_backup))
        # All attempts wait in the same order, so that no two wait for each other.
        for cell in self._nodes:
            await self._ask(cell, steps.AwaitTurn())

    async def close(self) -> None:
        """Free the nodes. One that cannot be reached does that by itself."""
        with suppress(CellInterrupted):
            await self._ask_all(steps.ClosePart())

    async def find_newest(self, *, is_urgent: bool) -> Manifest | None:
        """See `BackupAttempt`."""
        if not self._is_backup:
            return await self._archive.find_newest(reads_content=False)
        found: list[Manifest | None] = await self._ask_all(steps.VerifyNewest(), Manifest | None)
        if all(manifest == found[0] for manifest in found):
            return found[0]
        return None

    async def check_chain(self, previous: Manifest) -> ChainCheck | None:
        """See `BackupAttempt`."""
        if len(previous.cells) != len(self._nodes) or len(previous.partitions) != self._partitions:
            return None
        checks = await self._ask_each(map(steps.CheckChain, previous.cells), ChainCheck | None)
        if None in checks:
            return None
        return ChainCheck(
            must_end=any(check.must_end for check in checks),
            lacks_history=any(check.lacks_history for check in checks),
            has_space=all(check.has_space for check in checks),
        )

    async def read_changes(self, previous: Manifest) -> None:
        """See `BackupAttempt`."""
        await self._ask_each(map(steps.ReadEntryChanges, previous.cells))

    async def take_snapshots(self, *, is_urgent: bool) -> None:
        """See `BackupAttempt`."""
        await self._ask_all(steps.TakeSnapshots(is_urgent))

    async def find_ends(self, time: int, *, at_one_moment: bool) -> LogEnds:
        """See `BackupAttempt`. If two rounds of asking give the same ends, all logs had them between the rounds."""
        await self._ask_all(steps.CountRunning(time))
        if not at_one_moment:
            return LogEnds(time, await self._find_each_end())
        try:
            async with asyncio.timeout(steps.MAX_PAUSE_SECONDS):
                await self._ask_all(steps.PauseAppends(is_paused=True))
                previous = None
                while (positions := await self._find_each_end()) != previous:
                    previous = positions
        except TimeoutError:
            raise LogUnavailable("the logs have not stood still") from None
        await self._ask_all(steps.PauseAppends(is_paused=False))
        return LogEnds(time, positions)

    async def continue_chain(self, previous: Manifest, ends: LogEnds, number: int | None) -> Manifest:
        """See `BackupAttempt`."""
        assert previous.archive is not None
        parts = await self._ask_each((steps.ContinueChain(part, ends) for part in previous.cells), Manifest)
        return await self._publish(parts, previous.archive, number)

    async def export_first_segment(self, name: str, ends: LogEnds) -> None:
        """See `BackupAttempt`."""
        await self._ask_each(steps.ExportFirstSegment(f"{name}/cell-{cell}", ends) for cell in self._nodes)

    async def upload_first_segment(self, number: int | None) -> Manifest:
        """See `BackupAttempt`."""
        parts = await self._ask_all(steps.UploadFirstSegment(), Manifest)
        return await self._publish(parts, begin_index(parts), number)

    async def upload_erasures(self) -> None:
        """See `BackupAttempt`."""
        try:
            await self._ask_all(steps.UploadErasures())
        except CellInterrupted as error:
            # Another attempt would find the backup's number taken.
            raise TransferFailed(error.cause) from None

    async def _find_each_end(self) -> dict[int, int]:
        found = await self._ask_all(steps.FindEachEnd(), dict[int, int])
        return {partition: end for ends in found for partition, end in ends.items()}

    async def _publish(self, parts: list[Manifest], index: Chain, number: int | None) -> Manifest:
        manifest = join_parts(parts, index, self._node.layout.message_partitions)
        with self._archive.scratch_folder() as folder:
            for partition in manifest.partitions:
                await self._fetch_index(index, partition, folder)
            stored = await self._archive.publish(manifest, folder, number)
        # The manifest is complete. A cell that misses this only keeps its log until the next one.
        with suppress(CellInterrupted):
            await self._ask_each(map(steps.RecordArchived, stored.cells))
        return stored

    async def _fetch_index(self, index: Chain, partition: int, folder: Path) -> None:
        cell = self._node.layout.find_cell(partition)
        with (folder / name_index(partition)).open("wb") as file:
            while piece := await self._ask(cell, steps.ReadIndex(index.name, partition, file.tell()), bytes):
                file.write(piece)

    async def _ask_all(self, step: steps.AnyStep, result: Any = None) -> list[Any]:
        return await self._ask_each([step] * len(self._nodes), result)

    async def _ask_each(self, by_cell: Iterable[steps.AnyStep], result: Any = None) -> list[Any]:
        """Wait for all cells even if one fails, so that no node runs two steps of this attempt at once."""
        questions = (self._ask(cell, step, result) for cell, step in enumerate(by_cell, FIRST_CELL))
        answers = await asyncio.gather(*questions, return_exceptions=True)
        for answer in answers:
            if isinstance(answer, BaseException):
                raise answer
        return answers

    async def _ask(self, cell: int, step: steps.AnyStep, result: Any = None) -> Any:
        """Return a step's result, which has this type. Raises what the step has raised in its cell."""
        request = msgspec.msgpack.encode(steps.StepRequest(self._name, step))
        if cell == self._node.layout.cell:
            response = await self._own.serve(request)
        else:
            try:
                response = await self._node.cells.ask_node(
                    self._nodes[cell], steps.STEP_TOPIC, request, TIMEOUT_SECONDS
                )
            except NotLeader, Unavailable:
                raise CellInterrupted from None
        outcome = msgspec.msgpack.decode(response, type=steps.StepOutcome)
        if outcome.failure is None:
            return msgspec.msgpack.decode(outcome.result, type=result)
        logger.warning("backup_part_failed cell=%d step=%s reason=%s", cell, type(step).__name__, outcome.failure)
        if outcome.lacks_records:
            raise LogDamaged(f"a log of cell {cell} was truncated")
        if outcome.is_temporary:
            raise CellInterrupted(outcome.failure)
        raise TransferFailed(outcome.failure)
