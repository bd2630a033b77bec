"""How the states of a cluster's nodes make the cluster's, in any kind of region."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from common.errors import Temporary
from provisioning.backends.engine.node import DAMAGE_MESSAGE, NodeReport, NodeStatus, Transfer
from provisioning.domain.cells import (
    FIRST_CELL,
    HELD_BY_MONITORS,
    cell_of,
    count_cells,
    list_cells,
    log_nodes_of,
    monitors_need_one_cell,
)
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.history_losses import HistoryState
from provisioning.domain.operator_notes import with_note
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster, DesiredSize, ObservedCluster, TaskState

# Only a node that was asked for a backup knows its progress. Another is asked if that one falls silent.
_BACKUP_ORDER = (TaskState.DONE, TaskState.RUNNING, TaskState.FAILED, TaskState.ABSENT)
# A download that has not begun must be requested while others run.
_DOWNLOAD_ORDER = (TaskState.FAILED, TaskState.ABSENT, TaskState.RUNNING, TaskState.DONE)
# The first of these that any cell reports is the cluster's. Without a cell's answer, the history may not be complete.
_HISTORY_ORDER = (
    HistoryState.PAUSED,
    HistoryState.LOST,
    HistoryState.DELETED_EARLY,
    HistoryState.UNKNOWN,
    HistoryState.KEPT,
)
_CUT_OFF = with_note(
    "It cannot reach all other cells. That is normal while nodes start. If it lasts, an operator must act.",
    "Check the network between the cells.",
)
_MESSAGE_RANKS = {
    **{status.message: -1 for status in NodeStatus if status.is_fault},
    NodeStatus.LOG_LOST_RECORDS.message: -2,
    NodeStatus.STARTING.message: 1,
}


def least_advanced(downloads: Iterable[Transfer]) -> Transfer:
    """Return the node's download that stands for the cluster."""
    return min(downloads, key=lambda download: _DOWNLOAD_ORDER.index(download.state), default=Transfer())


def backup_nodes(size: DesiredSize) -> range:
    """Return the nodes that can take a backup. The first cell collects the parts of the others."""
    return log_nodes_of(size, FIRST_CELL)


def choose_backup_node(size: DesiredSize, reports: Mapping[int, NodeReport]) -> int:
    """Return the node to ask for a backup. One that is short of memory or disk is the second choice.

    Raises:
        Temporary: none of the nodes serves.
    """
    candidates = {node_id: reports[node_id] for node_id in backup_nodes(size) if node_id in reports}
    healthy = [node_id for node_id, report in candidates.items() if report.status is NodeStatus.SERVING]
    short = [node_id for node_id, report in candidates.items() if report.status.is_shortage and report.has_caught_up]
    if not healthy and not short:
        raise Temporary("The engine is not responding or is not ready.")
    return min(healthy or short)


def most_advanced(backups: Iterable[tuple[TaskState, str]]) -> tuple[TaskState, str]:
    """Return the state and the message of a backup, from what each node knows about it."""
    return min(backups, key=lambda backup: _BACKUP_ORDER.index(backup[0]), default=(TaskState.ABSENT, ""))


def with_health(
    observed: ObservedCluster, desired: DesiredCluster, reports: Mapping[int, NodeReport]
) -> ObservedCluster:
    """Return the observed state with what the nodes that take clients say about the partitions.

    The cluster is available if each cell with data has a node that sees all its leaders, and reaches the other cells.
    """
    size = desired.size
    cell_partitions = size.partitions // size.cells
    # A sleeper cannot say how many partitions it has, and all of them were healthy.
    reports = {
        node_id: replace(report, healthy_partitions=cell_partitions) if report.sleep.is_away else report
        for node_id, report in reports.items()
    }
    open_partitions = max((report.open_partitions for report in reports.values()), default=0)
    needed = set(list_cells(size)[: max(len(desired.cells_with_data), count_cells(size, open_partitions))])
    serving = {node_id for node_id, report in reports.items() if report.has_all_leaders(cell_partitions)}
    down = needed - {cell_of(size, node_id) for node_id in serving}
    cut_off = {node_id for node_id in serving if (needed - down).intersection(reports[node_id].unreachable_cells)}
    serving_cells = frozenset(cell_of(size, node_id) for node_id in serving - cut_off)
    healthy = (max((it.healthy_partitions for it in _of_cell(size, cell, reports)), default=0) for cell in needed)
    waits_for = observed.waits_for or choose_message(size, ((node_id, _CUT_OFF) for node_id in sorted(cut_off)))
    if down and down != needed:
        waits_for = f"Cell {min(down)} is not serving. {waits_for}".strip()
    # A node that is cut off waits for others, even if it is also short of room.
    nodes = (replace(it, healthy=False, has_fault=False) if it.node_id in cut_off else it for it in observed.nodes)
    return replace(
        observed,
        nodes=tuple(nodes),
        available=needed <= serving_cells,
        serving_cells=serving_cells,
        healthy_partitions=sum(min(count, cell_partitions) for count in healthy),
        open_partitions=open_partitions,
        shortage=_describe_shortage(size, needed, reports),
        waits_for=waits_for,
    )


def _describe_shortage(size: DesiredSize, cells: Collection[int], reports: Mapping[int, NodeReport]) -> str:
    """Say why a cell has no node that takes new work. Its nodes hold the same data, and often fill up together."""
    for cell in sorted(cells):
        statuses = {node_id: it.status for node_id, it in reports.items() if cell_of(size, node_id) == cell}
        if NodeStatus.SERVING in statuses.values() or NodeStatus.NO_RESPONSE in statuses.values():
            continue
        shortages = ((node_id, status.message) for node_id, status in statuses.items() if status.is_shortage)
        if message := choose_message(size, shortages):
            return message
    return ""


def with_reports(
    observed: ObservedCluster, desired: DesiredCluster, reports: Mapping[int, NodeReport]
) -> ObservedCluster:
    """Return the observed state with what the nodes say about the archive, the backups, the history and the alerts."""
    # The first cell's view has the alerts of all cells, and the monitors.
    first = _of_cell(desired.size, FIRST_CELL, reports)
    has_monitors = max((it.has_monitors for it in first if it.has_monitors is not None), default=None)
    is_held = has_monitors and desired.size.cells > 1 and monitors_need_one_cell(desired.release.version)
    return replace(
        observed,
        archive_failure=max((report.archive_failure for report in reports.values()), default=""),
        damaged_backups=tuple(found for report in reports.values() for found in report.damaged_backups),
        history=_find_worst_history(desired, reports),
        attention=max((it.attention for it in first if it.attention is not None), default=None),
        has_monitors=has_monitors,
        clients={node_id: report.clients for node_id, report in reports.items()},
        sleep=reports[0].sleep if 0 in reports else observed.sleep,
        waits_for=observed.waits_for or (HELD_BY_MONITORS if is_held else ""),
    )


def _of_cell(size: DesiredSize, cell: int, reports: Mapping[int, NodeReport]) -> list[NodeReport]:
    return [report for node_id, report in reports.items() if cell_of(size, node_id) == cell]


def _find_worst_history(desired: DesiredCluster, reports: Mapping[int, NodeReport]) -> tuple[str, str]:
    histories = {
        cell: _choose_history(report.history for report in _of_cell(desired.size, cell, reports))
        for cell in desired.cells_with_data
    }
    if desired.size.cells == 1:
        return histories[FIRST_CELL]
    worst = min((HistoryState(state) for state, _ in histories.values()), key=_HISTORY_ORDER.index)
    return worst, " ".join(f"Cell {cell}: {message}" for cell, (_, message) in histories.items() if message)


def _choose_history(reported: Iterable[tuple[str, str]]) -> tuple[str, str]:
    """Return what the active view says about the history. While two are active, one with a message counts."""
    known = [(state, message) for state, message in reported if state != HistoryState.UNKNOWN]
    return max(known, key=lambda entry: entry[1], default=(HistoryState.UNKNOWN, ""))


def with_view_warning(release: str, node_id: int, message: str) -> str:
    """Add to a message about a node's lost data what the other nodes cannot replace."""
    if node_id != 0 or not supports(release, Feature.VIEW) or supports(release, Feature.KEPT_HISTORY):
        return message
    return (
        f"{message} Only this node has the finished instances, outside events, monitors, webhooks, exports and Kafka "
        "sources, which do not come back."
    )


def with_damage(observed: ObservedCluster, size: DesiredSize, damaged_node_ids: Collection[int]) -> ObservedCluster:
    """Return the observed state with the cells that cannot start."""
    cells = find_damaged_cells(size, damaged_node_ids)
    if not cells:
        return observed
    message = f"Cell {cells[0]}: {DAMAGE_MESSAGE}" if size.cells > 1 else DAMAGE_MESSAGE
    return replace(observed, damage=message, damaged_cells=cells)


def find_damaged_cells(size: DesiredSize, damaged_node_ids: Collection[int]) -> tuple[int, ...]:
    """Return the cells in which most copies of the log are unreadable. Fewer are replaced from the others."""
    return tuple(
        cell
        for cell in list_cells(size)
        if sum(node_id in damaged_node_ids for node_id in log_nodes_of(size, cell)) > size.replication_factor // 2
    )


def choose_loss(
    desired: DesiredCluster, reports: Mapping[int, NodeReport], lost_folders: Iterable[DataLoss] = ()
) -> DataLoss | None:
    """Return one cell's lost majority: that of the cell about which an operator has decided, or else the first."""
    losses = {loss.cell: loss for loss in lost_folders}
    for cell in list_cells(desired.size):
        if cell not in losses and (loss := _find_reported_loss(_of_cell(desired.size, cell, reports))):
            losses[cell] = replace(loss, cell=cell)
    if not losses:
        return None
    return losses.get(desired.loss_accepted_cell) or losses[min(losses)]


def _find_reported_loss(reports: Iterable[NodeReport]) -> DataLoss | None:
    """Return the loss as the best informed node reports it. It has a next node only once all that respond agree."""
    reported = [report.data_loss for report in reports if report.status is not NodeStatus.NO_RESPONSE]
    losses = [loss for loss in reported if loss is not None]
    if not losses:
        return None
    best = min(losses, key=lambda loss: (len(loss.absent_nodes), -len(loss.surviving_nodes)))
    # Only the node that was asked to continue knows this.
    best = replace(best, lacks_erasures=any(loss.lacks_erasures for loss in losses))
    is_agreed = all(loss is not None and loss.next_node == best.next_node for loss in reported)
    return best if is_agreed else replace(best, next_node=None)


def with_loss(observed: ObservedCluster, desired: DesiredCluster, loss: DataLoss | None) -> ObservedCluster:
    """Return the observed state with a lost majority, if there is one. It overrides whatever other nodes report."""
    if loss is None:
        return observed
    message = loss.explain(desired.decision_about(loss))
    if desired.size.cells > 1:
        message = f"Cell {loss.cell} has stopped. {message}"
    observed = replace(observed, available=False, serving_cells=observed.serving_cells - {loss.cell})
    return replace(observed, data_loss=loss, healthy_partitions=0, waits_for=message)


def choose_message(size: DesiredSize, messages: Iterable[tuple[int, str]]) -> str:
    """Return the first message that is not empty, with its node's id if the cluster has several nodes.

    Lost records come first. They need an operator, and the other nodes' problems may be their consequence.
    Other faults follow. A starting node comes last, because it may be waiting for the others.
    """
    found = [(node_id, message) for node_id, message in messages if message]
    if not found:
        return ""
    node_id, message = min(found, key=lambda entry: _MESSAGE_RANKS.get(entry[1], 0))
    return f"Node {node_id}: {message}" if size.nodes > 1 else message
