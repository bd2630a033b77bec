"""How the states of a cluster's nodes make the cluster's, in any kind of region."""

from __future__ import annotations

from collections.abc import Iterable

from provisioning.backends.engine.node import NodeStatus
from provisioning.domain.history_losses import HistoryState
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredSize, TaskState

# Only the node that was asked for a backup knows its progress, so it is always the same one.
BACKUP_NODE = 0
# A download that has not begun must be requested while others run.
_DOWNLOAD_ORDER = (TaskState.FAILED, TaskState.ABSENT, TaskState.RUNNING, TaskState.DONE)


def least_advanced(downloads: Iterable[tuple[TaskState, str]]) -> tuple[TaskState, str]:
    """Return the state and message of the node's download that stands for the cluster."""
    return min(downloads, key=lambda download: _DOWNLOAD_ORDER.index(download[0]), default=(TaskState.DONE, ""))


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


def choose_message(size: DesiredSize, messages: Iterable[tuple[int, str]]) -> str:
    """Return the first message that is not empty, with its node's id if the cluster has several nodes.

    Lost records come first. They need an operator, and the other nodes' problems may be their consequence.
    """
    found = [(node_id, message) for node_id, message in messages if message]
    if not found:
        return ""
    node_id, message = min(found, key=lambda entry: entry[1] != NodeStatus.LOG_LOST_RECORDS.message)
    return f"Node {node_id}: {message}" if size.replication_factor > 1 else message
