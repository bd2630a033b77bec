"""Read what a node says about lost history and damaged backups. Only known names and numbers are passed on."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping
from typing import Any

from provisioning.backends.engine.stores.manifests import MAX_NUMBER
from provisioning.domain.history_losses import ALERTED_FOR, HistoryState

_KINDS = {
    "instances": "instance",
    "steps": "step",
    "values": "earlier or large value",
    "decisions": "decision result",
    "messages": "message",
    "events": "outside event",
    "cases": "monitor case",
    "files": "file",
    "records": "log record",
}
_SIZE_LIMIT = "size_limit"
_DOCUMENT_QUOTA = "document_quota"
_LIMITS = (_SIZE_LIMIT, _DOCUMENT_QUOTA)
_LOST_DATA = "lost_data"
_UNCOUNTED = "an unknown number of changes"
# A log that continues after a loss skips twice this many positions or more, which release 1.8.0 counts as records.
_MAX_RECORDS = 5 * 10**9
_CAUSES = {
    _SIZE_LIMIT: "The history has reached its share of the disk: choose a larger size, or a shorter retention.",
    _DOCUMENT_QUOTA: "Documents took more than half of their quota: raise it, or choose a shorter retention.",
    "disk_shortage": "The disk was nearly full, and the oldest entries made room.",
    "log_truncated": "The log could not be kept until the history had read it, which has left a gap.",
    "damage": "The history or the log was damaged.",
    _LOST_DATA: "The cluster has continued without data that its nodes had lost, which has left a gap.",
}
_PAUSED = (
    "The history is paused because the disk is nearly full. It keeps what it has, and resumes when there is space."
)
_DROPPED = (
    "The disk was nearly full, so the engine has deleted the history of all ended instances, unless another node had "
    "a copy. Upgrade to release 1.8.0 or later, which keeps the history."
)
_MAX_DAMAGED_BACKUPS = 100


def read_history(status: Mapping[str, Any]) -> tuple[HistoryState, str]:
    """Return the state of the cluster's history with a message. Only the node with the active view knows it."""
    is_paused = status.get("view") == "no_space"
    if "history_losses" not in status:
        # Releases before 1.8.0 count nothing, and delete their history when they pause.
        is_active = "view_node" not in status or status["view_node"] == status.get("node_id")
        return (HistoryState.LOST, _DROPPED) if is_paused and is_active else (HistoryState.UNKNOWN, "")
    if not isinstance(status["history_losses"], list):
        return HistoryState.UNKNOWN, ""
    losses = [_correct_cause(loss) for loss in status["history_losses"] if _is_loss(loss)]
    if not losses:
        return (HistoryState.PAUSED, _PAUSED) if is_paused else (HistoryState.KEPT, "")
    message = _describe(losses)
    if is_paused:
        return HistoryState.PAUSED, f"{_PAUSED} {message}"
    recent_from_ms = 1000 * (time.time() - ALERTED_FOR.total_seconds())
    has_recent_fault = any(loss.get("cause") not in _LIMITS and loss["last_at"] > recent_from_ms for loss in losses)
    return HistoryState.LOST if has_recent_fault else HistoryState.DELETED_EARLY, message


def read_last_fault(status: Mapping[str, Any]) -> int | None:
    """Return when a fault last cost history, in ms since 1970. Deletions at a limit are no fault."""
    losses = status.get("history_losses")
    if not isinstance(losses, list):
        return None
    return max(
        (loss["last_at"] for loss in losses if _is_loss(loss) and loss.get("cause") not in _LIMITS), default=None
    )


def read_damaged_backups(status: Mapping[str, Any]) -> tuple[tuple[int, int], ...]:
    """Return the number of each backup that the node has found damaged, with the time in ms since 1970."""
    pairs = status.get("damaged_backups", ())[:_MAX_DAMAGED_BACKUPS]
    return tuple((number, at) for number, at in pairs if type(number) is int and _is_number(at))


def _describe(losses: list[dict[str, Any]]) -> str:
    counts: Counter[str] = Counter()
    for loss in losses:
        if _is_counted(loss):
            counts[_KINDS.get(str(loss.get("kind")), "other item")] += loss["count"]
    amounts = [f"{count:,} {noun}{'' if count == 1 else 's'}" for noun, count in counts.items()]
    if not all(map(_is_counted, losses)):
        amounts.append(_UNCOUNTED)
    listed = ", ".join(amounts)
    causes = (text for cause, text in _CAUSES.items() if any(loss.get("cause") == cause for loss in losses))
    return " ".join((f"In the last 7 days, history was lost before the end of its retention: {listed}.", *causes))


def _correct_cause(loss: dict[str, Any]) -> dict[str, Any]:
    if loss.get("cause") == "log_truncated" and not _is_counted(loss):
        return loss | {"cause": _LOST_DATA}
    return loss


def _is_counted(loss: dict[str, Any]) -> bool:
    has_skipped_positions = loss.get("kind") == "records" and loss["count"] > _MAX_RECORDS
    return loss.get("cause") != _LOST_DATA and loss.get("kind") != "log_ends" and not has_skipped_positions


def _is_loss(loss: object) -> bool:
    return isinstance(loss, dict) and _is_number(loss.get("count")) and _is_number(loss.get("last_at"))


def _is_number(value: object) -> bool:
    return type(value) is int and 0 <= value <= MAX_NUMBER
