"""Undoes deployments, uploads, their deletions, and the changes of a partition's settings."""

from __future__ import annotations

from collections.abc import MutableMapping
from copy import copy, deepcopy
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.core.state.undo.entries import call, plan_all, plan_attribute, plan_copies, restore_entry
from flowplane_engine.core.tables.instances import element_of
from flowplane_engine.languages.bpmn.graph import ResourceKind

if TYPE_CHECKING:
    from flowplane_engine.core.records.requests import Controls
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.state.undo.entries import Plan, Undo
    from flowplane_engine.core.tables.instances import ElementInstance


def _plan_process(state: State, event: e.ProcessDeployed) -> Undo:
    previous = state.latest.get(event.process_id)
    definition = None if previous is None else state.instances[previous.key]
    return _undo_process, event, definition, state.starts_after.get(event.process_id)


def _undo_process(
    state: State, event: e.ProcessDeployed, previous: ElementInstance | None, starts_after: dict[str, int] | None
) -> None:
    state.instances.pop(event.key, None)
    if event.key in state.processes:
        state.processes.remove(event.key)
    state.catalogue.take_back(event.key)
    for name in event.start_messages:
        state.message_starts.get(name, {}).pop(event.process_id, None)
    restore_entry(state, state.starts_after, event.process_id, starts_after)
    if previous is None:
        state.latest.pop(event.process_id, None)
        return
    process = previous.element.process
    state.latest[process.id] = process
    state.instances[process.key] = previous
    for name, index in process.start_messages.items():
        state.message_starts[name][process.id] = element_of(previous, index)


def _restore_controls(state: State, controls: Controls, untimed_change_at: int) -> None:
    if state.controls is not controls:
        state.apply_all([e.ControlsChanged(controls)])
        state.untimed_changes.for_all = untimed_change_at


def _restore_entries(state: State, *entries: Undo) -> None:
    for entry in entries:
        restore_entry(state, *entry)


def _plan_share(state: State, job_type: str) -> Undo:
    shares = state.job_shares
    return (
        _restore_entries,
        (shares.own, job_type, copy(shares.own.get(job_type))),
        (shares.ledger, job_type, copy(shares.ledger.get(job_type))),
        (state.limited_jobs, job_type, state.limited_jobs.get(job_type)),
    )


def _plan_piece(state: State, event: e.AttachmentContinued) -> Undo:
    table = state.attachments
    row = table.rows[event.key]
    return _restore_entries, (table.rows, row.key, row), (table.pieces, row.next_piece_key, None)


def _plan_resource_deletion(state: State, event: e.ResourceDeleted) -> Undo:
    process_id, _ = state.catalogue.identify(event.key)
    previous = state.catalogue.find_latest(ResourceKind.PROCESS, process_id, without=event.key)
    return plan_all(
        plan_copies(state, "latest", "message_starts", "starts_after"),
        *(plan_copies(it, *_list_tables(it)) for it in (state.catalogue, state.resources, state.processes)),
        *((restore_entry, state.instances, key, state.instances.get(key)) for key in (event.key, previous)),
    )


def _list_tables(holder: object) -> list[str]:
    return [name for name, value in vars(holder).items() if isinstance(value, MutableMapping | set)]


def _plan_attachment_deletion(state: State, event: e.AttachmentDeleted) -> Undo:
    state.attachments.load(event.key, event.kept_pieces)
    return plan_copies(state.attachments, "rows", "pieces")


def _plan_homes(state: State, _: e.Event) -> Undo:
    return call, setattr, state.start_keys, "homes", deepcopy(state.start_keys.homes)


def _plan_key_expiry(state: State, event: e.StartKeysExpired) -> Undo:
    keys = state.start_keys
    return plan_all(_plan_homes(state, event), plan_copies(keys, "memory_bytes", *_list_tables(keys)))


PLANS: Final[dict[type[e.Event], Plan]] = {
    e.ProcessDeployed: _plan_process,
    e.ResourceDeployed: lambda state, event: (call, state.resources.take_back, event.resource.key),
    e.AttachmentBegun: lambda state, event: (restore_entry, state.attachments.rows, event.attachment.key, None),
    e.AttachmentContinued: _plan_piece,
    e.AttachmentDeleted: _plan_attachment_deletion,
    e.ResourceDeleted: _plan_resource_deletion,
    e.DeploymentRecorded: lambda state, _: plan_copies(state, "deployments"),
    e.DeploymentDeleted: lambda state, _: plan_copies(state, "deployments"),
    e.ControlsChanged: lambda state, _: (_restore_controls, state.controls, state.untimed_changes.for_all),
    e.ClusterVariablesSet: lambda state, _: plan_attribute(state, "cluster_variables"),
    e.FormatRaised: lambda state, _: plan_attribute(state, "format"),
    e.FreezeChanged: lambda state, _: plan_attribute(state, "freeze"),
    e.KeyHomesChanged: _plan_homes,
    e.StartKeysExpired: _plan_key_expiry,
    e.PartitionAdded: lambda state, _: plan_copies(state, "partitions", "outboxes", "received", "last_key"),
    e.LogPurged: lambda state, _: plan_attribute(state, "wants_snapshot"),
    e.ShareReceived: lambda state, event: _plan_share(state, event.grant.job_type),
    e.ShareRecorded: lambda state, event: _plan_share(state, event.grant.job_type),
    e.ShareReported: lambda state, event: _plan_share(state, event.report.job_type),
    e.ShareUsed: lambda state, event: _plan_share(state, event.job_type),
}
