"""Runs the periodic work that belongs to no instance. A task that fails is rolled back, and pauses alone."""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.savepoints import contain_run, take_savepoint

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.flow.tokens import Tokens

RETRY_MS: Final = 10_000
# Each further attempt would interrupt the whole partition again.
RETRY_AFTER_REPLAY_MS: Final = 3_600_000


class DueItemFailed(Exception):
    """A timer, a `Task` or another due item failed unexpectedly."""

    def __init__(self, key: int) -> None:
        super().__init__(f"item {key}")
        self.key = key


class Task(IntEnum):
    """The kinds of housekeeping. Their values stand in for the keys of due items."""

    START_KEYS = -1
    FORMAT = -2
    HOLDS = -3
    LOANS = -4
    RETENTION = -5
    ATTACHMENTS = -6
    DEFERRED_REQUESTS = -7
    FAILED_PAGES = -8
    DUE_TIMES = -9


class Housekeeping:
    """Only the leader's memory has the pauses, so a new leader tries every task at once."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self.paused_until: dict[Task, int] = {}

    def run(self, task: Task, work: Callable[[], object]) -> None:
        """Do a task's work, unless it pauses. Raises `DueItemFailed`."""
        if self.is_paused(task):
            return
        savepoint = take_savepoint(self._tokens)
        try:
            work()
        except Exception as error:
            if not contain_run(self._tokens, error, savepoint, "housekeeping"):
                raise DueItemFailed(task) from error
            self.pause(task)

    def is_paused(self, task: Task) -> bool:
        """Return whether a task is left out now."""
        return self.paused_until.get(task, 0) > self._tokens.state.now

    def pause(self, task: Task, milliseconds: int = RETRY_MS) -> None:
        """Leave a task out for a while."""
        self.paused_until[task] = self._tokens.state.now + milliseconds
