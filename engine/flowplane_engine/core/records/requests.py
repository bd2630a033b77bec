"""What one partition asks of another.

Requests are stored like events, so the rules of `core.records.events` apply to them.
"""

from __future__ import annotations

from typing import Final, TypeAlias

import msgspec

from flowplane_engine.core.records.import_rows import ImportStatus


class _Request(msgspec.Struct, array_like=True, gc=False, tag_field="request"):
    """Base class of all requests."""


class AddProcess(_Request, tag=1):
    """The first partition has deployed a process version. The fields are those of `ProcessDeployed`."""

    key: int
    version: int
    process_id: str
    resource_name: str
    xml: bytes
    element_ids: list[str]
    start_messages: dict[str, int]
    bound: dict[str, int] = {}
    is_camunda7: bool = False
    has_job_priorities: bool = False
    copies_collections: bool = False
    adopts_correlation_key: bool = False
    former_id: str = ""
    imported_key: int = 0
    passes_business_ids: bool = False


class Subscribe(_Request, tag=2, omit_defaults=True):
    """An instance waits for a message that belongs to the receiver.

    Attributes:
        is_once: the first message ends the wait.
        opened_at: when the wait began (`core.flow.moments`); 0 if that is not known.
        instances: the waiting instance and its top-level one, for an erasure; empty in a cluster of one cell.
        cause: the key of the message that has led to the wait; 0 for a timer or signal; None for a client's command.
        is_full: see `MarkFull`.
        business_id: see `MessageSubscription`.
    """

    key: int
    name: str
    correlation_key: str
    process_id: str
    is_once: bool
    opened_at: int = 0
    instances: tuple[int, ...] = ()
    cause: int | None = None
    is_full: bool = False
    business_id: str = ""


class Unsubscribe(_Request, tag=3):
    """The instance no longer waits."""

    key: int
    name: str
    correlation_key: str


class DeliverMessage(_Request, tag=4):
    """A message for a subscription. The request has the whole message, which may expire before it is returned.

    Attributes:
        sent_at: when the subscription would have got it without any delay; 0 before release 1.9.0.
        served_key: see `core.waits.progress.Peer`.
        only_for: the process instance that a direct message is kept for. No other one may get it.
    """

    subscription_key: int
    process_id: str
    message_key: int
    name: str
    correlation_key: str
    variables: bytes
    traceparent: str = ""
    sent_at: int = 0
    expires_at: int = 0
    served_key: int = 0
    only_for: int = 0
    business_id: str = ""


class ReturnMessage(_Request, tag=5):
    """The subscription could not take the message, so another instance of its process may."""

    delivery: DeliverMessage


class DeliverSignal(_Request, tag=6):
    """A signal was broadcast on the sender.

    Attributes:
        chain, steps, causes: if a model has thrown the signal, its count of steps (`core.limits.chains`).
        sent_at: when it was broadcast; 0 before release 1.9.0.
        number, is_late: each partition sets these when the signal arrives there.
    """

    name: str
    variables: bytes
    chain: int = 0
    steps: int = 0
    causes: tuple[str, ...] = ()
    sent_at: int = 0
    number: int = 0
    is_late: bool = False


class AddDecisions(_Request, tag=7):
    """The first partition has deployed a DMN file. `decisions` has each decision's key and version, by its id.

    `former_ids` is by the same ids (`core.flow.former_ids`).
    """

    key: int
    version: int
    content: bytes
    decisions: dict[str, tuple[int, int]]
    resource_name: str = ""
    is_camunda7: bool = False
    former_ids: dict[str, str] = {}


class AddForm(_Request, tag=8):
    """The first partition has deployed a form.

    Attributes:
        source_version: its number in Camunda 7 if an import has brought it, or else 0.
        imported_after: the last key before that import.
    """

    key: int
    version: int
    content: bytes
    form_id: str
    source_version: int = 0
    imported_after: int = 0


class Pause(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """When a process was paused, or 0 if that is unknown, and when it was resumed, or 0 while the pause lasts."""

    process_id: str
    began_at: int
    ended_at: int = 0

    def shift(self, milliseconds: int) -> Pause:
        """Return this pause after the clock was set back."""
        began_at, ended_at = (time and max(time - milliseconds, 1) for time in (self.began_at, self.ended_at))
        return Pause(self.process_id, began_at, ended_at)


class JobTypeList(msgspec.Struct, array_like=True, frozen=True):
    """The job types to which a credential is limited. The revision rises whenever the list loses one."""

    job_types: tuple[str, ...]
    revision: int


class Controls(_Request, tag=9):
    """What people have set for the whole cluster, on the first partition. A limit of 0 means its default.

    `pauses` has the lasting and the latest pauses, in the order of their beginnings. It is empty with a single
    partition, and while a node does not read data format 7. Only Camunda 7's clients and models see `tenant_id`.
    Those models have their local times in `time_zone`, or in UTC while nobody has chosen one.
    `job_type_lists` is by the credentials' client ids, and needs data format 8.
    `unique_business_ids` needs data format 8, and is None until it is first turned on (`core.flow.business_ids`).
    """

    paused: tuple[str, ...] = ()
    instance_megabytes: int = 0
    chain_steps: int = 0
    message_megabytes: int = 0
    document_megabytes: int = 0
    document_count: int = 0
    pauses: tuple[Pause, ...] = ()
    tenant_id: str = ""
    current_import: ImportStatus | None = None
    time_zone: str = ""
    job_type_lists: dict[str, JobTypeList] = {}
    unique_business_ids: bool | None = None

    def skip_pauses(self, process_ids: tuple[str, ...], time: int) -> int:
        """Return when work of these processes runs that is due at a time, or 0 if it waits for a person."""
        if not self.pauses and any(process_id in self.paused for process_id in process_ids):
            return 0
        for pause in self.pauses:
            if pause.process_id in process_ids and pause.began_at <= time:
                if not pause.ended_at:
                    return 0
                time = max(time, pause.ended_at)
        return time


class AddPartition(_Request, tag=10):
    """The first partition has added a partition, whose keys follow `last_key`."""

    partition: int
    last_key: int


class AddPackedProcess(AddProcess, tag=11):
    """An `AddProcess` whose `xml` is compressed by zlib, because all versions together may not fit into memory."""


class DeleteResource(_Request, tag=12):
    """The first partition has deleted a version of a process, a DMN file or a form."""

    key: int


class JobAmount(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """Jobs that workers have at once, and activations within a period. In a limit, 0 means that there is none.

    Only a limit sets the last two fields, which need data format 7.
    """

    concurrent: int = 0
    per_period: int = 0
    period_ms: int = 1000
    is_paused: bool = False


NO_JOBS: Final = JobAmount()


class GrantShare(_Request, tag=13):
    """The receiver may use this much of a job type's limit, or the limit is `NO_JOBS` and was removed.

    The `number` rises with each grant. It is 0 for a partition that was added, or that has lost requests.
    """

    job_type: str
    limit: JobAmount
    allowed: JobAmount = NO_JOBS
    number: int = 0


class ReportShare(_Request, tag=14):
    """A partition tells the first one what it holds and needs of a job type's limit.

    Attributes:
        number: that of the last grant that it has got.
        held: it uses no more than this until its next grant.
        wanted: 0 unless jobs wait for a larger share. Then `priority` is their highest one.
        served_at: about when it has last activated a job.
        is_asked: a worker has asked for particular jobs while it had no share.
    """

    job_type: str
    partition: int
    number: int
    held: JobAmount
    wanted: int = 0
    priority: int = 0
    served_at: int = 0
    is_asked: bool = False


class ClusterVariable(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A value for all expressions of a cluster. `value` and `metadata` are JSON. An empty value deletes it."""

    name: str
    is_of_tenant: bool = False
    value: bytes = b""
    metadata: bytes = b"{}"


class SetClusterVariables(_Request, tag=15):
    """The first partition has changed these cluster variables. If `is_complete`, there are no others."""

    variables: list[ClusterVariable]
    is_complete: bool = False


class Renumber(_Request, tag=16):
    """Marks where a salvage has cut an outbox for another cell. It is never sent (`core.commands.recovery`)."""


# The earliest time and the latest expiry among some messages of one topic (`core.waits.lending`).
Loan: TypeAlias = tuple[int, int]


class AskProgress(_Request, tag=17):
    """Asks for a `TellProgress`. It follows the sender's subscriptions up to `last_key` (`core.waits.progress`)."""

    asked_at: int
    last_key: int


class TellProgress(_Request, tag=18):
    """Follows all that the sender had for the receiver when the question came, except for these backlogs.

    `lent` has the topics whose messages another instance may still return.
    """

    question: AskProgress
    backlogs: list[int]
    lent: dict[int, Loan] = {}


class TellBacklog(_Request, tag=52):
    """This subscription has a backlog from now on. It needs format 7."""

    key: int


class TellServed(_Request, tag=53):
    """Follows the last buffered message for a subscription that takes every message. It needs format 7."""

    key: int


class AskOldest(_Request, tag=19):
    """Asks for a `TellOldest` (`core.waits.retention`)."""


class TellOldest(_Request, tag=20):
    """Since its last answer, the sender has had no timer, message, signal or subscription from before this time.

    That leaves out its suspended trees. `suspended_since` is their earliest `Suspension.behind_since`, or 0.
    """

    time: int
    suspended_since: int = 0


class AskLoans(_Request, tag=21):
    """Asks for a `TellLoans` (`core.waits.lending`). The receiver first drops its copies of the deleted messages.

    `settled` is the number of the last answer that the sender has recorded.
    """

    number: int
    settled: int
    deleted_keys: list[int]


class TellLoans(_Request, tag=22):
    """The topics of which the sender still holds messages.

    Unless `ended` is None, `held` has only what has changed since the question's `settled` answer.
    """

    number: int
    held: dict[int, Loan]
    ended: list[int] | None


class FailSubscription(_Request, tag=35):
    """The sender has failed unexpectedly at a `Subscribe`, so the subscription gets an incident. It needs format 7."""

    key: int


class MarkFull(_Request, tag=40):
    """A subscription's tree is suspended and has no room for further messages, or it has room again."""

    key: int
    name: str
    correlation_key: str
    is_full: bool


class MarkKey(_Request, tag=41):
    """A tree that uses a correlation key with this slot was suspended (`core.waits.suspension_marks`)."""

    slot: int
    time: int


class ReportDrop(_Request, tag=42):
    """The sender may have dropped a message that this late subscription would have got."""

    key: int


class ReportExpiry(_Request, tag=51):
    """A message in this subscription's backlog has expired. It needs format 7."""

    key: int


class EraseCopies(_Request, tag=43):
    """The sender has erased these messages, so no suspended tree may keep them."""

    message_keys: list[int]


class DirectMessage(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A message of Camunda 7. `keys` and `local_keys` are the variables by which its receivers were found."""

    name: str
    variables: bytes
    keys: bytes = b"{}"
    local_keys: bytes = b"{}"
    business_key: str = ""
    traceparent: str = ""


class DeliverToInstance(_Request, tag=50):
    """A message with `all` for some subscriptions of one instance (`core.commands.messages_to_all`)."""

    instance_key: int
    subscription_keys: list[int]
    message: DirectMessage


AddResource: TypeAlias = AddDecisions | AddForm
PartitionRequest: TypeAlias = (
    AddProcess
    | Subscribe
    | Unsubscribe
    | FailSubscription
    | MarkFull
    | MarkKey
    | ReportDrop
    | ReportExpiry
    | EraseCopies
    | DeliverMessage
    | ReturnMessage
    | DeliverSignal
    | DeliverToInstance
    | AddResource
    | Controls
    | AddPartition
    | AddPackedProcess
    | DeleteResource
    | GrantShare
    | ReportShare
    | SetClusterVariables
    | Renumber
    | AskProgress
    | TellProgress
    | TellBacklog
    | TellServed
    | AskOldest
    | TellOldest
    | AskLoans
    | TellLoans
)
