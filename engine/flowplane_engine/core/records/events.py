"""The events in the log. Only events change the state.

An event is stored as an array that begins with its tag. Tags are never reused, and new fields come last with a default,
so that a record keeps its meaning for every later release. A release that meets a tag it does not know refuses the log
(`storage.records`), since it cannot know what it would leave out.

Elements are named by their index in the process (`languages.bpmn.graph`), instances and everything else by their key.
Variables are JSON objects, stored as they came.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TypeAlias

from flowplane_engine.core.records.attachment_events import *  # noqa: F403
from flowplane_engine.core.records.causes import MessageReceipt, ThrownError
from flowplane_engine.core.records.changes import Change
from flowplane_engine.core.records.decision_records import EvaluationRecord
from flowplane_engine.core.records.deployment_events import *  # noqa: F403
from flowplane_engine.core.records.event_base import Event as Event
from flowplane_engine.core.records.import_events import *  # noqa: F403
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.core.records.order_events import *  # noqa: F403
from flowplane_engine.core.records.partition_events import *  # noqa: F403 - all events are imported from here
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent


class Step(IntEnum):
    """What an element instance does next."""

    BEGIN = 0
    CONTINUE = 1
    FINISH = 2


class Exit(IntEnum):
    """How an element instance was left. A KEPT one has completed, and can be compensated."""

    COMPLETED = 0
    TERMINATED = 1
    KEPT = 2


class IncidentReason(IntEnum):
    """Why an element instance cannot continue, in a form that holds no workflow data."""

    EVALUATION = 0
    NO_RETRIES = 1
    UNCAUGHT_ERROR = 2
    NO_MATCHING_FLOW = 3
    PROCESS_NOT_FOUND = 4
    INTERNAL = 5
    LIMIT = 6
    DECISION_NOT_FOUND = 7


class ProcessDeployed(Event, tag=1):
    """A version of a process. `element_ids` names its elements in the order of their indexes.

    `start_messages` has the names of the messages that start it, each with its start event. A name may come from an
    expression, which must not be evaluated again when the log is read. For `bound`, see `core.flow.bindings`.
    Releases before 1.8.0 ignored job priorities, so their versions lack `has_job_priorities` whatever the file says.
    Versions from before 1.9.0 lack `copies_collections` and `adopts_correlation_key` in the same way, and those
    from before 1.10.0 lack `passes_business_ids`.
    For `former_id`, see `core.flow.former_ids`. For `imported_key`, see `core.imports.forms`.
    """

    key: int
    version: int
    process_id: str
    resource_name: str
    xml: bytes
    element_ids: list[str]
    start_messages: dict[str, int] = {}
    bound: dict[str, int] = {}
    is_camunda7: bool = False
    has_job_priorities: bool = False
    copies_collections: bool = False
    adopts_correlation_key: bool = False
    former_id: str = ""
    imported_key: int = 0
    passes_business_ids: bool = False


class InstanceStarted(Event, tag=2):
    """A process instance. `parent_key` is the call activity that started it, or 0.

    A `correlation_key` is locked while the instance runs: a message with it starts no second one. For
    `traceparent`, see `core.flow.tracing`. Releases before 1.7.0 skip `business_id` and `tags`, so these need no higher
    data format. Nor does the `fingerprint` (`core.tables.start_keys`). The instance is terminated once an element with
    an id in `ends_after` ends. For `locks_business_id` and `lacks_business_id`, see `ElementInstance`.
    """

    key: int
    process_key: int
    parent_key: int
    started_at: int
    correlation_key: str = ""
    traceparent: str = ""
    business_id: str = ""
    tags: tuple[str, ...] = ()
    ends_after: tuple[str, ...] = ()
    fingerprint: bytes = b""
    locks_business_id: bool = False
    lacks_business_id: bool = False


class ElementEntered(Event, tag=3):
    """A token is at an element. `position` is the incoming flow, or in a loop the item; -1 when there is neither."""

    key: int
    parent_key: int
    element: int
    position: int
    cause: MessageReceipt | None = None


class TokenArrived(Event, tag=4):
    """A joining gateway got a token on one of its incoming flows."""

    key: int
    flow: int


class ElementLeft(Event, tag=5):
    """An element instance has ended, along with all its waits."""

    key: int
    how: Exit


class VariablesSet(Event, tag=6):
    """Variables of this one scope; those that are not named keep their values.

    Only the history reads `source`: the element instance whose output they are, or a constant of `core.records.causes`.
    `types` has the types that change (`core.variables.types`), and "" for a variable that no longer needs one.
    """

    key: int
    variables: bytes
    source: int = 0
    types: dict[str, str] | None = None


class LoopStarted(Event, tag=7):
    """The items that a multi-instance activity repeats for. An ad hoc subprocess begins with none."""

    key: int
    items: bytes


class LoopItemCompleted(Event, tag=8):
    """The result of one loop iteration, or of one flow of an ad hoc subprocess.

    `source` is as in `VariablesSet`. `is_terminated` means that an operator has ended the item. Releases before 1.8.0
    skip both fields, so they need no higher data format.
    """

    key: int
    index: int
    result: bytes
    source: int = 0
    is_terminated: bool = False


class CompensationStarted(Event, tag=9):
    """A completed activity, kept in `scope_key`, is active again within `parent_key`, to be undone.

    With `is_migration`, it is active only to migrate, and the same command leaves it again. Only the history reads
    this field, and releases before 1.8.0 skip it.
    """

    key: int
    scope_key: int
    parent_key: int
    is_migration: bool = False


class HandlerUsed(Event, tag=180):
    """A subprocess, kept in `scope_key`, has had its own compensation handler. Only those inside it are left."""

    key: int
    scope_key: int


class JobCreated(Event, tag=10):
    """Work for a worker. `headers` is empty when they are those of the model."""

    key: int
    owner_key: int
    type: str
    retries: int
    headers: bytes = b""
    kind: JobKind = JobKind.BPMN_ELEMENT
    listener_event: ListenerEvent = ListenerEvent.UNSPECIFIED
    priority: int = 0


class JobActivated(Event, tag=11):
    """A worker has the job until the deadline."""

    key: int
    deadline: int
    worker: str = ""


class JobLeased(Event, tag=120):
    """Until the job's next activation, a worker's report must bring this token."""

    key: int
    token: str


class JobReleased(Event, tag=12):
    """The job can be activated again. With `is_unlocked`, its last worker can no longer report on it by name."""

    key: int
    is_unlocked: bool = False


class JobFailed(Event, tag=13):
    """A job failed. It is retried at `retry_at` or immediately. Without retries, an incident follows.

    Only an external task's failure has `details`, which the job keeps with the message, for its next worker. Releases
    before 1.8.0 skip them, and have no such workers.
    """

    key: int
    retries: int
    retry_at: int
    message: str
    cause: ThrownError | None = None
    details: str | None = None


class JobRetriesUpdated(Event, tag=14):
    """The remaining retries were set, by a client or by resolving the job's incident."""

    key: int
    retries: int


class JobDeadlineUpdated(Event, tag=15):
    """The job's deadline changed."""

    key: int
    deadline: int


class TimerStarted(Event, tag=16):
    """A timer of `element` within the owner.

    After the first time it repeats every `interval`, an ISO 8601 duration or a cron expression: `repetitions` times,
    or forever when that is negative.
    """

    key: int
    owner_key: int
    element: int
    due: int
    interval: str = ""
    repetitions: int = 0


class TimerRepeated(Event, tag=17):
    """A timer was rescheduled. With `due` 0, it is suspended until its incident is resolved.

    An `interval` replaces the timer's own, which counted in another time zone.
    """

    key: int
    due: int
    repetitions: int
    interval: str = ""


class MessageSubscribed(Event, tag=18):
    """The owner waits for a message on behalf of `element`, since `opened_at` (`core.flow.moments`)."""

    key: int
    owner_key: int
    element: int
    name: str
    correlation_key: str
    opened_at: int = 0
    business_id: str = ""


class SignalSubscribed(Event, tag=19):
    """The owner waits for a signal on behalf of `element`. For the times, see `SignalSubscription`."""

    key: int
    owner_key: int
    element: int
    name: str
    opened_at: int = 0
    listens_since: int = 0


class IncidentRaised(Event, tag=20):
    """The owner is blocked until this incident is resolved.

    It then repeats `step`. With a `wait_key`, that job becomes available again or that timer becomes due instead.
    If that is the owner's own key, the incident stops a whole instance tree (`core.limits.budgets`).
    """

    key: int
    owner_key: int
    reason: IncidentReason
    message: str
    step: Step
    wait_key: int = 0


class StepPostponed(Event, tag=21):
    """The owner continues later, so that a long chain of steps does not keep others waiting."""

    key: int
    owner_key: int
    step: Step
    due: int


class WaitEnded(Event, tag=22):
    """A job, timer, subscription, incident or postponed step is over while its owner is still active."""

    key: int
    cause: MessageReceipt | ThrownError | None = None


class MessagePublished(Event, tag=23):
    """A message, kept until it expires. `traceparent` is its caller's, for the instances that it starts.

    With a `business_id`, which needs data format 8, it reaches only subscriptions that have the same one.
    """

    key: int
    name: str
    correlation_key: str
    variables: bytes
    expires_at: int
    message_id: str = ""
    traceparent: str = ""
    ttl_ms: int | None = None
    business_id: str = ""


class MessageCorrelated(Event, tag=24):
    """An instance of this process got the message. No other instance of the process gets it."""

    key: int
    process_id: str


class MessageExpired(Event, tag=25):
    """The message is no longer kept. `is_deleted` means that a person has deleted it before its expiry."""

    key: int
    is_deleted: bool = False


class ElementMigrated(Event, tag=26):
    """An element instance continues as an element of another version."""

    key: int
    process_key: int
    element: int


class LoopEnded(Event, tag=27):
    """The completion condition of a multi-instance activity holds: no further item begins.

    An ad hoc subprocess now completes as soon as nothing is active in it.
    """

    key: int


class SignalBroadcast(Event, tag=28):
    """A client has sent a signal, and got this key for it. Or else the key is that of a decision's `evaluation`.

    Earlier releases only take the key from this event, whereas a tag of its own would keep them from reading the log.
    So it also carries a `change` for the change log, and then repeats the last key.
    """

    key: int
    name: str
    evaluation: EvaluationRecord | None = None
    change: Change | None = None


class ClockSetBack(Event, tag=29):
    """The engine's clock moved backwards. All waits keep their remaining time."""

    milliseconds: int


# Only data of format 4 or later has the following events.


class JobHeadersChanged(Event, tag=38):
    """A user task was assigned or changed. These are all of its headers."""

    key: int
    headers: bytes


class ConditionSubscribed(Event, tag=39):
    """The owner waits for the condition of `element`."""

    key: int
    owner_key: int
    element: int


class ConditionScheduled(Event, tag=40):
    """The check of a condition is postponed until `due`. With 0, it is no longer postponed."""

    key: int
    due: int


# Only data of format 5 or later has the following events.


class ListeningChanged(Event, tag=55):
    """An element instance waits for listeners or, with None, has stopped waiting for them."""

    key: int
    listening: Listening | None


class ListenersAdvanced(Event, tag=56):
    """`done` of an instance's listeners have completed, the last one with these corrections to a user task."""

    key: int
    done: int
    corrections: dict[str, str] = {}


class JobDenied(Event, tag=58):
    """The job of a task listener has completed with a denial."""

    key: int
    reason: str


class JobCancelled(Event, tag=57):
    """A job is over without a result, while its owner is still active."""

    key: int


# Only data of format 7 or later has the following events.


class VariableAppended(Event, tag=97):
    """A variable of this scope, which is a list with items, gets one more."""

    key: int
    name: str
    item: bytes


# A value's JSON, or the scope that has the value under the same name, or that scope and another name. A scope is given
# by how far its key lies below that of the event, so 0 is a value that stays as it is.
CopiedValue: TypeAlias = bytes | int | tuple[int, str]


class VariablesCopied(Event, tag=105):
    """Like `VariablesSet`, but some values are those that other variables have just before this event.

    `size` is that of the whole write, by which a reader can bound its work.
    """

    key: int
    values: dict[str, CopiedValue]
    size: int
    source: int = 0
    types: dict[str, str] | None = None


class ChangeNoted(Event, tag=117):
    """A process instance's latest changes of variables that must not run twice, and whether each has taken effect."""

    key: int
    changes: dict[str, bool]


class FormerIdSet(Event, tag=160):
    """A process instance keeps the id that it had in Camunda 7. With a `job_key`, that job of an element does."""

    key: int
    former_id: str
    job_key: int = 0


# Only data of format 8 or later has the following events.


class BusinessIdAssigned(Event, tag=204):
    """A running top-level instance gets its business id. With "", a called instance does not inherit that id."""

    key: int
    business_id: str


EVENTS: tuple[type[Event], ...] = tuple(Event.__subclasses__())
