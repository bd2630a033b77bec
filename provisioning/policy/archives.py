"""Which clusters can archive their log, and why a point in time cannot be restored."""

from __future__ import annotations

from datetime import UTC, datetime
from enum import StrEnum, auto

from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports
from provisioning.domain.situation import Deletion, Situation
from provisioning.domain.spec import Lifecycle
from provisioning.errors import NoArchive, TimeNotRestorable, UnsupportedChange

MAX_ARCHIVE_DAYS = 35
# For new clusters of the stage production.
DEFAULT_ARCHIVE_DAYS = 7


class TimeProblem(StrEnum):
    """Why a time cannot be restored. The values are part of the API."""

    FUTURE = auto()
    BEFORE_RETENTION = auto()
    BEFORE_ARCHIVE = auto()
    GAP = auto()
    AFTER_ARCHIVE = auto()
    EMPTY_ARCHIVE = auto()


_EXPLANATIONS = {
    TimeProblem.FUTURE: "{} is in the future.",
    TimeProblem.BEFORE_RETENTION: "{} is longer ago than this cluster keeps its log archive.",
    TimeProblem.BEFORE_ARCHIVE: "{} is before the start of this cluster’s log archive.",
    TimeProblem.GAP: (
        "{} is in a gap of this cluster’s log archive: the cluster was being restored, or its log was not archived."
    ),
    TimeProblem.AFTER_ARCHIVE: "{} is after the end of this cluster’s log archive.",
    TimeProblem.EMPTY_ARCHIVE: "{} cannot be restored, because this cluster’s log archive has no restorable time.",
}


def archiving_refusal(release: str, *, has_store: bool, advice: str) -> UnsupportedChange | NoArchive | None:
    """Return why a cluster on this release cannot archive its log, or None. `advice` says how to change the release."""
    if not supports(release, Feature.LOG_ARCHIVE):
        return UnsupportedChange(
            f"Point-in-time recovery needs release {FIRST_RELEASE_WITH[Feature.LOG_ARCHIVE]} or later, "
            f"not {release}. {advice}",
            field="archive_days",
        )
    return None if has_store else _no_store(field="archive_days")


def archive_refusal(situation: Situation) -> NoArchive | None:
    """Return why the cluster has no log archive to read, or None. Its state and health do not matter."""
    if situation.is_archiving:
        return None if situation.has_store else _no_store()
    if situation.deletion is not Deletion.NONE:
        return NoArchive("This deleted cluster has no log archive. Use one of its backups, if it has any.")
    return NoArchive(
        "Point-in-time recovery is off for this cluster, so it has no log archive. Use one of its backups. Once you "
        "turn it on, the times from then on can be restored."
    )


def time_refusal(
    problem: TimeProblem, as_of: datetime, situation: Situation, *, before: datetime | None, after: datetime | None
) -> TimeNotRestorable:
    """Return the error for a time that cannot be restored. `before` and `after` are the nearest ones that can."""
    nearest = [format_instant(moment) for moment in (before, after) if moment is not None]
    sentences = [_EXPLANATIONS[problem].format(format_instant(as_of))]
    if nearest:
        sentences.append(f"The nearest restorable {'times are' if nearest[1:] else 'time is'} {' and '.join(nearest)}.")
    if problem in (TimeProblem.AFTER_ARCHIVE, TimeProblem.EMPTY_ARCHIVE):
        sentences.append(_HOW_TO_EXTEND[situation.lifecycle])
    return TimeNotRestorable(
        " ".join(sentences),
        field="as_of",
        reason=problem.value,
        nearest_before=before and format_instant(before),
        nearest_after=after and format_instant(after),
    )


_HOW_TO_EXTEND = {
    Lifecycle.RUNNING: "Taking a backup extends the archive to now.",
    Lifecycle.SUSPENDED: "The cluster is suspended. Resuming it, or taking a backup after that, extends the archive.",
    Lifecycle.DELETED: "The archive of a deleted cluster is not extended.",
}


def format_instant(moment: datetime) -> str:
    """Format a time so that a request can repeat it exactly: 2026-12-26T14:03:00Z, with milliseconds if it has any."""
    precision = "milliseconds" if moment.microsecond else "seconds"
    return moment.astimezone(UTC).isoformat(timespec=precision).replace("+00:00", "Z")


def _no_store(**details: str) -> NoArchive:
    return NoArchive(
        "Point-in-time recovery needs a backup store, and this installation has none. Ask an operator to set one up.",
        **details,
    )
