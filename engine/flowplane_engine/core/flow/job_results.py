"""What a worker decides besides variables, and what a client learns of that decision."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from flowplane_engine.core.rejections import CommandRejected


@dataclass(frozen=True, slots=True)
class JobResult:
    """The first three are for task listeners, the next three for ad hoc subprocesses. Other jobs ignore them.

    Attributes:
        corrections: attributes of the user task (`languages.bpmn.assignments`); "" removes one.
        elements: those to activate, as (id, variables).
        problem: why it cannot be read. Only a job that would use it is refused, as earlier releases ignored any result.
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
        """Tell the client. What has ended it is not on disk yet."""
        self.is_over, self.rejection = True, rejection
        self.notify()
