"""Serializes the whole state. A snapshot only speeds up replay: the log's events produce the same state.

Rows are arrays, as events are: new fields come last, with a default. They are packed and read in blocks, so that the
rows never need much memory beside the state itself.
"""

from __future__ import annotations

from collections import deque
from itertools import chain, islice
from typing import TYPE_CHECKING, TypeAlias, TypeVar

import msgspec

from flowplane_engine.bpmn.reader import restore_process
from flowplane_engine.core.events import IncidentReason, RemoteSubscribed, Step
from flowplane_engine.core.instances import (
    NO_VARIABLES,
    ConditionSubscription,
    ElementInstance,
    Incident,
    Job,
    LoopProgress,
    Message,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Timer,
)
from flowplane_engine.core.outbox import Outbox
from flowplane_engine.core.requests import AddResource, PartitionRequest, Subscribe
from flowplane_engine.core.state import State

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.bpmn.graph import Element
    from flowplane_engine.core.instances import Wait

_T = TypeVar("_T")

_ROWS_IN_A_BLOCK = 1000


class _Row(msgspec.Struct, array_like=True, gc=False, omit_defaults=True):
    """One line of a table."""


class _ProcessRow(_Row):
    key: int
    version: int
    process_id: str
    xml: bytes
    element_ids: list[str]
    resource_name: str = ""
    start_messages: dict[str, int] = {}


class _InstanceRow(_Row):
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


class _JobRow(_Row, tag_field="kind", tag=1):
    key: int
    owner_key: int
    type: str
    retries: int
    due: int = 0
    is_active: bool = False
    is_blocked: bool = False
    headers: bytes = b""


class _TimerRow(_Row, tag_field="kind", tag=2):
    key: int
    owner_key: int
    element: int
    due: int
    interval: str = ""
    repetitions: int = 0


class _MessageSubscriptionRow(_Row, tag_field="kind", tag=3):
    key: int
    owner_key: int
    element: int
    name: str
    correlation_key: str


class _SignalSubscriptionRow(_Row, tag_field="kind", tag=4):
    key: int
    owner_key: int
    element: int
    name: str


class _IncidentRow(_Row, tag_field="kind", tag=5):
    key: int
    owner_key: int
    reason: IncidentReason
    message: str
    step: Step
    wait_key: int


class _PostponedStepRow(_Row, tag_field="kind", tag=6):
    key: int
    owner_key: int
    step: Step
    due: int


class _ConditionSubscriptionRow(_Row, tag_field="kind", tag=7):
    key: int
    owner_key: int
    element: int
    due: int


_SubscriptionRow: TypeAlias = _TimerRow | _MessageSubscriptionRow | _SignalSubscriptionRow | _ConditionSubscriptionRow
_WaitRow: TypeAlias = _JobRow | _SubscriptionRow | _IncidentRow | _PostponedStepRow


class _MessageRow(_Row):
    key: int
    name: str
    correlation_key: str
    variables: bytes
    expires_at: int
    message_id: str
    received_by: tuple[str, ...]


class _PartitionRow(_Row):
    """The requests to and from another partition."""

    partition: int
    received: int
    sent: int
    pending: list[PartitionRequest]


class _Tables(_Row):
    """The state. Each table is a list of blocks."""

    partition: int
    last_key: int
    now: int
    started_by_hour: dict[int, int]
    processes: list[bytes]
    instances: list[bytes]
    waits: list[bytes]
    messages: list[bytes]
    other_partitions: list[_PartitionRow] = []
    remote_subscriptions: list[bytes] = []
    format: int = 1
    resources: list[AddResource] = []


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_Tables).decode
_processes = msgspec.msgpack.Decoder(list[_ProcessRow])
_instances = msgspec.msgpack.Decoder(list[_InstanceRow])
_waits = msgspec.msgpack.Decoder(list[_WaitRow])
_messages = msgspec.msgpack.Decoder(list[_MessageRow])
_remote_subscriptions = msgspec.msgpack.Decoder(list[Subscribe])


def _pack(rows: Iterable[object]) -> list[bytes]:
    remaining = iter(rows)
    blocks = []
    while block := list(islice(remaining, _ROWS_IN_A_BLOCK)):
        blocks.append(_encode(block))
    return blocks


def _unpack(blocks: list[bytes], decoder: msgspec.msgpack.Decoder[list[_T]]) -> Iterator[_T]:
    """Yield the rows of a table, consuming it."""
    blocks.reverse()
    while blocks:
        yield from decoder.decode(blocks.pop())


# Save -----------------------------------------------------------------------------------------------------------------


def save_state(state: State) -> bytes:
    """Return the state as bytes."""
    return _encode(
        _Tables(
            state.partition,
            state.last_key,
            state.now,
            state.started_by_hour,
            # Their files are large.
            [
                _encode([_ProcessRow(p.key, p.version, p.id, p.xml, p.element_ids, p.resource_name, p.start_messages)])
                for p in state.processes.values()
            ],
            _pack(chain.from_iterable(_instance_rows(state, instance) for instance in state.instances.values())),
            _pack(map(_wait_row, state.waits.values())),
            _pack(
                _MessageRow(m.key, m.name, m.correlation_key, m.variables, m.expires_at, m.message_id, m.received_by)
                for m in state.messages.values()
            ),
            [
                _PartitionRow(other, state.received[other], outbox.sent, list(outbox.pending))
                for other, outbox in state.outboxes.items()
            ],
            _pack(chain.from_iterable(remote.values() for _, remote in sorted(state.remote_subscriptions.items()))),
            state.format,
            list(state.resources.by_key.values()),
        )
    )


def _instance_rows(state: State, instance: ElementInstance) -> Iterator[_InstanceRow]:
    """Yield an instance and what is kept in it; a definition has no row."""
    if instance.key not in state.processes:
        yield _instance_row(instance)
        if instance.kept:
            yield from _kept_rows(instance)


def _kept_rows(scope: ElementInstance) -> Iterator[_InstanceRow]:
    for kept in scope.kept.values():
        yield _instance_row(kept, scope.key)
        yield from _kept_rows(kept)


def _instance_row(instance: ElementInstance, kept_in: int = 0) -> _InstanceRow:
    loop = instance.loop
    return _InstanceRow(
        instance.key,
        instance.parent.key if instance.parent is not None else 0,
        instance.element.process.key,
        instance.element.index,
        instance.variables,
        instance.position,
        instance.entered_children,
        instance.arrived_flows,
        loop.items if loop is not None else None,
        loop.results if loop is not None else [],
        loop.has_ended if loop is not None else False,
        instance.is_compensating,
        instance.correlation_key,
        kept_in,
    )


def _wait_row(wait: Wait) -> _WaitRow:
    key, owner_key = wait.key, wait.owner.key
    match wait:
        case Job():
            return _JobRow(
                key, owner_key, wait.type, wait.retries, wait.due, wait.is_active, wait.is_blocked, wait.own_headers
            )
        case Timer():
            return _TimerRow(key, owner_key, wait.element.index, wait.due, wait.interval, wait.repetitions)
        case MessageSubscription():
            return _MessageSubscriptionRow(key, owner_key, wait.element.index, wait.name, wait.correlation_key)
        case SignalSubscription():
            return _SignalSubscriptionRow(key, owner_key, wait.element.index, wait.name)
        case Incident():
            return _IncidentRow(key, owner_key, wait.reason, wait.message, wait.step, wait.wait_key)
        case PostponedStep():
            return _PostponedStepRow(key, owner_key, wait.step, wait.due)
        case ConditionSubscription():
            return _ConditionSubscriptionRow(key, owner_key, wait.element.index, wait.due)


# Load -----------------------------------------------------------------------------------------------------------------


def load_state(data: bytes) -> State:
    """Return the state that was saved."""
    tables = _decode(data)
    state = State(tables.partition, len(tables.other_partitions) + 1)
    state.format = tables.format
    for resource in tables.resources:
        state.resources.add(resource)
    for other in tables.other_partitions:
        state.received[other.partition] = other.received
        state.outboxes[other.partition] = Outbox(other.sent, deque(other.pending))
    for remote in _unpack(tables.remote_subscriptions, _remote_subscriptions):
        state.apply(RemoteSubscribed(remote))
    for process in _unpack(tables.processes, _processes):
        state.add_process(
            restore_process(process.xml, process.process_id, process.element_ids, process.key, process.version),
            process.resource_name,
            process.start_messages,
        )
    _load_instances(state, _unpack(tables.instances, _instances))
    for row in _unpack(tables.waits, _waits):
        wait = _load_wait(state, row)
        state.waits[wait.key] = wait
        wait.owner.waits += (wait,)
    for m in _unpack(tables.messages, _messages):
        message = Message(m.key, m.name, m.correlation_key, m.variables, m.expires_at, m.message_id)
        message.received_by = m.received_by
        state.messages[m.key] = message
    state.last_key, state.now, state.started_by_hour = tables.last_key, tables.now, tables.started_by_hour
    state.restore_indexes()
    return state


def _load_instances(state: State, rows: Iterable[_InstanceRow]) -> None:
    """Build the instance tree. Each row comes after its parent's row."""
    kept: dict[int, ElementInstance] = {}
    for row in rows:
        parent = state.instances[row.parent_key] if row.parent_key and not row.kept_in else None
        instance = ElementInstance(row.key, _element(state, row.process_key, row.element), parent)
        if row.variables != NO_VARIABLES:
            # All instances without variables share one empty document.
            instance.variables = row.variables
        instance.position = row.position
        instance.entered_children, instance.arrived_flows = row.entered_children, row.arrived_flows
        instance.is_compensating, instance.correlation_key = row.is_compensating, row.correlation_key
        if row.items is not None:
            instance.loop = LoopProgress(row.items, row.results, has_ended=row.has_ended)
        if row.kept_in:
            kept[row.key] = instance
            instance.parent = kept.get(row.kept_in) or state.instances[row.kept_in]
            instance.parent.keep(instance)
        else:
            state.instances[row.key] = instance
            if parent is not None:
                parent.link_child(instance)


def _load_wait(state: State, row: _WaitRow) -> Wait:
    owner = state.instances[row.owner_key]
    match row:
        case _JobRow():
            job = Job(row.key, owner, row.type, row.retries, row.headers)
            job.is_active, job.is_blocked, job.due = row.is_active, row.is_blocked, row.due
            return job
        case _TimerRow():
            element = _element(state, owner.element.process.key, row.element)
            timer = Timer(row.key, owner, element, row.interval, row.repetitions)
            timer.due = row.due
            return timer
        case _MessageSubscriptionRow():
            element = _element(state, owner.element.process.key, row.element)
            return MessageSubscription(row.key, owner, element, row.name, row.correlation_key)
        case _SignalSubscriptionRow():
            return SignalSubscription(row.key, owner, _element(state, owner.element.process.key, row.element), row.name)
        case _IncidentRow():
            return Incident(row.key, owner, row.reason, row.message, row.step, row.wait_key)
        case _PostponedStepRow():
            step = PostponedStep(row.key, owner, row.step)
            step.due = row.due
            return step
        case _ConditionSubscriptionRow():
            condition = ConditionSubscription(row.key, owner, _element(state, owner.element.process.key, row.element))
            condition.due = row.due
            return condition


def _element(state: State, process_key: int, index: int) -> Element:
    element = state.processes[process_key].elements[index]
    assert element is not None
    return element
