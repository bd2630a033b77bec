"""The messages of calls that the gRPC protocol lacks. REST makes these calls, and nodes forward them like the others.

Nodes of neighbouring releases exchange them, so a new field has a default.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Self, cast

import msgspec

from flowplane_engine.core.commands.modification import Modification
from flowplane_engine.core.commands.task_work import TaskWork
from flowplane_engine.core.commands.time_zone import ZonePreview
from flowplane_engine.core.commands.timer_moves import TimerMove
from flowplane_engine.core.records.attachment_rows import Attachment
from flowplane_engine.core.records.changes import FileOrigin
from flowplane_engine.core.records.requests import ClusterVariable, JobAmount
from flowplane_engine.core.tables.change_log import ChangeFilter, ChangePage
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.graph import ResourceKind
from flowplane_engine.node.gateway.search import Search
from flowplane_engine.protocol.migrations import CheckedInstance
from flowplane_engine.protocol.variable_changes import ChangePreview, VariableChange


class OwnMessage(msgspec.Struct):
    """A message that nodes can forward, because it has the same two methods as a protocol buffer."""

    def SerializeToString(self) -> bytes:  # noqa: N802
        """Return the message as bytes."""
        return msgspec.msgpack.encode(self)

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """Return the message that these bytes hold."""
        return msgspec.msgpack.decode(content, type=cls)


class Done(OwnMessage):
    """The response of a command without a result."""


class Lookup(OwnMessage):
    """Asks for what has this key."""

    key: int


class TimerFiring(OwnMessage):
    """Fires a timer early. With `is_job`, it does so as Camunda 7 executes a job. Releases before 1.9.0 skip that."""

    key: int
    is_job: bool = False


class Found(OwnMessage):
    """What a lookup has found, ready for the client. It is empty for a task or process without a form."""

    content: bytes

    def read_value[Value](self, decode: Callable[[bytes], Value]) -> Value:
        """Return the result of a command that gives a `FoundValue`. `decode` reads one that another node has sent."""
        return decode(self.content)


class FoundValue(Found):
    """A result for the node itself, which is encoded only if another node has asked. Read it with `read_value`."""

    value: Any

    @classmethod
    def of(cls, value: object) -> Self:
        """Hold a value that no later command changes."""
        return cls(b"", value)

    def read_value[Value](self, decode: Callable[[bytes], Value]) -> Value:
        """See `Found`."""
        return cast("Value", self.value)

    def SerializeToString(self) -> bytes:  # noqa: N802
        """Return a `Found` with the value as MessagePack."""
        return Found(msgspec.msgpack.encode(self.value)).SerializeToString()


class PreviewedDeployment(OwnMessage):
    """Files with their names. Unless `preview_id` is "", they are deployed only while that preview holds."""

    files: list[tuple[str, bytes]]
    preview_id: str
    dialect: DialectChoice = DialectChoice.IF_REFUSED
    note: str = ""
    origins: dict[str, FileOrigin] = {}


class DeployedVersion(msgspec.Struct):
    """The latest version of a model after a deployment."""

    kind: ResourceKind
    id: str
    name: str
    version: int
    key: int
    file_name: str
    is_new: bool


class DeployedVersions(OwnMessage):
    """All models of a deployment."""

    items: list[DeployedVersion]


class DeploymentReceipt(OwnMessage):
    """The record of a named deployment.

    Attributes:
        holders: the key of the latest deployment of each of its versions.
        other_files: the names of the files that are no models, by the keys of these deployments.
    """

    key: int
    time: int
    holders: dict[int, int] = {}
    other_files: dict[int, list[str]] = {}


class DeploymentRemoval(OwnMessage):
    """A deployment, and the versions that are deleted with it."""

    key: int
    versions: list[int]


class PartitionSearch(OwnMessage):
    """Searches the user tasks of a partition."""

    partition: int
    search: Search


class VariableSearch(OwnMessage):
    """Searches the variables that a user task sees."""

    key: int
    search: Search


class Matches(OwnMessage):
    """How many rows match a search, and those that may be on its page."""

    total: int
    rows: list[dict[str, Any]]


class UserTaskChange(OwnMessage):
    """New attributes of a user task; "" removes one."""

    key: int
    changes: dict[str, str]
    only_if_unassigned: bool = False
    action: str = ""


class VariablesFor(OwnMessage):
    """Variables for a user task, which they complete. `action` is for task listeners."""

    key: int
    variables: bytes
    action: str = ""


class WorkFor(OwnMessage):
    """A member's command for a task. It has calls of its own, because an earlier node would ignore the caller."""

    key: int
    work: TaskWork


class MessageDelivery(OwnMessage):
    """A message for the subscription with this key."""

    key: int
    variables: bytes
    message_key: int = 0


class ManualFailure(OwnMessage):
    """Fails the job with this key, whether or not a worker has it."""

    key: int
    retries: int
    message: str


class BackoffEnd(OwnMessage):
    """Lets failed jobs of the process instance with this key run again now."""

    key: int
    job_keys: list[int]


class TimerChange(OwnMessage):
    """Moves timers on the partition of this key."""

    key: int
    move: TimerMove


class SuspensionChange(OwnMessage):
    """Suspends or resumes the tree of the process instance with this key."""

    key: int
    is_suspended: bool
    shifts_timers: bool = False


class OverdueTimerSearch(OwnMessage):
    """Asks what resuming the trees of these instances would fire. They are all on the partition of `key`."""

    key: int
    instance_keys: list[int]
    shifts_timers: bool


class OverdueTimerCounts(OwnMessage):
    """One count for each instance that was asked about."""

    counts: list[int]


class Changed(OwnMessage):
    """Whether a command has found anything to change."""

    has_changed: bool


class VariableLookup(OwnMessage):
    """Asks for a variable of the scope with this key."""

    key: int
    name: str


class ChangeFor(OwnMessage):
    """A change of the variables of the process instance with this key. A preview cuts off long values."""

    key: int
    change: VariableChange
    max_shown_bytes: int = 0


class PreviewedChange(OwnMessage):
    """What a change of variables would do."""

    preview: ChangePreview


class ExplainedWait(OwnMessage):
    """Why a tree waits, as in `core.waits.reasons`. The `cause` is empty if it does not."""

    cause: str
    message: str
    partition: int
    until: int


class InstanceModification(OwnMessage):
    """Modifies the process instance with this key."""

    key: int
    modification: Modification


class InstanceMigration(OwnMessage):
    """Migrates the process instance with this key."""

    key: int
    target_key: int
    element_ids: dict[str, str]
    renewed: list[str]


class MigrationDryRun(InstanceMigration):
    """Only checks the migration, also for further instances of the same partition."""

    further_keys: list[int]


class CheckedInstances(OwnMessage):
    """The results of a `MigrationDryRun`."""

    items: list[CheckedInstance]


class MessageCorrelation(OwnMessage):
    """A message that is not kept for later subscribers."""

    name: str
    correlation_key: str
    variables: bytes
    business_id: str = ""


class Receivers(OwnMessage):
    """The instances that took a message, and for each further process its subscriptions on other partitions."""

    instance_keys: list[int]
    message_key: int = 0
    remote_subscriptions: list[list[int]] = []


class ConditionEvaluation(OwnMessage):
    """Variables for the conditional start events of one process version, or of all latest ones with the key 0."""

    process_key: int
    variables: bytes


class ExpressionEvaluation(OwnMessage):
    """An expression, which also sees the variables of the element instance with this key, unless that is 0."""

    key: int
    text: str
    variables: bytes


class StartedInstances(OwnMessage):
    """The keys of each instance's process version and of the instance."""

    keys: list[tuple[int, int]]


class AdHocActivation(OwnMessage):
    """Elements of an ad hoc subprocess, each with its variables."""

    key: int
    elements: list[tuple[str, bytes]]
    cancels_remaining: bool


class NewAttachment(OwnMessage):
    """Begins an upload."""

    attachment: Attachment


class AttachmentLookup(OwnMessage):
    """Asks for a complete attachment."""

    id: str


class AttachmentLink(OwnMessage):
    """The parts of a link, and the token versions that the client's node accepts."""

    key: int
    expires_at: int
    signature: str
    audiences: tuple[str, ...] = ("",)


class AttachmentFound(OwnMessage):
    """An attachment, and the engine's time."""

    attachment: Attachment
    now: int = 0
    # The leader accepts links that are signed with the audience of the first token version.
    takes_first_audience: bool = False


class PieceTransfer(OwnMessage):
    """Brings a piece of an attachment, or asks for it."""

    key: int
    piece_key: int
    content: bytes = b""


class AttachmentRemoval(OwnMessage):
    """The keys or ids of attachments."""

    names: list[int | str]


class ProcessPause(OwnMessage):
    """Pauses a process, or resumes it."""

    process_id: str
    is_paused: bool


class NewLimits(OwnMessage):
    """Some of `core.limits.memory_limits.Limits`; 0 restores a default."""

    limits: dict[str, int]


class NewTimeZone(OwnMessage):
    """The time zone of Camunda 7's models, or "" for none."""

    zone: str
    preview_id: str = ""


class TimeZoneOutcome(OwnMessage):
    """What a change of the time zone does."""

    preview: ZonePreview


class SettingValues(OwnMessage):
    """Some of the settings of `core.commands.engine_settings`, by their names."""

    values: dict[str, Any]


class NewJobLimit(OwnMessage):
    """A job type's limit, or `NO_JOBS` to remove it. The `unchanged` fields keep their stored values."""

    job_type: str
    limit: JobAmount
    unchanged: tuple[str, ...] = ()


class JobLimitList(OwnMessage):
    """The limits by their job types."""

    limits: dict[str, JobAmount]


class ClusterVariableChange(OwnMessage):
    """See `core.commands.cluster_variables`."""

    variable: ClusterVariable
    expected_version: str


class ClusterVariableList(OwnMessage):
    """All cluster variables, or the one that was changed. `last_changes` has an author and a time for each subject."""

    variables: list[ClusterVariable]
    last_changes: dict[str, tuple[str, int]] = {}


class ChangeSearch(OwnMessage):
    """Asks for entries of the change log."""

    wanted: ChangeFilter


class FoundChanges(OwnMessage):
    """Entries of the change log."""

    page: ChangePage


class ChangeErasure(OwnMessage):
    """The entries of the change log whose values are erased."""

    ids: set[int]
    with_names: bool


class Removal(OwnMessage):
    """A partition's instances of a process, or its messages with a name and perhaps a correlation key, up to a key."""

    partition: int
    name: str
    correlation_key: str | None = None
    last_key: int | None = None
    is_dry_run: bool = False
    # If this has the last key of each partition, the removal is for the messages that suspended instances keep.
    kept_until: dict[int, int] = {}
    # For those, the time at which each partition has counted its buffer, and the last instance that is done.
    counted_at: dict[int, int] = {}
    after_key: int = 0


class Removed(OwnMessage):
    """How many instances or messages a removal has ended or would end, and the keys or correlation keys of some."""

    count: int
    samples: list[str]
    last_key: int
    # When a cancellation began and ended. The clock of another cell may differ from that of the asking node.
    times: tuple[int, ...] = ()
    # Several partitions can have an expired message or its copies, so only the asking node can count it once.
    counted_at: int = 0
    expired_keys: list[int] = []
    expired_samples: dict[int, str] = {}
    # The `after_key` for the rest, if this is only a portion.
    next_after_key: int = 0


class PartitionPurge(OwnMessage):
    """One partition's share of `protocol.erasures.Purge`."""

    partition: int
    messages: list[int]
    pads: bool
