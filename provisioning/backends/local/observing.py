"""The observed state of a cluster: from the record, the process and the status of each node."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from provisioning.backends.engine.cluster import (
    backup_nodes,
    choose_loss,
    choose_message,
    least_advanced,
    most_advanced,
    with_damage,
    with_health,
    with_loss,
    with_reports,
    with_view_warning,
)
from provisioning.backends.engine.node import (
    DAMAGED_EXIT,
    NEWER_FORMAT_EXIT,
    NodeReport,
    NodeStatus,
    Transfer,
    find_restore_failure,
)
from provisioning.backends.engine.start_settings import is_outdated
from provisioning.backends.local.client import node_of
from provisioning.backends.local.layout import ClusterFolder, NodeFolder
from provisioning.backends.local.lost_folders import find_lost_folders, list_used_cells
from provisioning.backends.local.record import EngineRecord, read_exit_status
from provisioning.backends.local.settings import LocalSettings
from provisioning.backends.local.status import ask_for_report, find_report
from provisioning.domain.cells import cell_of, log_nodes_of
from provisioning.domain.operator_notes import with_note
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import (
    STOP_GRACE_SECONDS,
    DesiredCluster,
    Endpoint,
    NodeExit,
    ObservedCluster,
    ObservedNode,
)

DATA_MISSING = with_note(
    "The folder with this cluster's data is missing, and Flowplane does not start an engine on an empty one. An "
    "operator may bring it back. Otherwise restore a backup into this cluster, or delete it.",
    "Mount its disk again, or put the folder back.",
)
NODE_DATA_MISSING = "Its data is missing. It is restarted, and copies the data from the other nodes."


@dataclass(frozen=True, slots=True)
class _NodeState:
    """A node's observed state, and its part of the cluster's. Most fields are those of `ObservedCluster`."""

    node: ObservedNode
    takes_clients: bool = False
    download: Transfer = field(default_factory=Transfer)
    waits_for: str = ""
    last_exit: str = ""
    age_seconds: float = 0.0
    is_damaged: bool = False
    exit: NodeExit | None = None
    report: NodeReport | None = None


def observe_cluster(desired: DesiredCluster, cluster: ClusterFolder, settings: LocalSettings) -> ObservedCluster:
    """Return the cluster's observed state.

    Raises:
        RegionUnreachable: a node's record is damaged.
    """
    folders = cluster.nodes()
    records = {folder: record for folder in folders if (record := EngineRecord.read(folder)) is not None}
    if not records:
        return ObservedCluster()
    states = [
        _observe_node(desired, cluster, folder, records[folder])
        if folder in records
        else _NodeState(ObservedNode(folder.node_id))
        for folder in folders
    ]
    download = least_advanced(state.download for state in states)
    # A node that is down now matters more than an earlier exit of one that runs again.
    down_first = sorted(states, key=lambda state: state.node.running)
    port = next(iter(records.values())).ports.grpc
    running = [records[folder] for folder, state in zip(folders, states, strict=True) if state.node.running]
    # A replica that is down deletes its rollback data when it is back.
    able_to_discard = [state.node.node_id for state in states if state.node.responds or desired.size.nodes == 1]
    observed = ObservedCluster(
        nodes=tuple(state.node for state in states),
        data=download.state,
        data_detail=download.message,
        restore_fault=download.fault,
        has_outdated_settings=any(_has_outdated_settings(record, settings) for record in running),
        has_present_settings={record.settings_digest for record in running} == {settings.start_digest},
        keeps_previous=any(cluster.node(node_id).keeps_previous for node_id in able_to_discard),
        waits_for=_explain_wait(desired, states),
        last_exit=choose_message(desired.size, ((state.node.node_id, state.last_exit) for state in down_first)),
        exits=tuple(state.exit for state in states if state.exit),
        endpoint=Endpoint.of_nodes(f"{settings.address}:{port}", [record.release for record in records.values()]),
        restarts=max(record.starts for record in records.values()),
        age_seconds=max(state.age_seconds for state in states),
    )
    reports = {state.node.node_id: state.report for state in states if state.report}
    for_clients = {state.node.node_id: state.report for state in states if state.report and state.takes_clients}
    observed = with_health(with_reports(observed, desired, reports), desired, for_clients)
    observed = with_damage(observed, desired.size, [state.node.node_id for state in states if state.is_damaged])
    lost_folders = (find_lost_folders(cluster, desired, cell) for cell in list_used_cells(cluster, desired))
    loss = choose_loss(desired, reports, filter(None, lost_folders))
    return _add_backup(with_loss(observed, desired, loss), desired, cluster)


def _has_outdated_settings(record: EngineRecord, settings: LocalSettings) -> bool:
    misses_store = settings.store is not None and record.store == ""
    return is_outdated(record.settings_digest, settings.start_digest, misses_store=misses_store)


def _explain_wait(desired: DesiredCluster, states: list[_NodeState]) -> str:
    if any(state.waits_for == DATA_MISSING for state in states):
        return DATA_MISSING
    return choose_message(desired.size, ((state.node.node_id, state.waits_for) for state in states))


def _add_backup(observed: ObservedCluster, desired: DesiredCluster, cluster: ClusterFolder) -> ObservedCluster:
    if desired.backup is None:
        return observed
    responding = [cluster.node(node_id) for node_id in backup_nodes(desired.size) if observed.node(node_id).responds]
    state, detail = most_advanced(node_of(folder).backup_state(desired.backup) for folder in responding)
    return replace(observed, backup=state, backup_detail=detail)


def _observe_node(
    desired: DesiredCluster, cluster: ClusterFolder, folder: NodeFolder, record: EngineRecord
) -> _NodeState:
    node = ObservedNode(
        folder.node_id,
        digest=record.digest,
        release=record.release,
        is_single=record.is_single,
        cells=record.cells,
        has_desired_data=record.has_data(desired.data),
    )
    if not record.is_running():
        return _observe_exited(node, desired, folder, record)
    node = replace(node, run=_run_of(record))
    if (stopping_seconds := record.stopping_seconds(folder)) is not None:
        if not record.process.is_being_killed():
            # Only a worker sends the kill. A node must not count as unreachable because no worker has run.
            stopping_seconds = min(stopping_seconds, STOP_GRACE_SECONDS)
        node = replace(node, running=True, stopping=True, stopping_seconds=stopping_seconds)
        return _NodeState(node, waits_for=NodeStatus.STOPPING.message, last_exit=record.last_exit)
    state = _observe_running(node, desired, folder, record)
    # A node keeps writing to its open files after they have been deleted.
    if not folder.has_data:
        log_nodes = log_nodes_of(desired.size, cell_of(desired.size, folder.node_id))
        state = _as_lost(state, can_rejoin=cluster.has_data(log_nodes))
    if not node.has_desired_data:
        download = node_of(folder).restore_state(desired.data, is_serving=state.node.responds)
        return replace(state, download=download)
    return state


def _run_of(record: EngineRecord) -> str:
    return f"{record.process.pid}/{record.starts}"


def _observe_exited(
    node: ObservedNode, desired: DesiredCluster, folder: NodeFolder, record: EngineRecord
) -> _NodeState:
    # A failure with other data or another release does not predict the next start.
    is_current = node.has_desired_data and record.release == desired.release.version
    status = read_exit_status(folder) if is_current else 0
    failure = find_restore_failure(status, desired)
    cause = record.describe_exit(folder)
    found = NodeExit(node.node_id, _run_of(record), cause, has_newer_data=status == NEWER_FORMAT_EXIT)
    was_requested = record.was_exit_requested(folder)
    can_rebuild = desired.size.replication_factor > 1 and supports(record.release, Feature.REPLICA_REBUILD)
    return _NodeState(
        node,
        waits_for=NodeStatus.DATA_DAMAGED.message if status == DAMAGED_EXIT and can_rebuild else "",
        last_exit=cause,
        exit=None if was_requested else found,
        is_damaged=status == DAMAGED_EXIT,
        download=failure or Transfer(),
    )


def _observe_running(
    node: ObservedNode, desired: DesiredCluster, folder: NodeFolder, record: EngineRecord
) -> _NodeState:
    if record.cells < desired.size.cells:
        # The growth depends on whether there are monitors, and a saved status may be from before their last change.
        report, age_seconds = ask_for_report(folder, record.process), 0.0
    else:
        report, age_seconds = find_report(folder, record.process)
    is_healthy = report.status is NodeStatus.SERVING
    # A node reports leaders even while it rejects commands itself. One that is only short of resources still forwards.
    takes_clients = is_healthy or (desired.size.replication_factor > 1 and report.status.is_shortage)
    responds = report.status not in {NodeStatus.NO_RESPONSE, NodeStatus.STOPPING}
    node = replace(report.add_to(node), lacks_memory=report.status.lacks_memory, has_caught_up=report.has_caught_up)
    return _NodeState(
        replace(node, running=True, responds=responds, healthy=is_healthy),
        takes_clients=takes_clients,
        waits_for=report.status.message,
        last_exit=record.last_exit,
        age_seconds=age_seconds,
        report=report,
    )


def _as_lost(state: _NodeState, *, can_rejoin: bool) -> _NodeState:
    """Mark a running node whose data is gone. Without its digest it counts as outdated, so the planner replaces it."""
    node = replace(state.node, healthy=False, has_fault=not can_rejoin, digest="" if can_rejoin else state.node.digest)
    node = replace(node, has_caught_up=False, may_hold_only_copy=not can_rejoin)
    message = with_view_warning(node.release, node.node_id, NODE_DATA_MISSING) if can_rejoin else DATA_MISSING
    return replace(state, node=node, takes_clients=False, waits_for=message)
