"""Reads a snapshot as the events that would make its instances, for a reader that must not hold the whole state."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.records import events as e
from flowplane_engine.core.tables import snapshot_rows as rows
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterator

# The reader of a model creates the process before its elements.
_PROCESS_INDEX = 0


def list_events(tables: rows.Tables) -> Iterator[e.Event]:
    """Yield the processes, element instances, waits and messages. The outboxes are left out.

    Each element instance is migrated to where it is, because the reader may know it from an earlier version.
    """
    for process in rows.unpack(tables.processes, rows.PROCESSES):
        yield e.ProcessDeployed(
            process.key,
            process.version,
            process.process_id,
            process.resource_name,
            process.xml,
            process.element_ids,
            process.start_messages,
            is_camunda7=process.is_camunda7,
            has_job_priorities=process.has_job_priorities,
            former_id=process.former_id,
            imported_key=process.imported_key,
            passes_business_ids=process.passes_business_ids,
        )
    yield from map(e.ResourceDeleted, tables.deleted)
    for instance in rows.unpack(tables.instances, rows.INSTANCES):
        yield from _list_instance_events(instance, tables.now)
    yield from (e.AttachmentBegun(row) for row in rows.unpack(tables.attachments, rows.ATTACHMENTS) if row.id)
    for wait in rows.unpack(tables.waits, rows.WAITS):
        yield from _list_wait_events(wait)
        if (hold := tables.holds.get(wait.key)) is not None and hold.until:
            yield e.TimerHeld(wait.key, hold.due, hold.until)
        if (backlog := tables.remote_backlogs.get(wait.key)) is not None:
            yield backlog
    for message in rows.unpack(tables.messages, rows.MESSAGES):
        yield e.MessagePublished(
            message.key,
            message.name,
            message.correlation_key,
            message.variables,
            message.expires_at,
            message.message_id,
            business_id=message.business_id,
        )
        yield from (e.MessageCorrelated(message.key, process_id) for process_id in message.received_by)


def _list_instance_events(row: rows.InstanceRow, now: int) -> Iterator[e.Event]:
    if row.element == _PROCESS_INDEX:
        yield e.InstanceStarted(
            row.key,
            row.process_key,
            row.parent_key,
            now,
            row.correlation_key,
            row.traceparent,
            row.business_id,
            row.tags,
            lacks_business_id=row.lacks_business_id,
        )
    else:
        yield e.ElementEntered(row.key, row.parent_key, row.element, row.position)
    yield e.ElementMigrated(row.key, row.process_key, row.element)
    yield from (e.TokenArrived(row.key, flow) for flow in row.arrived_flows)
    if row.former is not None:
        yield e.FormerIdSet(row.key, *row.former)
    if row.variables != NO_VARIABLES:
        yield e.VariablesSet(row.key, row.variables, types=row.types)
    if row.items:
        yield e.LoopStarted(row.key, b"[%b]" % b",".join(row.items))
        yield from (
            e.LoopItemCompleted(row.key, index, result) for index, result in enumerate(row.results) if result != b"null"
        )
    if row.suspension is not None:
        yield e.InstanceSuspended(row.key, row.suspension.began_at, row.suspension.behind_since)
    elif row.resumed_at:
        yield e.InstanceResumed(row.key, row.resumed_at)
    if row.kept_in:
        yield e.ElementLeft(row.key, e.Exit.KEPT)
    elif row.is_compensating:
        yield e.CompensationStarted(row.key, row.parent_key, row.parent_key)


def _list_wait_events(row: rows.WaitRow) -> Iterator[e.Event]:
    match row:
        case rows.JobRow():
            yield e.JobCreated(
                row.key,
                row.owner_key,
                row.type,
                row.retries,
                row.headers,
                row.job_kind,
                row.listener_event,
                row.priority,
            )
            if row.is_active:
                yield e.JobActivated(row.key, row.due)
            elif row.is_blocked or row.due:
                yield e.JobFailed(row.key, 0 if row.is_blocked else row.retries, row.due, "")
            else:
                yield e.JobReleased(row.key)
            yield e.JobRetriesUpdated(row.key, row.retries)
        case rows.TimerRow():
            yield e.TimerStarted(row.key, row.owner_key, row.element, row.due, row.interval, row.repetitions)
            yield e.TimerRepeated(row.key, row.due, row.repetitions)
            if row.is_held:
                yield e.TimerHeld(row.key, row.due)
        case rows.MessageSubscriptionRow():
            yield e.MessageSubscribed(row.key, row.owner_key, row.element, row.name, row.correlation_key)
        case rows.SignalSubscriptionRow():
            yield e.SignalSubscribed(row.key, row.owner_key, row.element, row.name)
        case rows.ConditionSubscriptionRow():
            yield e.ConditionSubscribed(row.key, row.owner_key, row.element)
        case rows.IncidentRow():
            yield e.IncidentRaised(row.key, row.owner_key, row.reason, row.message, row.step, row.wait_key)
