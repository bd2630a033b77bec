"""What element instances wait for."""

from __future__ import annotations

from sys import intern
from typing import TYPE_CHECKING, TypeAlias

if TYPE_CHECKING:
    from flowplane_engine.bpmn.graph import Condition, Element, Process
    from flowplane_engine.bpmn.job_kinds import JobKind, ListenerEvent
    from flowplane_engine.core.events import IncidentReason, Step
    from flowplane_engine.core.instances import ElementInstance

# Roughly the memory of a wait with its index entries, besides its texts.
_WAIT_BYTES = 280


class _Wait:
    """Base class of waits. `due` is when the engine next processes the wait, or 0 for never."""

    __slots__ = ("due", "key", "owner")

    def __init__(self, key: int, owner: ElementInstance) -> None:
        self.key = key
        self.owner = owner
        self.due = 0

    @property
    def size(self) -> int:
        """Roughly the bytes of memory that it takes."""
        return _WAIT_BYTES


class Job(_Wait):
    """Work for a worker. `due` is its deadline while it is activated, and its retry time after a failure.

    A blocked job has failed with no retries left, and waits until its incident is resolved. Ready jobs are activated in
    the order of their `rank`, in memory and on disk.
    """

    __slots__ = ("is_active", "is_blocked", "kind", "listener_event", "own_headers", "rank", "retries", "type")

    def __init__(
        self,
        key: int,
        owner: ElementInstance,
        type_: str,
        retries: int,
        own_headers: bytes,
        kind: JobKind,
        listener_event: ListenerEvent,
    ) -> None:
        super().__init__(key, owner)
        # All jobs of a type share one string, even after a replay.
        self.type = intern(type_)
        self.kind = kind
        self.listener_event = listener_event
        self.retries = retries
        self.own_headers = own_headers
        self.rank = key
        self.is_active = False
        self.is_blocked = False

    @property
    def size(self) -> int:
        """See `_Wait`."""
        return _WAIT_BYTES + len(self.type) + len(self.own_headers)

    @property
    def is_ready(self) -> bool:
        """Whether it only waits for a worker."""
        return not self.is_active and not self.is_blocked and not self.due

    @property
    def deadline(self) -> int:
        """When the worker's activation expires."""
        return self.due

    @property
    def headers(self) -> bytes:
        """The headers for the worker, as JSON."""
        if self.own_headers or self.owner.element.job is None:
            return self.own_headers or b"{}"
        return self.owner.element.job.headers

    @property
    def process(self) -> Process:
        """The process version that it belongs to."""
        return self.owner.element.process

    @property
    def process_instance(self) -> ElementInstance:
        """The process instance that it belongs to."""
        return self.owner.process_instance


class Timer(_Wait):
    """A timer of `element`, which repeats after `interval`: `repetitions` times more, or forever when negative."""

    __slots__ = ("element", "interval", "repetitions")

    def __init__(self, key: int, owner: ElementInstance, element: Element, interval: str, repetitions: int) -> None:
        super().__init__(key, owner)
        self.element = element
        self.interval = interval
        self.repetitions = repetitions


class MessageSubscription(_Wait):
    """Waits for a message on behalf of `element`."""

    __slots__ = ("correlation_key", "element", "name")

    def __init__(self, key: int, owner: ElementInstance, element: Element, name: str, correlation_key: str) -> None:
        super().__init__(key, owner)
        self.element = element
        self.name = _copy(name)
        self.correlation_key = _copy(correlation_key)

    @property
    def size(self) -> int:
        """See `_Wait`. Most have a topic of their own."""
        return 2 * _WAIT_BYTES + len(self.name) + len(self.correlation_key)

    @property
    def process_id(self) -> str:
        """The id of the process that waits."""
        return self.owner.element.process.id

    @property
    def is_once(self) -> bool:
        """Whether the first message ends the wait."""
        return self.element is self.owner.element or self.element.is_interrupting


class SignalSubscription(_Wait):
    """Waits for a signal on behalf of `element`."""

    __slots__ = ("element", "name")

    def __init__(self, key: int, owner: ElementInstance, element: Element, name: str) -> None:
        super().__init__(key, owner)
        self.element = element
        self.name = _copy(name)

    @property
    def size(self) -> int:
        """See `_Wait`."""
        return _WAIT_BYTES + len(self.name)

    @property
    def is_once(self) -> bool:
        """Whether the first signal ends the wait."""
        return self.element is self.owner.element or self.element.is_interrupting


class ConditionSubscription(_Wait):
    """Waits for the condition of `element`. It is `due` while a check is postponed."""

    __slots__ = ("element",)

    def __init__(self, key: int, owner: ElementInstance, element: Element) -> None:
        super().__init__(key, owner)
        self.element = element

    @property
    def condition(self) -> Condition:
        """What it waits for."""
        condition = self.element.condition
        assert condition is not None
        return condition

    @property
    def incident(self) -> Incident | None:
        """The open incident of its last check."""
        return next((it for it in self.owner.waits if isinstance(it, Incident) and it.wait_key == self.key), None)


class Incident(_Wait):
    """Blocks its owner until resolved. Then `step` is retried, or the job or timer `wait_key` resumes."""

    __slots__ = ("message", "reason", "step", "wait_key")

    def __init__(
        self, key: int, owner: ElementInstance, reason: IncidentReason, message: str, step: Step, wait_key: int
    ) -> None:
        super().__init__(key, owner)
        self.reason = reason
        self.message = _copy(message)
        self.step = step
        self.wait_key = wait_key

    @property
    def size(self) -> int:
        """See `_Wait`."""
        return _WAIT_BYTES + len(self.message)

    @property
    def stops_tree(self) -> bool:
        """Whether it holds everything in its owner (`State.is_held`)."""
        return self.wait_key == self.owner.key


class PostponedStep(_Wait):
    """Continues with `step` when it is due."""

    __slots__ = ("step",)

    def __init__(self, key: int, owner: ElementInstance, step: Step) -> None:
        super().__init__(key, owner)
        self.step = step


Subscription: TypeAlias = Timer | MessageSubscription | SignalSubscription | ConditionSubscription
Wait: TypeAlias = Job | Subscription | Incident | PostponedStep


def _copy(text: str) -> str:
    """Return a text of its own, as after a restart. If rows shared one, a node could accept more than it can load."""
    return f"{text} "[:-1]
