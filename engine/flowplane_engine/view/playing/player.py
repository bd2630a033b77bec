"""Runs one job at a time in a child process, so that no model can hold up the view or take its memory."""

from __future__ import annotations

import asyncio
import logging
import signal
import time
from contextlib import AsyncExitStack, contextmanager, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.versions import ReadVersions
from flowplane_engine.support.children import exit_with_parent, python_command
from flowplane_engine.view.playing.jobs import LENGTH, READY, DraftContent, Finished, Question, ReadDraft, pack

if TYPE_CHECKING:
    from asyncio.subprocess import Process
    from collections.abc import Awaitable, Callable, Iterator

    from flowplane_engine.protocol.versions import Versions
    from flowplane_engine.view.drafts.store import DraftStore
    from flowplane_engine.view.playing.jobs import Job

logger = logging.getLogger(__name__)

# The process takes a while to start, so it stays for a person's next step. Then it gives its memory back.
_IDLE_SECONDS: Final = 120
# A job that has less time left than this would report a budget that its model has not used up.
_MIN_SECONDS: Final = 2.0
# A job ends by itself at its deadline, unless one step of it takes longer than this.
GRACE_SECONDS: Final = 1.0
_BUSY: Final = "The cluster is getting ready to play models, or plays other ones. Try again in a few seconds."
_DEFECT: Final = "Playing these models has failed unexpectedly. Nothing else is affected."
_BEYOND_LIMITS: Final = (
    "Playing these models needs more memory or time than it may use, or the cluster is overloaded. "
    "Nothing else is affected. Try again, or try smaller models and variables."
)
_read_reply = msgspec.msgpack.Decoder(Question | Finished).decode


class Player:
    """The process starts with the first job."""

    def __init__(
        self,
        read_versions: Callable[[ReadVersions], Awaitable[Versions]] | None,
        drafts: DraftStore,
    ) -> None:
        self._read_versions = read_versions
        self._drafts = drafts
        self._process: Process | None = None
        self._is_ready = False
        self._idle_timer: asyncio.TimerHandle | None = None
        self._one_at_a_time = asyncio.Lock()

    async def play(self, job: Job) -> bytes:
        """Return a job's result as JSON. Raises `Refused`."""
        async with AsyncExitStack() as stack:
            try:
                async with asyncio.timeout(job.deadline - _MIN_SECONDS - time.monotonic()):
                    await stack.enter_async_context(self._one_at_a_time)
                    stack.enter_context(self._keeping_process())
                    process = await self._wait_until_ready()
            except TimeoutError:
                # A process that starts slowly goes on with that, or an overloaded node would never get one.
                raise Refused(_BUSY, HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE") from None
            except (OSError, EOFError) as error:
                raise self._give_up(error) from None
            try:
                async with asyncio.timeout(job.deadline + GRACE_SECONDS - time.monotonic()):
                    finished = await self._converse(process, job)
            except (OSError, EOFError) as error:
                raise self._give_up(error) from None
            except BaseException:
                # The next job would get this one's result.
                self._stop()
                raise
        if finished.defect:
            logger.error("player_failed reason=%s", finished.defect)
            raise Refused(_DEFECT, HTTPStatus.INTERNAL_SERVER_ERROR, "INTERNAL")
        if finished.refusal:
            raise Refused(finished.refusal)
        return finished.result

    @contextmanager
    def _keeping_process(self) -> Iterator[None]:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        try:
            yield
        finally:
            self._idle_timer = asyncio.get_running_loop().call_later(_IDLE_SECONDS, self._stop)

    async def _wait_until_ready(self) -> Process:
        if self._process is None or self._process.returncode is not None:
            self._is_ready = False
            self._process = await asyncio.create_subprocess_exec(
                *python_command(__package__),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                # A traceback may show variables.
                stderr=asyncio.subprocess.DEVNULL,
                preexec_fn=exit_with_parent(signal.SIGKILL),
            )
        if not self._is_ready:
            assert self._process.stdout is not None
            await self._process.stdout.readexactly(len(READY))
            self._is_ready = True
        return self._process

    async def _converse(self, process: Process, job: Job) -> Finished:
        writer = process.stdin
        reader = process.stdout
        assert writer is not None
        assert reader is not None
        writer.write(pack(job))
        while True:
            (length,) = LENGTH.unpack(await reader.readexactly(LENGTH.size))
            match reply := _read_reply(await reader.readexactly(length)):
                case Finished():
                    return reply
                case ReadDraft():
                    writer.write(pack(self._read_draft(reply)))
                case ReadVersions():
                    assert self._read_versions is not None
                    writer.write(pack(await self._read_versions(reply)))

    def _give_up(self, error: Exception) -> Refused:
        """End a process that has died or overrun its deadline."""
        logger.error("player_stopped reason=%s", type(error).__name__)
        self._stop()
        return Refused(_BEYOND_LIMITS, HTTPStatus.UNPROCESSABLE_ENTITY, "TOO_LARGE")

    def _read_draft(self, question: ReadDraft) -> DraftContent | None:
        if (found := self._drafts.read_defining(question.kind, question.id)) is None:
            return None
        draft_id, draft = found
        return DraftContent(draft_id, f"{draft.name}.{draft.file_type}", draft.content)

    def _stop(self) -> None:
        if self._process is not None:
            with suppress(ProcessLookupError):
                self._process.kill()
            self._process = None
