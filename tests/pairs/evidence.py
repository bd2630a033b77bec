"""What clients saw and what Flowplane said while one operation met one fault. Times are seconds since 1970."""

from __future__ import annotations

import math
from dataclasses import dataclass, field

# This fault precedes the request, and still lasts when the pair is judged.
LASTING_FAULT = "dead_node"


@dataclass(frozen=True)
class Attempt:
    """A request to start the instance with this number. It has a key if the cluster has acknowledged it."""

    number: int
    sent_at: float
    ended_at: float
    key: int | None


@dataclass(frozen=True)
class Report:
    """What the API and the alert rules said at one time."""

    at: float
    phase: str
    is_available: bool
    alerts: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Period:
    """A time whose work Flowplane has said that it gives up."""

    start: float
    end: float = math.inf


@dataclass
class Evidence:
    """All that the judge knows.

    Attributes:
        node_lost_at: when the lasting fault began.
        state, message: how the operation ended. The state is "refused" if the API did not accept it.
        found: the number and key of each instance that the cluster has in the end.
        undone: the numbers of the instances that a successful operation removes.
        backed_up: the numbers in the backup that the operation has taken, or None if it was no backup.
        requested, claimed, actual: facts such as the release, in the request, in the API and on the machine.
        remedies: what a person had to do after the fault.
        old_token_seconds: for how long after a revocation a node still accepted a revoked token.
        were_survivors_stopped: a node has exited that the lasting fault had spared.
        is_node_left_hanging: a node that had served was frozen, and Flowplane has not ended it.
    """

    operation: str
    fault: str
    requested_at: float = 0.0
    node_lost_at: float = 0.0
    state: str = ""
    message: str = ""
    attempts: list[Attempt] = field(default_factory=list)
    reports: list[Report] = field(default_factory=list)
    announced_losses: list[Period] = field(default_factory=list)
    found: set[tuple[int, int]] = field(default_factory=set)
    undone: set[int] = field(default_factory=set)
    backed_up: set[int] | None = None
    requested: dict[str, object] = field(default_factory=dict)
    claimed: dict[str, object] = field(default_factory=dict)
    actual: dict[str, object] = field(default_factory=dict)
    remedies: list[str] = field(default_factory=list)
    old_token_seconds: float = 0.0
    were_survivors_stopped: bool = False
    is_node_left_hanging: bool = False

    @property
    def acknowledged(self) -> list[Attempt]:
        return [attempt for attempt in self.attempts if attempt.key is not None]

    @property
    def lost(self) -> list[Attempt]:
        return [attempt for attempt in self.acknowledged if (attempt.number, attempt.key) not in self.found]

    @property
    def alerts(self) -> set[str]:
        return {alert for report in self.reports for alert in report.alerts}
