"""The rows of the state: element instances, and what they wait for."""

from __future__ import annotations

from collections import OrderedDict
from sys import intern
from typing import TYPE_CHECKING, TypeAlias

from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.loop_progress import ITEM_BYTES
from flowplane_engine.core.tables.rare_fields import NO_INSTANCES, RareFields
from flowplane_engine.core.tables.topics import discard
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.languages.variable_json import NO_VARIABLES, OpenVariables

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from flowplane_engine.core.records.events import IncidentReason, Step
    from flowplane_engine.languages.bpmn.graph import Condition, Element, Process


# Roughly the memory of a row with its index entries, besides its texts.
ELEMENT_BYTES = 280
_WAIT_BYTES = 280
# Up to this many children are searched one by one.
FEW_CHILDREN = 16


class ElementInstance(RareFields["ElementInstance"]):
    """An activity, event, gateway or scope that is active, with everything in it.

    Attributes:
        parent: the instance around it; for a called process the call activity; None for a top-level process instance.
        top: its `root`, or None if the instance is the root itself.
        tree_size: of a root, the `size` of all instances and waits in it.
        position: the incoming flow that its token took, or its item in a loop; -1 when there is neither.
        entered_children: how many children it has had. In a loop this is the next item. Once it has completed,
            this counts the runs of its compensation handler.
        stored_variables: the variables of this scope, as JSON or, if they are large and in use, taken apart.
        arrived_flows: at a joining gateway, the flows whose tokens are here.
        first_child, last_child, next_sibling, previous_sibling: the linked list of an instance's active children.
        kept: activities that completed in here and can be compensated.
        is_compensating: a completed activity that is active again, to be undone.
        noted_changes: see `ChangeNoted`.
        branch_ended_at: of a join or scope, when the last of its tokens so far has ended (`core.flow.moments`).
        work_delay: how late its job, or its wait beside or after a job, has begun.
        former: the `former_id` and `job_key` of `FormerIdSet`.
        correlation_key: of the message that started this process instance.
        traceparent: of a process instance; see `core.flow.tracing`.
        business_id, tags: what the client has named a top-level instance. A called one may have its own business id.
        locks_business_id: a top-level instance has started while the cluster kept business ids unique.
        lacks_business_id: a called instance has no business id, although its top-level instance has one.
        ends_after: the ids of the elements whose end terminates a top-level instance.
        suspension, resumed_at: of a root; see `core.commands.suspensions`.
        child_index: the cached result of `group_children`, for an instance with many children.
        open_joins: for a gateway and a flow, the keys of instances that `core.flow.joins` has found without its token.
    """

    __slots__ = (
        "child_count",
        "element",
        "entered_children",
        "first_child",
        "is_compensating",
        "key",
        "last_child",
        "next_sibling",
        "parent",
        "position",
        "previous_sibling",
        "stored_variables",
        "top",
        "tree_size",
        "waits",
    )

    def __init__(self, key: int, element: Element, parent: ElementInstance | None) -> None:
        self.key = key
        self.element = element
        self.parent = parent
        self.top: ElementInstance | None = None
        if parent is not None:
            self.top = parent.top or parent
        self.tree_size = 0
        self.position = -1
        # A linked list takes a fifth of the memory of a dictionary with one child, and most scopes have just one.
        self.first_child: ElementInstance | None = None
        self.last_child: ElementInstance | None = None
        self.previous_sibling: ElementInstance | None = None
        self.next_sibling: ElementInstance | None = None
        self.child_count = 0
        self.entered_children = 0
        self.stored_variables: bytes | OpenVariables = NO_VARIABLES
        self.waits: tuple[Wait, ...] = ()
        self.is_compensating = False
        self.rare_fields = None

    def __repr__(self) -> str:
        """Show the element, but never its variables."""
        return f"<{self.key} of {self.element}>"

    @property
    def variables(self) -> bytes:
        """The variables of this scope as JSON."""
        return self.stored_variables.__bytes__()

    @property
    def is_process_instance(self) -> bool:
        """Whether this is a process instance, top-level or called."""
        return self.element.scope is None

    @property
    def process_instance(self) -> ElementInstance:
        """The process instance that this belongs to; within a called process, the called one."""
        instance = self
        while instance.element.scope is not None:
            assert instance.parent is not None
            instance = instance.parent
        return instance

    @property
    def root(self) -> ElementInstance:
        """The top-level process instance around this, beyond all call activities."""
        return self.top or self

    def find_business_id(self) -> str:
        """Return the business id of the process instance that this belongs to, also an inherited one, or ""."""
        # Each subscription asks for this, so it avoids the calls of properties.
        own = self
        while own.element.scope is not None and own.parent is not None:
            own = own.parent
        values = own.rare_fields
        if values is None or not (values.business_id or values.lacks_business_id):
            values = (self.top or self).rare_fields
        return "" if values is None else values.business_id

    def describe_process_instance(self) -> dict[str, object]:
        """Return what FEEL reads as `camunda.processInstance`."""
        return {"key": self.process_instance.key, "businessId": self.find_business_id() or None}

    @property
    def size(self) -> int:
        """Roughly the bytes of memory that the instance takes, without its waits and children."""
        size = ELEMENT_BYTES + len(self.stored_variables)
        if self.rare_fields:
            if self.parent is None:
                size += len(self.business_id) + sum(ITEM_BYTES + len(text) for text in self.tags + self.ends_after)
                if (suspension := self.suspension) is not None:
                    size += suspension.size
            elif (loop := self.loop) is not None:
                size += loop.size
            if (listening := self.listening) is not None:
                size += listening.size
            if types := self.types:
                size += sum(ITEM_BYTES + len(name) + len(type_name) for name, type_name in types.items())
        return size

    @property
    def is_cancelled(self) -> bool:
        """Whether it was terminated, and only waits for listeners (`core.flow.cancelling`)."""
        listening = self.listening
        return listening is not None and listening.event in (ListenerEvent.CANCEL, ListenerEvent.CANCELING)

    @property
    def children(self) -> list[ElementInstance]:
        """The active direct children, in the order in which they were added."""
        children = []
        child = self.first_child
        while child is not None:
            children.append(child)
            child = child.next_sibling
        return children

    def group_children(self) -> Mapping[Element, OrderedDict[int, ElementInstance]]:
        """Return the active children by their elements. Among thousands, a gateway must not search for each token."""
        groups = self.child_index
        if groups is None:
            groups = {}
            for child in self.children:
                groups.setdefault(child.element, OrderedDict())[child.key] = child
            if self.child_count > FEW_CHILDREN:
                self.child_index = groups
        return groups

    def add_child(self, child: ElementInstance) -> None:
        """Add a new child."""
        self.link_child(child)
        self.entered_children += 1

    def link_child(self, child: ElementInstance) -> None:
        """Link a child without counting it as entered, for compensation or when loading a snapshot."""
        last = self.last_child
        if last is None:
            self.first_child = child
        else:
            last.next_sibling = child
            child.previous_sibling = last
        self.last_child = child
        self.child_count += 1
        if self.child_count > FEW_CHILDREN and (groups := self.child_index) is not None:
            groups.setdefault(child.element, OrderedDict())[child.key] = child

    def insert_child(self, child: ElementInstance, previous: ElementInstance | None) -> None:
        """Put a removed child back after a sibling, or at the front."""
        if previous is None:
            following = self.first_child
            self.first_child = child
        else:
            following = previous.next_sibling
            previous.next_sibling = child
        if following is None:
            self.last_child = child
        else:
            following.previous_sibling = child
        child.previous_sibling = previous
        child.next_sibling = following
        self.child_count += 1
        self.child_index = None
        self.open_joins = None

    def remove_child(self, child: ElementInstance) -> None:
        """Remove a child."""
        previous = child.previous_sibling
        following = child.next_sibling
        if previous is None:
            self.first_child = following
        else:
            previous.next_sibling = following
        if following is None:
            self.last_child = previous
        else:
            following.previous_sibling = previous
        child.previous_sibling = child.next_sibling = None
        self.child_count -= 1
        if self.child_count >= FEW_CHILDREN and (groups := self.child_index) is not None:
            discard(groups, child.element, child.key)
            if self.child_count == FEW_CHILDREN:
                self.child_index = None

    def keep(self, child: ElementInstance) -> None:
        """Keep a completed activity for its compensation."""
        if self.kept is NO_INSTANCES:
            self.kept = {}
        self.kept[child.key] = child

    def take_kept(self, key: int) -> ElementInstance:
        """Remove and return a kept activity."""
        instance = self.kept.pop(key)
        if not self.kept:
            self.kept = NO_INSTANCES
        return instance

    def drop_kept(self) -> int:
        """Forget the kept activities and return their size. They refer to this instance, so they would form a cycle."""
        kept = self.kept
        self.kept = NO_INSTANCES
        return sum(activity.size + activity.drop_kept() for activity in kept.values())

    def unlink(self) -> None:
        """Forget the children, siblings and waits, so that no cycle keeps a tree in memory. The parent stays known."""
        self.first_child = self.last_child = self.previous_sibling = self.next_sibling = None
        self.waits = ()
        if self.rare_fields:
            self.drop_kept()
            self.child_index = None

    def forget_progress(self) -> None:
        """Drop what only an active instance needs."""
        self.position = -1
        self.entered_children = 0
        self.arrived_flows = ()
        self.loop = None
        self.listening = None

    def walk(self) -> Iterator[ElementInstance]:
        """Yield this instance and its active descendants in pre-order."""
        pending = [self]
        while pending:
            instance = pending.pop()
            yield instance
            pending.extend(reversed(instance.children))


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

    __slots__ = (
        "failure",
        "is_active",
        "is_blocked",
        "kind",
        "lease",
        "listener_event",
        "own_headers",
        "priority",
        "rank",
        "retries",
        "type",
        "worker",
    )

    def __init__(
        self,
        key: int,
        owner: ElementInstance,
        type_: str,
        retries: int,
        own_headers: bytes,
        kind: JobKind,
        listener_event: ListenerEvent,
        priority: int,
    ) -> None:
        super().__init__(key, owner)
        # All jobs of a type share one string, even after a replay.
        self.type = intern(type_)
        self.kind = kind
        self.listener_event = listener_event
        self.retries = retries
        self.own_headers = own_headers
        self.priority = priority
        self.rank = key
        # Who has last activated it.
        self.worker = ""
        # The token of that activation, if its worker has asked for one.
        self.lease = ""
        # The message and details of an external task's last failure. None means that nobody has set its retries.
        self.failure: tuple[str, str] | None = None
        self.is_active = False
        self.is_blocked = False

    @property
    def size(self) -> int:
        """See `_Wait`."""
        size = _WAIT_BYTES + len(self.type) + len(self.own_headers)
        if self.failure is not None:
            size += sum(map(len, self.failure))
        return size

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
    """A timer of `element`, which repeats after `interval`: `repetitions` times more, or forever when negative.

    A timer that `is_held` is due, but waits for its turn (`core.waits.turns`).
    """

    __slots__ = ("element", "interval", "is_held", "repetitions")

    def __init__(self, key: int, owner: ElementInstance, element: Element, interval: str, repetitions: int) -> None:
        super().__init__(key, owner)
        self.element = element
        self.interval = interval
        self.repetitions = repetitions
        self.is_held = False


class MessageSubscription(_Wait):
    """Waits for a message on behalf of `element`, since `opened_at`. That is 0 if it is not known.

    `business_id` is the one that its instance had then. It is "" without a correlation key, because a business id
    alone addresses no subscription.
    """

    __slots__ = ("business_id", "correlation_key", "element", "name", "opened_at")

    def __init__(self, key: int, owner: ElementInstance, element: Element, name: str, correlation_key: str) -> None:
        super().__init__(key, owner)
        self.element = element
        self.name = _copy(name)
        self.correlation_key = _copy(correlation_key)
        self.business_id = ""
        self.opened_at = 0

    @property
    def size(self) -> int:
        """See `_Wait`. Most subscriptions also need an index entry for a topic of their own."""
        return 2 * _WAIT_BYTES + len(self.name) + len(self.correlation_key) + len(self.business_id)

    @property
    def process_id(self) -> str:
        """The id of the process that waits."""
        return self.owner.element.process.id

    @property
    def is_once(self) -> bool:
        """Whether the first message ends the wait."""
        return self.element is self.owner.element or self.element.is_interrupting


class SignalSubscription(_Wait):
    """Waits for a signal on behalf of `element`, since `opened_at`. That is 0 if it is not known.

    `listens_since` is earlier if the wait directly follows others for the same signal. It gets a late signal from that
    span, which a later one has overtaken.
    """

    __slots__ = ("element", "listens_since", "name", "opened_at")

    def __init__(self, key: int, owner: ElementInstance, element: Element, name: str) -> None:
        super().__init__(key, owner)
        self.element = element
        self.name = _copy(name)
        self.opened_at = 0
        self.listens_since = 0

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
        return next(
            (wait for wait in self.owner.waits if isinstance(wait, Incident) and wait.wait_key == self.key), None
        )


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
        """Whether the incident stops its owner's whole instance tree (`State.is_held`)."""
        return self.wait_key == self.owner.key


class PostponedStep(_Wait):
    """Continues with `step` when it is due."""

    __slots__ = ("step",)

    def __init__(self, key: int, owner: ElementInstance, step: Step) -> None:
        super().__init__(key, owner)
        self.step = step


Receiver: TypeAlias = MessageSubscription | SignalSubscription
Subscription: TypeAlias = Timer | MessageSubscription | SignalSubscription | ConditionSubscription
Wait: TypeAlias = Job | Subscription | Incident | PostponedStep


def find_task(instance: ElementInstance) -> Job | None:
    """Return an element instance's open user task."""
    return next((wait for wait in instance.waits if isinstance(wait, Job) and wait.type == NATIVE_USER_TASK_TYPE), None)


def check_not_suspended(instance: ElementInstance) -> None:
    """Raise `CommandRejected` if an instance's tree is suspended."""
    if instance.root.suspension is not None:
        reason = f"The instance {instance.root.key} is suspended. Try again when it has been resumed."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)


def element_of(owner: ElementInstance, index: int) -> Element:
    """Return an element of an instance's process."""
    element = owner.element.process.elements[index]
    assert element is not None
    return element


def _copy(text: str) -> str:
    """Return a copy of a text. Rows share no texts after a restart, so a node could otherwise fail to load them."""
    return f"{text} "[:-1]
