"""Serializes the whole state. A snapshot only speeds up replay: the log's events produce the same state."""

from __future__ import annotations

from collections import deque
from itertools import chain
from typing import TYPE_CHECKING

from flowplane_engine.bpmn.reader import restore_process
from flowplane_engine.core import snapshot_rows as rows
from flowplane_engine.core.documents import NO_VARIABLES
from flowplane_engine.core.events import ControlsChanged, RemoteSubscribed
from flowplane_engine.core.instances import (
    ConditionSubscription,
    ElementInstance,
    Incident,
    Job,
    LoopProgress,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Timer,
)
from flowplane_engine.core.message_buffer import Message
from flowplane_engine.core.outbox import Outbox
from flowplane_engine.core.state import State

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.bpmn.graph import Element
    from flowplane_engine.core.instances import Wait


# Save -----------------------------------------------------------------------------------------------------------------


def list_tables(state: State) -> rows.Tables:
    """Return the state for `write_tables`. It must not change until it is written."""
    return rows.Tables(
        state.partition,
        state.last_key,
        state.now,
        state.started_by_hour,
        rows.pack(
            rows.ProcessRow(p.key, p.version, p.id, p.xml, p.element_ids, p.resource_name, p.start_messages)
            for p in state.processes.values()
        ),
        rows.pack(chain.from_iterable(_instance_rows(state, instance) for instance in state.instances.values())),
        rows.pack(map(_wait_row, state.waits.values())),
        rows.pack(
            rows.MessageRow(
                m.key,
                m.name,
                m.correlation_key,
                m.variables,
                m.expires_at,
                m.message_id,
                m.received_by,
                m.traceparent,
            )
            for m in state.messages.values()
        ),
        [
            rows.PartitionRow(other, state.received[other], outbox.sent, list(outbox.pending))
            for other, outbox in state.outboxes.items()
        ],
        rows.pack(chain.from_iterable(remote.values() for _, remote in sorted(state.remote_subscriptions.items()))),
        state.format,
        list(state.resources.by_key.values()),
        state.controls,
    )


def _instance_rows(state: State, instance: ElementInstance) -> Iterator[rows.InstanceRow]:
    """Yield an instance and what is kept in it; a definition has no row."""
    if instance.key not in state.processes:
        yield _instance_row(instance)
        if instance.kept:
            yield from _kept_rows(instance)


def _kept_rows(scope: ElementInstance) -> Iterator[rows.InstanceRow]:
    for kept in scope.kept.values():
        yield _instance_row(kept, scope.key)
        yield from _kept_rows(kept)


def _instance_row(instance: ElementInstance, kept_in: int = 0) -> rows.InstanceRow:
    loop = instance.loop
    return rows.InstanceRow(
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
        instance.traceparent,
        instance.business_id,
    )


def _wait_row(wait: Wait) -> rows.WaitRow:
    key, owner_key = wait.key, wait.owner.key
    match wait:
        case Job():
            return rows.JobRow(
                key, owner_key, wait.type, wait.retries, wait.due, wait.is_active, wait.is_blocked, wait.own_headers
            )
        case Timer():
            return rows.TimerRow(key, owner_key, wait.element.index, wait.due, wait.interval, wait.repetitions)
        case MessageSubscription():
            return rows.MessageSubscriptionRow(key, owner_key, wait.element.index, wait.name, wait.correlation_key)
        case SignalSubscription():
            return rows.SignalSubscriptionRow(key, owner_key, wait.element.index, wait.name)
        case Incident():
            return rows.IncidentRow(key, owner_key, wait.reason, wait.message, wait.step, wait.wait_key)
        case PostponedStep():
            return rows.PostponedStepRow(key, owner_key, wait.step, wait.due)
        case ConditionSubscription():
            return rows.ConditionSubscriptionRow(key, owner_key, wait.element.index, wait.due)


# Load -----------------------------------------------------------------------------------------------------------------


def load_state(data: bytes | memoryview) -> State:
    """Return the state that was saved."""
    tables = rows.read_tables(data)
    state = State(tables.partition, len(tables.other_partitions) + 1)
    state.format = tables.format
    state.apply(ControlsChanged(tables.controls))
    for resource in tables.resources:
        state.resources.add(resource)
    for other in tables.other_partitions:
        state.received[other.partition] = other.received
        state.outboxes[other.partition] = Outbox(other.sent, deque(other.pending))
    for remote in rows.unpack(tables.remote_subscriptions, rows.REMOTE_SUBSCRIPTIONS):
        state.apply(RemoteSubscribed(remote))
    for process in rows.unpack(tables.processes, rows.PROCESSES):
        state.add_process(
            restore_process(process.xml, process.process_id, process.element_ids, process.key, process.version),
            process.resource_name,
            process.start_messages,
        )
    _load_instances(state, rows.unpack(tables.instances, rows.INSTANCES))
    for row in rows.unpack(tables.waits, rows.WAITS):
        wait = _load_wait(state, row)
        state.add_wait(wait)
    for m in rows.unpack(tables.messages, rows.MESSAGES):
        message = Message(m.key, m.name, m.correlation_key, m.variables, m.expires_at, m.message_id)
        message.received_by, message.traceparent = m.received_by, m.traceparent
        state.messages.add(message)
    state.last_key, state.now, state.started_by_hour = tables.last_key, tables.now, tables.started_by_hour
    state.restore_indexes()
    return state


def _load_instances(state: State, table: Iterable[rows.InstanceRow]) -> None:
    """Build the instance tree. Each row comes after its parent's row."""
    kept: dict[int, ElementInstance] = {}
    for row in table:
        parent_key = row.kept_in or row.parent_key
        parent = kept.get(parent_key) or state.instances[parent_key] if parent_key else None
        instance = ElementInstance(row.key, _element(state, row.process_key, row.element), parent)
        if row.variables != NO_VARIABLES:
            # All instances without variables share one empty document.
            instance.document = row.variables
        instance.position = row.position
        instance.entered_children, instance.arrived_flows = row.entered_children, row.arrived_flows
        instance.is_compensating, instance.correlation_key = row.is_compensating, row.correlation_key
        if row.traceparent:
            instance.traceparent = row.traceparent
        if row.business_id:
            instance.business_id = row.business_id
        if row.items is not None:
            instance.loop = LoopProgress(row.items, row.results, has_ended=row.has_ended)
        instance.root.tree_size += instance.size
        if row.kept_in and parent is not None:
            kept[row.key] = instance
            parent.keep(instance)
        else:
            state.instances[row.key] = instance
            if parent is not None:
                parent.link_child(instance)


def _load_wait(state: State, row: rows.WaitRow) -> Wait:
    owner = state.instances[row.owner_key]
    match row:
        case rows.JobRow():
            job = Job(row.key, owner, row.type, row.retries, row.headers)
            job.is_active, job.is_blocked, job.due = row.is_active, row.is_blocked, row.due
            return job
        case rows.TimerRow():
            element = _element(state, owner.element.process.key, row.element)
            timer = Timer(row.key, owner, element, row.interval, row.repetitions)
            timer.due = row.due
            return timer
        case rows.MessageSubscriptionRow():
            element = _element(state, owner.element.process.key, row.element)
            return MessageSubscription(row.key, owner, element, row.name, row.correlation_key)
        case rows.SignalSubscriptionRow():
            return SignalSubscription(row.key, owner, _element(state, owner.element.process.key, row.element), row.name)
        case rows.IncidentRow():
            return Incident(row.key, owner, row.reason, row.message, row.step, row.wait_key)
        case rows.PostponedStepRow():
            step = PostponedStep(row.key, owner, row.step)
            step.due = row.due
            return step
        case rows.ConditionSubscriptionRow():
            condition = ConditionSubscription(row.key, owner, _element(state, owner.element.process.key, row.element))
            condition.due = row.due
            return condition


def _element(state: State, process_key: int, index: int) -> Element:
    element = state.processes[process_key].elements[index]
    assert element is not None
    return element
