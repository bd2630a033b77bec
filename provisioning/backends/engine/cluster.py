"""How the states of a cluster's nodes make the cluster's, in any kind of region."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from provisioning.backends.engine.node import NodeReport, NodeStatus, Transfer
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.history_losses import HistoryState
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster, DesiredSize, ObservedCluster, TaskState

# Only the node that was asked for a backup knows its progress, so it is always the same one.
BACKUP_NODE = 0
# A download that has not begun must be requested while others run.
_DOWNLOAD_ORDER = (TaskState.FAILED, TaskState.ABSENT, TaskState.RUNNING, TaskState.DONE)
_MESSAGE_RANKS = {
    **{status.message: -1 for status in NodeStatus if status.is_fault},
    NodeStatus.LOG_LOST_RECORDS.message: -2,
    NodeStatus.STARTING.message: 1,
}


def least_advanced(downloads: Iterable[Transfer]) -> Transfer:
    """Return the node's download that stands for the cluster."""
    return min(downloads, key=lambda download: _DOWNLOAD_ORDER.index(download.state), default=Transfer())


def choose_attention(reported: Iterable[int | None]) -> int | None:
    """Return the latest alert that any node knows of, or None if no node has heard from a view."""
    return max((attention for attention in reported if attention is not None), default=None)


def choose_history(reported: Iterable[tuple[str, str]]) -> tuple[str, str]:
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


def is_majority_damaged(size: DesiredSize, damaged_node_ids: Iterable[int]) -> bool:
    """Return whether most copies of the log are unreadable. Fewer are replaced from the others, without a backup."""
    return sum(node_id < size.replication_factor for node_id in damaged_node_ids) > size.replication_factor // 2


def choose_loss(reports: Iterable[NodeReport]) -> DataLoss | None:
    """Return the loss as the best informed node reports it. It has a next node only once all that respond agree."""
    reported = [report.data_loss for report in reports if report.status is not NodeStatus.NO_RESPONSE]
    losses = [loss for loss in reported if loss is not None]
    if not losses:
        return None
    best = min(losses, key=lambda loss: (len(loss.absent_nodes), -len(loss.surviving_nodes)))
    is_agreed = all(loss is not None and loss.next_node == best.next_node for loss in reported)
    return best if is_agreed else replace(best, next_node=None)


def with_loss(observed: ObservedCluster, desired: DesiredCluster, loss: DataLoss | None) -> ObservedCluster:
    """Return the observed state with a lost majority, if there is one. It overrides whatever other nodes report."""
    if loss is None:
        return observed
    message = loss.explain(desired.loss_accepted_at)
    return replace(observed, data_loss=loss, available=False, healthy_partitions=0, waits_for=message)


def choose_message(size: DesiredSize, messages: Iterable[tuple[int, str]]) -> str:
    """Return the first message that is not empty, with its node's id if the cluster has several nodes.

    Lost records come first. They need an operator, and the other nodes' problems may be their consequence.
    Other faults follow. A starting node comes last, because it may be waiting for the others.
    """
    found = [(node_id, message) for node_id, message in messages if message]
    if not found:
        return ""
    node_id, message = min(found, key=lambda entry: _MESSAGE_RANKS.get(entry[1], 0))
    return f"Node {node_id}: {message}" if size.replication_factor > 1 else message
