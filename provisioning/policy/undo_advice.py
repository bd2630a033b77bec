"""What a preview says about undoing a change, where that depends on the request. `kinds` names these functions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from provisioning.domain.enums import StepKind
from provisioning.domain.layouts import GROWING_NUMBERS

_CONVERSION_UNDO_TEXT = (
    "Until the nodes have joined, you can cancel the resize, and it goes back by itself if it fails. After that, the "
    "cluster cannot go back to one node or to fewer partitions. Earlier backups can still be restored."
)
_GROWTH_UNDO_TEXT = (
    "You can cancel the resize until the region has reserved room for it. After that, partitions cannot be removed. "
    "Earlier backups can still be restored."
)
_ARCHIVED_RESTORE_UNDO_TEXT = (
    "The current data is kept until the engine is healthy on the restored data. Until then you can cancel the restore, "
    "and the cluster rolls back automatically if it is not healthy in time. After that, you can restore a time just "
    "before this restore, while the log archive keeps that time. Work that was not yet archived is permanently lost."
)
_SHORTER_ARCHIVE_UNDO_TEXT = (
    "You can change the setting back, but {} permanently deleted. Backups are kept, also those of a point in time."
)
_RELEASE_CANCEL_TEXT = (
    "You can cancel the {kind} until the engine is healthy on the new release. If it is not healthy in time, the "
    "cluster rolls back automatically to the previous release."
)
_ROLLING_CANCEL_TEXT = (
    "You can cancel the {kind} until all nodes are healthy on the new release. If one is not healthy in time, the "
    "cluster rolls back automatically, one node at a time, and keeps its data."
)
_UPGRADE_BACKUP_TEXT = " You can create a new cluster on the previous release from the backup taken before the upgrade."


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoFacts:
    """A requested change. For `can_undo_release`, the catalogue has a path back to the previous release."""

    steps: Sequence[StepKind]
    changes: Mapping[str, Sequence[Any]]
    is_archiving: bool
    can_undo_release: bool


@dataclass(frozen=True, slots=True)
class UndoAdvice:
    """How a change can be undone, and until when.

    Attributes:
        is_reversible: it can be undone after it has completed.
        is_partly_reversible: the log archive can undo it, except for the work that the archive does not have yet.
    """

    text: str
    is_reversible: bool
    is_partly_reversible: bool = False


def for_settings(advice: UndoAdvice, facts: UndoFacts) -> UndoAdvice:
    """A shorter log archive loses times for good."""
    before, after = facts.changes.get("archive_days", (0, 0))
    if after >= (before or 0):
        return advice
    lost = "the times before the new retention are" if facts.is_archiving else "the log archive is"
    return UndoAdvice(_SHORTER_ARCHIVE_UNDO_TEXT.format(lost), is_reversible=False)


def for_resize(advice: UndoAdvice, facts: UndoFacts) -> UndoAdvice:
    """Partitions and replicas cannot be removed again."""
    if facts.changes.keys().isdisjoint(GROWING_NUMBERS):
        return advice
    text = _CONVERSION_UNDO_TEXT if "replication_factor" in facts.changes else _GROWTH_UNDO_TEXT
    return UndoAdvice(text, is_reversible=False)


def for_restore(advice: UndoAdvice, facts: UndoFacts) -> UndoAdvice:
    """The log archive still has the time before the restore."""
    if not facts.is_archiving:
        return advice
    return replace(advice, text=_ARCHIVED_RESTORE_UNDO_TEXT, is_partly_reversible=True)


def for_deletion(advice: UndoAdvice, facts: UndoFacts) -> UndoAdvice:
    """Only an undo window lets a deletion be undone, and no former engine starts again."""
    if StepKind.UNDO_WINDOW not in facts.steps:
        data = "The cluster’s data, its log archive" if facts.is_archiving else "The cluster’s data"
        return UndoAdvice(f"{data} and all its backups are deleted immediately.", is_reversible=False)
    if StepKind.STOP_FORMER in facts.steps:
        text = "Flowplane cannot start the former engine again. To keep its data, undo the deletion in time."
        return replace(advice, text=text)
    return advice


def for_upgrade(_advice: UndoAdvice, facts: UndoFacts) -> UndoAdvice:
    """Without a path back, the backup before the upgrade is what remains of the previous release."""
    advice = _for_release(facts, "upgrade", opposite="downgrade")
    if advice.is_reversible or StepKind.TAKE_BACKUP not in facts.steps:
        return advice
    return replace(advice, text=advice.text + _UPGRADE_BACKUP_TEXT)


def for_downgrade(_advice: UndoAdvice, facts: UndoFacts) -> UndoAdvice:
    """The catalogue decides whether the cluster can be upgraded again."""
    return _for_release(facts, "downgrade", opposite="upgrade")


def _for_release(facts: UndoFacts, kind: str, *, opposite: str) -> UndoAdvice:
    text = (_ROLLING_CANCEL_TEXT if StepKind.ROLLING_RESTART in facts.steps else _RELEASE_CANCEL_TEXT).format(kind=kind)
    if not facts.can_undo_release:
        return UndoAdvice(f"{text} A completed {kind} cannot be undone.", is_reversible=False)
    previous = facts.changes["release"][0]
    text += f" After that, you can {opposite} the cluster to {previous} with all its data."
    return UndoAdvice(text, is_reversible=True)
