"""Turns instances, waits and messages into the rows of snapshots and pages, and back."""

from __future__ import annotations

from sys import intern
from typing import TYPE_CHECKING

from flowplane_engine.core.tables import snapshot_rows as rows
from flowplane_engine.core.tables.instances import (
    ConditionSubscription,
    ElementInstance,
    Incident,
    Job,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Timer,
    element_of,
)
from flowplane_engine.core.tables.loop_progress import LoopProgress
from flowplane_engine.core.tables.message_buffer import Message
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.languages.bpmn.graph import Process


def list_instance_rows(instance: ElementInstance, kept_in: int = 0) -> list[rows.InstanceRow]:
    """Return the rows of an instance and of the completed activities that it keeps for compensation."""
    row = rows.InstanceRow(
        instance.key,
        instance.parent.key if instance.parent is not None else 0,
        instance.element.process.key,
        instance.element.index,
        instance.variables,
        instance.position,
        instance.entered_children,
        is_compensating=instance.is_compensating,
        kept_in=kept_in,
    )
    if not instance.rare_fields:
        return [row]
    row.arrived_flows = instance.arrived_flows
    row.correlation_key = instance.correlation_key
    row.traceparent = instance.traceparent
    row.business_id = instance.business_id
    row.locks_business_id = instance.locks_business_id
    row.lacks_business_id = instance.lacks_business_id
    row.tags = instance.tags
    row.ends_after = instance.ends_after
    row.listening = instance.listening
    row.types = instance.types or None
    row.branch_ended_at = instance.branch_ended_at
    row.work_delay = instance.work_delay
    row.former = instance.former
    row.noted_changes = instance.noted_changes
    row.suspension = instance.suspension
    row.resumed_at = instance.resumed_at
    if (loop := instance.loop) is not None:
        row.items = loop.items
        row.results = loop.results
        row.has_ended = loop.has_ended
        row.terminated_count = loop.terminated_count
    all_rows = [row]
    for kept in instance.kept.values():
        all_rows += list_instance_rows(kept, instance.key)
    return all_rows


def make_wait_row(wait: Wait) -> rows.WaitRow:
    """Return the row of a wait."""
    key = wait.key
    owner_key = wait.owner.key
    match wait:
        case Job():
            return rows.JobRow(
                key,
                owner_key,
                wait.type,
                wait.retries,
                wait.due,
                wait.is_active,
                wait.is_blocked,
                wait.own_headers,
                wait.kind,
                wait.listener_event,
                wait.priority,
                wait.worker,
                wait.failure,
                wait.lease,
            )
        case Timer():
            return rows.TimerRow(
                key, owner_key, wait.element.index, wait.due, wait.interval, wait.repetitions, wait.is_held
            )
        case MessageSubscription():
            return rows.MessageSubscriptionRow(
                key, owner_key, wait.element.index, wait.name, wait.correlation_key, wait.opened_at, wait.business_id
            )
        case SignalSubscription():
            return rows.SignalSubscriptionRow(
                key, owner_key, wait.element.index, wait.name, wait.opened_at, wait.listens_since
            )
        case Incident():
            return rows.IncidentRow(key, owner_key, wait.reason, wait.message, wait.step, wait.wait_key)
        case PostponedStep():
            return rows.PostponedStepRow(key, owner_key, wait.step, wait.due)
        case ConditionSubscription():
            return rows.ConditionSubscriptionRow(key, owner_key, wait.element.index, wait.due)


def make_message_row(message: Message) -> rows.MessageRow:
    """Return the row of a message."""
    return rows.MessageRow(
        message.key,
        message.name,
        message.correlation_key,
        message.variables,
        message.expires_at,
        message.message_id,
        message.received_by,
        message.traceparent,
        message.ttl_ms,
        message.business_id,
    )


def build_instances(
    processes: Mapping[int, Process], active: dict[int, ElementInstance], table: Iterable[rows.InstanceRow]
) -> Iterator[ElementInstance]:
    """Add instances to `active`, and yield each. A row comes after its parent's, and a kept one follows its scope."""
    kept: dict[int, ElementInstance] = {}
    for row in table:
        parent_key = row.kept_in or row.parent_key
        if parent_key:
            parent = kept.get(parent_key) or active[parent_key]
        else:
            parent = None
        element = processes[row.process_key].elements[row.element]
        assert element is not None
        instance = ElementInstance(row.key, element, parent)
        if row.variables != NO_VARIABLES:
            # All instances without variables share the one object `NO_VARIABLES`.
            instance.stored_variables = row.variables
        instance.position = row.position
        instance.entered_children = row.entered_children
        instance.is_compensating = row.is_compensating
        if row.arrived_flows or row.correlation_key:
            instance.arrived_flows = row.arrived_flows
            instance.correlation_key = row.correlation_key
        if row.traceparent:
            instance.traceparent = row.traceparent
        if row.business_id or row.tags or row.ends_after or row.lacks_business_id:
            instance.business_id = row.business_id
            instance.locks_business_id = row.locks_business_id
            instance.lacks_business_id = row.lacks_business_id
            instance.tags = row.tags
            instance.ends_after = row.ends_after
        if row.items is not None:
            instance.loop = LoopProgress(row.items, row.results, has_ended=row.has_ended)
            instance.loop.terminated_count = row.terminated_count
        if row.listening is not None:
            instance.listening = row.listening
        if row.types:
            instance.types = row.types
        if row.noted_changes:
            instance.noted_changes = row.noted_changes
        if row.former:
            instance.former = row.former
        if row.work_delay:
            instance.work_delay = row.work_delay
        if row.branch_ended_at or row.suspension or row.resumed_at:
            instance.branch_ended_at = row.branch_ended_at
            instance.suspension = row.suspension
            instance.resumed_at = row.resumed_at
        instance.root.tree_size += instance.size
        if row.kept_in and parent is not None:
            kept[row.key] = instance
            parent.keep(instance)
        else:
            kept.clear()
            active[row.key] = instance
            if parent is not None:
                parent.link_child(instance)
        yield instance


def build_wait(owner: ElementInstance, row: rows.WaitRow) -> Wait:
    """Return a wait, which is not attached to its owner yet."""
    match row:
        case rows.JobRow():
            job = Job(
                row.key, owner, row.type, row.retries, row.headers, row.job_kind, row.listener_event, row.priority
            )
            job.is_active = row.is_active
            job.is_blocked = row.is_blocked
            job.due = row.due
            job.worker = intern(row.worker)
            job.failure = row.failure
            job.lease = row.lease
            return job
        case rows.TimerRow():
            element = element_of(owner, row.element)
            timer = Timer(row.key, owner, element, row.interval, row.repetitions)
            timer.due = row.due
            timer.is_held = row.is_held
            return timer
        case rows.MessageSubscriptionRow():
            element = element_of(owner, row.element)
            subscription = MessageSubscription(row.key, owner, element, row.name, row.correlation_key)
            subscription.opened_at = row.opened_at
            subscription.business_id = row.business_id
            return subscription
        case rows.SignalSubscriptionRow():
            receiver = SignalSubscription(row.key, owner, element_of(owner, row.element), row.name)
            receiver.opened_at = row.opened_at
            receiver.listens_since = row.listens_since
            return receiver
        case rows.IncidentRow():
            return Incident(row.key, owner, row.reason, row.message, row.step, row.wait_key)
        case rows.PostponedStepRow():
            step = PostponedStep(row.key, owner, row.step)
            step.due = row.due
            return step
        case rows.ConditionSubscriptionRow():
            condition = ConditionSubscription(row.key, owner, element_of(owner, row.element))
            condition.due = row.due
            return condition


def build_message(row: rows.MessageRow) -> Message:
    """Return the message of a row."""
    message = Message(row.key, row.name, row.correlation_key, row.variables, row.expires_at, row.message_id)
    message.received_by = row.received_by
    message.traceparent = row.traceparent
    message.ttl_ms = row.ttl_ms
    message.business_id = row.business_id
    return message
