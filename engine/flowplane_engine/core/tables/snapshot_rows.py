"""The layout of a snapshot.

Rows are arrays, as events are: new fields come last, with a default. They are written and read in blocks, so that
they never need much memory beside the state itself.
"""

from __future__ import annotations

import mmap
import struct
from collections.abc import Iterator
from typing import TYPE_CHECKING, BinaryIO, TypeAlias, cast

import msgspec
from msgspec.structs import astuple

from flowplane_engine.core.records.attachment_rows import Attachment, AttachmentPiece
from flowplane_engine.core.records.changes import Change
from flowplane_engine.core.records.events import (
    BacklogPostponed,
    Delay,
    DeploymentRecorded,
    IncidentReason,
    RemoteBacklogNoted,
    RequestDeferred,
    SignalPostponed,
    Step,
)
from flowplane_engine.core.records.freeze import NO_FREEZE, Freeze
from flowplane_engine.core.records.import_rows import ImportLedger
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.core.records.requests import AddResource, ClusterVariable, Controls, PartitionRequest, Subscribe
from flowplane_engine.core.tables.holds import Hold, KeptSignals, Suspension
from flowplane_engine.core.tables.job_shares import JobShares
from flowplane_engine.core.tables.loans import Loans
from flowplane_engine.core.tables.start_keys import StartKeysRow
from flowplane_engine.languages.bpmn.graph import ResourceKind
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterable


_BLOCK_BYTES = 128 * 1024
# MessagePack's head of a list, with the widest count, so that it can be filled in afterwards.
_LIST_HEAD = struct.Struct(">BI")
_LIST_TAG = 0xDD


class _Row(msgspec.Struct, array_like=True, gc=False, omit_defaults=True):
    """One line of a table."""


class ProcessRow(_Row):
    """A version of a process."""

    key: int
    version: int
    process_id: str
    xml: bytes
    element_ids: list[str]
    resource_name: str = ""
    start_messages: dict[str, int] = {}
    bound: dict[str, int] = {}
    is_camunda7: bool = False
    has_job_priorities: bool = False
    copies_collections: bool = False
    adopts_correlation_key: bool = False
    former_id: str = ""
    imported_key: int = 0
    passes_business_ids: bool = False


class InstanceRow(_Row):
    """An element instance. `kept_in` is the scope that keeps it for compensation, or 0 when it is active."""

    key: int
    parent_key: int
    process_key: int
    element: int
    variables: bytes = NO_VARIABLES
    position: int = -1
    entered_children: int = 0
    arrived_flows: tuple[int, ...] = ()
    items: list[bytes] | None = None
    results: list[bytes] = []
    has_ended: bool = False
    is_compensating: bool = False
    correlation_key: str = ""
    kept_in: int = 0
    traceparent: str = ""
    business_id: str = ""
    tags: tuple[str, ...] = ()
    ends_after: tuple[str, ...] = ()
    listening: Listening | None = None
    terminated_count: int = 0
    types: dict[str, str] | None = None
    branch_ended_at: int = 0
    noted_changes: dict[str, bool] | None = None
    suspension: Suspension | None = None
    resumed_at: int = 0
    work_delay: Delay | None = None
    former: tuple[str, int] | None = None
    locks_business_id: bool = False
    lacks_business_id: bool = False


class JobRow(_Row, tag_field="kind", tag=1):
    """A job."""

    key: int
    owner_key: int
    type: str
    retries: int
    due: int = 0
    is_active: bool = False
    is_blocked: bool = False
    headers: bytes = b""
    job_kind: JobKind = JobKind.BPMN_ELEMENT
    listener_event: ListenerEvent = ListenerEvent.UNSPECIFIED
    priority: int = 0
    worker: str = ""
    failure: tuple[str, str] | None = None
    lease: str = ""


class TimerRow(_Row, tag_field="kind", tag=2):
    """A timer."""

    key: int
    owner_key: int
    element: int
    due: int
    interval: str = ""
    repetitions: int = 0
    is_held: bool = False


class MessageSubscriptionRow(_Row, tag_field="kind", tag=3):
    """A wait for a message."""

    key: int
    owner_key: int
    element: int
    name: str
    correlation_key: str
    opened_at: int = 0
    business_id: str = ""


class SignalSubscriptionRow(_Row, tag_field="kind", tag=4):
    """A wait for a signal."""

    key: int
    owner_key: int
    element: int
    name: str
    opened_at: int = 0
    listens_since: int = 0


class IncidentRow(_Row, tag_field="kind", tag=5):
    """An open incident."""

    key: int
    owner_key: int
    reason: IncidentReason
    message: str
    step: Step
    wait_key: int


class PostponedStepRow(_Row, tag_field="kind", tag=6):
    """A step that runs later."""

    key: int
    owner_key: int
    step: Step
    due: int


class ConditionSubscriptionRow(_Row, tag_field="kind", tag=7):
    """A wait for a condition."""

    key: int
    owner_key: int
    element: int
    due: int


SubscriptionRow: TypeAlias = TimerRow | MessageSubscriptionRow | SignalSubscriptionRow | ConditionSubscriptionRow
TimedRow: TypeAlias = JobRow | TimerRow | PostponedStepRow | ConditionSubscriptionRow
WaitRow: TypeAlias = JobRow | SubscriptionRow | IncidentRow | PostponedStepRow


class MessageRow(_Row):
    """A buffered message."""

    key: int
    name: str
    correlation_key: str
    variables: bytes
    expires_at: int
    message_id: str
    received_by: tuple[str, ...]
    traceparent: str = ""
    ttl_ms: int | None = None
    business_id: str = ""


class PartitionRow(_Row):
    """The requests to and from another partition."""

    partition: int
    received: int
    sent: int
    pending: list[PartitionRequest]


class Tables(_Row):
    """The state. Each table is a list of blocks, which are read without being copied, or made by `pack`."""

    partition: int
    last_key: int
    now: int
    started_by_hour: dict[int, int]
    processes: list[memoryview]
    instances: list[memoryview]
    waits: list[memoryview]
    messages: list[memoryview]
    other_partitions: list[PartitionRow] = []
    remote_subscriptions: list[memoryview] = []
    format: int = 1
    resources: list[AddResource] = []
    controls: Controls = msgspec.field(default_factory=Controls)
    signals: list[SignalPostponed] = []
    # Before release 1.7.0, both followed from `other_partitions`.
    partitions: int = 0
    message_partitions: int = 0
    freeze: Freeze = NO_FREEZE
    start_keys: StartKeysRow = msgspec.field(default_factory=StartKeysRow)
    deleted: dict[int, list[tuple[ResourceKind, str, int]]] = {}
    attachments: list[memoryview] = []
    pieces: list[memoryview] = []
    starts_after: dict[str, dict[str, int]] = {}
    backlogs: list[BacklogPostponed] = []
    job_shares: JobShares = msgspec.field(default_factory=JobShares)
    cluster_variables: list[ClusterVariable] = []
    holds: dict[int, Hold] = {}
    kept_signals: KeptSignals = msgspec.field(default_factory=KeptSignals)
    loans: dict[int, Loans] = {}
    shared_topics: list[int] = []
    deferred_requests: list[RequestDeferred] = []
    changes: list[Change] = []
    erased_roots: list[int] = []
    suspension_marks: dict[int, int] = {}
    deployments: list[DeploymentRecorded] = []
    import_ledger: ImportLedger = msgspec.field(default_factory=ImportLedger)
    untimed_change_at: int = 0
    remote_backlogs: dict[int, RemoteBacklogNoted] = {}


_encoder = msgspec.msgpack.Encoder()
_split_block = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
read_tables = msgspec.msgpack.Decoder(Tables).decode
ATTACHMENTS = msgspec.msgpack.Decoder(list[Attachment])
PIECES = msgspec.msgpack.Decoder(list[AttachmentPiece])
PROCESSES = msgspec.msgpack.Decoder(list[ProcessRow])
INSTANCES = msgspec.msgpack.Decoder(list[InstanceRow])
WAITS = msgspec.msgpack.Decoder(list[WaitRow])
MESSAGES = msgspec.msgpack.Decoder(list[MessageRow])
REMOTE_SUBSCRIPTIONS = msgspec.msgpack.Decoder(list[Subscribe])


def pack(rows: Iterable[object]) -> list[memoryview]:
    """Return a table for `write_tables`, which makes its blocks one at a time."""
    return cast("list[memoryview]", _make_blocks(rows))


def _make_blocks(rows: Iterable[object]) -> Iterator[bytes]:
    block = bytearray()
    count = 0
    for row in rows:
        _encoder.encode_into(row, block, -1)
        count += 1
        if len(block) >= _BLOCK_BYTES:
            yield _LIST_HEAD.pack(_LIST_TAG, count) + block
            block = bytearray()
            count = 0
    if count:
        yield _LIST_HEAD.pack(_LIST_TAG, count) + block


def write_tables(tables: Tables, file: BinaryIO) -> None:
    """Write the state in pieces. The file must be able to seek."""
    _write_list(astuple(tables), file)


def _write_list(values: Iterable[object], file: BinaryIO) -> None:
    start = file.tell()
    count = 0
    file.write(bytes(_LIST_HEAD.size))
    for value in values:
        count += 1
        if isinstance(value, PartitionRow | StartKeysRow):
            _write_list(astuple(value), file)
        elif isinstance(value, list | Iterator):
            _write_list(value, file)
        else:
            file.write(_encoder.encode(value))
    end = file.tell()
    file.seek(start)
    file.write(_LIST_HEAD.pack(_LIST_TAG, count))
    file.seek(end)


def unpack[T](blocks: list[memoryview], decoder: msgspec.msgpack.Decoder[list[T]]) -> Iterator[T]:
    """Yield the rows of a table."""
    for block in blocks:
        pieces: Iterable[bytes | memoryview] = (block,)
        if len(block) > 8 * _BLOCK_BYTES:
            # Before release 1.7.0, a block had a thousand rows of any size.
            pieces = _make_blocks(_split_block(block))
        for piece in pieces:
            yield from decoder.decode(piece)
            release_mapping(block)


def release_mapping(block: memoryview) -> None:
    """Give back what was read of a snapshot's file, which would count as this process's memory."""
    if isinstance(block.obj, mmap.mmap):
        block.obj.madvise(mmap.MADV_DONTNEED)
