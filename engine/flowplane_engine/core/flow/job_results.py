"""What a worker decides besides variables, and what a client learns of that decision."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from flowplane_engine.core.rejections import CommandRejected


@dataclass(frozen=True, slots=True)
class JobResult:
    """A worker's decision: a task listener's denial or corrections, or how an ad hoc subprocess continues.

    Other jobs ignore the result.

    Attributes:
        corrections: attributes of the user task (`languages.bpmn.assignments`); "" removes one.
        elements: the elements to activate, as (id, variables).
        problem: why the result cannot be read. Only a job that would use the result is refused, because earlier
            releases ignored any result.
    """

    is_denied: bool = False
    denied_reason: str = ""
    corrections: Mapping[str, str] = field(default_factory=dict)
    elements: Sequence[tuple[str, bytes]] = ()
    is_fulfilled: bool = False
    cancels_remaining: bool = False
    problem: str = ""


NO_RESULT: Final = JobResult()


class PendingChange:
    """A command on a user task whose listeners are running. Only the leader has it, while the client waits."""

    def __init__(self) -> None:
        self.is_over = False
        self.rejection: CommandRejected | None = None
        self.notify: Callable[[], None] = lambda: None

    def end(self, rejection: CommandRejected | None = None) -> None:
        """Notify the waiting client. The events that have ended the change are not on disk yet."""
        self.is_over = True
        self.rejection = rejection
        self.notify()
