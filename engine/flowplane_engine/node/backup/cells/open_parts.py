"""Keeps this cell's parts of the running attempts, and ends a part when the node that has opened it is gone."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.node.backup.cell_archive import EXPORT_ERRORS, CellInterrupted
from flowplane_engine.node.backup.cells.part import CellPart
from flowplane_engine.node.backup.cells.steps import STEP_TOPIC, ClosePart, OpenPart, StepOutcome, StepRequest
from flowplane_engine.node.backup.outcome import explain_failure
from flowplane_engine.storage.log.errors import LogDamaged
from flowplane_engine.support.tasks import BackgroundTasks, cancel_all

if TYPE_CHECKING:
    from flowplane_engine.node.backup.cell_archive import CellArchive
    from flowplane_engine.node.backup.cells.steps import PartStep


@dataclass(slots=True)
class _KeptPart:
    """Its stack may close only once its running steps have ended."""

    part: CellPart
    stack: ExitStack
    opened_by: int
    steps: set[asyncio.Task[object]]


class OpenParts:
    """Answers the steps that this node or one of another cell asks for."""

    def __init__(self, archive: CellArchive) -> None:
        self._archive = archive
        self._cells = archive.node.cells
        self._parts: dict[str, _KeptPart] = {}
        self._closing = BackgroundTasks()
        self._has_closed = asyncio.Event()
        self._cells.serve(STEP_TOPIC, self.serve)
        self._cells.listeners.append(self._close_abandoned)

    async def serve(self, content: bytes) -> bytes:
        """Return the `StepOutcome` for a `StepRequest`."""
        try:
            result = await self._answer(msgspec.msgpack.decode(content, type=StepRequest))
            outcome = StepOutcome(msgspec.msgpack.encode(result))
        except EXPORT_ERRORS as error:
            reason = self._archive.explain_export_error(error)
            outcome = StepOutcome(failure=reason, is_temporary=True, lacks_records=isinstance(error, LogDamaged))
        except Exception as error:  # noqa: BLE001 - the asking node reports it
            outcome = StepOutcome(failure=explain_failure("backup_part", error))
        return msgspec.msgpack.encode(outcome)

    async def wait_until_closed(self, seconds: float) -> None:
        """Keep a stopping node available for the last restore points of the other nodes."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while self._parts:
                    self._has_closed.clear()
                    await self._has_closed.wait()

    async def _answer(self, request: StepRequest) -> object:
        step = request.step
        if isinstance(step, OpenPart):
            stack = ExitStack()
            self._parts[request.attempt] = _KeptPart(CellPart(self._archive, stack, step), stack, step.node_id, set())
            self._close_abandoned()
        elif isinstance(step, ClosePart):
            self._close(request.attempt)
        else:
            return await self._run(request.attempt, step)
        return None

    async def _run(self, attempt: str, step: PartStep) -> object:
        kept = self._parts.get(attempt)
        if kept is None:
            raise CellInterrupted
        running = asyncio.create_task(kept.part.run(step))
        kept.steps.add(running)
        await asyncio.wait([running])
        kept.steps.remove(running)
        if running.cancelled():
            raise CellInterrupted
        return running.result()

    def _close_abandoned(self) -> None:
        for attempt, kept in list(self._parts.items()):
            if kept.opened_by != self._cells.own_id and kept.opened_by not in self._cells.reports:
                self._close(attempt)

    def _close(self, attempt: str) -> None:
        if kept := self._parts.pop(attempt, None):
            self._closing.start(self._clean_up(kept))

    async def _clean_up(self, kept: _KeptPart) -> None:
        running = list(kept.steps)
        with kept.stack:
            await cancel_all(running)
            # Nobody waits for these steps any more, so their errors are dropped.
            await asyncio.gather(*running, return_exceptions=True)
        self._has_closed.set()
