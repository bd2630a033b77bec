"""Reports that history was deleted for lack of space, so that a person can keep more of it from now on."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.losses import LossCause, LossKind
from flowplane_engine.support.times import DAY
from flowplane_engine.view.history.losses import list_losses
from flowplane_engine.view.stalls.stall import Reason, Stall, count_of

if TYPE_CHECKING:
    import sqlite3

# Steps and values are left out: they are details of instances that the history still has.
_NOUNS: Final[dict[str, str]] = {
    LossKind.INSTANCES: "ended instance",
    LossKind.DECISIONS: "decision result",
    LossKind.MESSAGES: "message",
    LossKind.EVENTS: "outside event",
    LossKind.CASES: "monitor case",
    LossKind.FILES: "file",
}
_MORE_DISK: Final = "Give the cluster a larger size"
_CAUSES: Final = {
    LossCause.SIZE_LIMIT: ("The history has reached its size limit.", _MORE_DISK),
    LossCause.DISK_SHORTAGE: ("The disk was nearly full.", _MORE_DISK),
    LossCause.DOCUMENT_QUOTA: ("Documents took more than half of their quota.", "Raise the quota for documents"),
}
_SUMMARY: Final = "History was deleted before the end of its retention"


def find_early_deletions(database: sqlite3.Connection, now: int) -> list[Stall]:
    """Return a stall for each cause, until a day after its last deletion."""
    recent = list_losses(database, now)
    stalls = []
    for cause, (sentence, remedy) in _CAUSES.items():
        losses = [loss for loss in recent if loss.cause == cause and loss.kind in _NOUNS]
        if any(now - loss.last_at < DAY for loss in losses):
            counts = ", ".join(count_of(loss.count, _NOUNS[loss.kind]) for loss in losses)
            explanation = f"{sentence} In the last 7 days, the oldest entries were deleted: {counts}."
            advice = f"{remedy}, or shorten the retention. Earlier backups may still have this history."
            since = min(loss.last_at for loss in losses)
            stalls.append(Stall(Reason.SHORTAGE, _SUMMARY, explanation, advice, 0, since, "history", variant=cause))
    return stalls
