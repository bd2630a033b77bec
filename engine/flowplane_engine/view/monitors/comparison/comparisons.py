"""Keeps each monitor's model and latest result, and runs one comparison at a time in a child process."""

from __future__ import annotations

import asyncio
import hashlib
import logging
import signal
import time
from dataclasses import dataclass
from importlib.util import find_spec
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.support.children import exit_with_parent, python_command
from flowplane_engine.view.monitors.comparison.job import Job, Outcome

if TYPE_CHECKING:
    from flowplane_engine.view.monitors.comparison.job import Cases
    from flowplane_engine.view.settings.store import SettingsStore

logger = logging.getLogger(__name__)

_MAX_SECONDS: Final = 300
# An open page asks again and again. Its monitor rests this many times as long as its comparison took.
_REST_FACTOR: Final = 4
_BEYOND_LIMITS: Final = (
    "The comparison needs more memory or time than it may use. The monitor is not affected. "
    "Compare a smaller model, or one with fewer parallel paths."
)


class StoredModel(msgspec.Struct, frozen=True):
    """A BPMN file as it was given."""

    content: bytes
    name: str
    file_name: str | None
    element_count: int
    stored_at: int


@dataclass
class Comparison:
    """A model with the outcome for the cases that have this digest."""

    model: StoredModel
    outcome: Outcome | None = None
    digest: bytes = b""
    computed_at: int = 0
    resting_until: float = 0
    task: asyncio.Task[None] | None = None


def is_installed() -> bool:
    """Return whether the engine has the extra."""
    return find_spec("r4pm") is not None


class Comparisons:
    """Results are kept only in memory, because asking computes them again."""

    def __init__(self, store: SettingsStore) -> None:
        self._store = store
        self._known: dict[str, Comparison] = {}
        self._one_at_a_time = asyncio.Lock()

    def find(self, monitor_id: str) -> Comparison | None:
        """Return a monitor's comparison, if it has a model."""
        if monitor_id not in self._known and (model := self._store.read_model(monitor_id, StoredModel)):
            self._known[monitor_id] = Comparison(model)
        return self._known.get(monitor_id)

    def put(self, monitor_id: str, model: StoredModel | None) -> None:
        """Replace or remove a monitor's model. Raises `OSError`."""
        self._store.write_model(monitor_id, StoredModel, model)
        if (earlier := self._known.pop(monitor_id, None)) and earlier.task:
            earlier.task.cancel()

    def refresh(self, comparison: Comparison, cases: Cases, now: int) -> bool:
        """Return whether the outcome is for these cases. Otherwise compare them, as soon as that is due."""
        digest = hashlib.sha256(msgspec.msgpack.encode(cases)).digest()
        if digest != comparison.digest and comparison.task is None and time.monotonic() >= comparison.resting_until:
            comparison.task = asyncio.create_task(self._compare(comparison, cases, digest, now))
        return digest == comparison.digest

    async def _compare(self, comparison: Comparison, cases: Cases, digest: bytes, now: int) -> None:
        async with self._one_at_a_time:
            started_at = time.monotonic()
            outcome = await _run_process(Job(comparison.model.content, cases))
        comparison.resting_until = time.monotonic() + _REST_FACTOR * (time.monotonic() - started_at)
        comparison.outcome = outcome or Outcome(failure=_BEYOND_LIMITS)
        comparison.computed_at = now
        comparison.task = None
        # A process that was killed may have been so by chance, so the same cases are tried again.
        comparison.digest = digest if outcome else b""


async def _run_process(job: Job) -> Outcome | None:
    try:
        process = await asyncio.create_subprocess_exec(
            *python_command(__package__),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            # A traceback may show activities.
            stderr=asyncio.subprocess.DEVNULL,
            preexec_fn=exit_with_parent(signal.SIGKILL),
        )
    except OSError as error:
        logger.error("comparison_not_started errno=%s", error.errno)
        return None
    try:
        output, _ = await asyncio.wait_for(process.communicate(msgspec.msgpack.encode(job)), _MAX_SECONDS)
        return msgspec.msgpack.decode(output, type=Outcome)
    except TimeoutError, msgspec.DecodeError:
        logger.error("comparison_failed status=%s", process.returncode)
        return None
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
