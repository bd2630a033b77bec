"""Read which times a cluster's log archive can restore, and what was running then.

The counts describe workflow state. They are read from the store for one response, and must never be stored or logged.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import DurationField, ExpressionWrapper, F, QuerySet
from django.db.models.functions import Now

from common.errors import NotFound, Permanent, Temporary
from common.pools.errors import ShareUsedUp
from provisioning import executor, policy
from provisioning.backends.engine.stores.archive import Counts, DamagedManifest, LogArchive, NearestTimes, RestorePoint
from provisioning.backends.engine.stores.manifests import MILLISECOND
from provisioning.domain.releases import Feature, supports
from provisioning.domain.situation import Situation
from provisioning.errors import BackupNotUsable
from provisioning.models import Cluster
from provisioning.policy import TimeProblem
from provisioning.selectors.nodes import query_any_node
from provisioning.selectors.situations import open_operation_field, situation_of
from tenants.actor import Actor
from tenants.paging import MAX_LIMIT
from tenants.roles import Permission

# The start of the retention moves on. The earliest time that is offered stays valid for at least this long.
OFFER_VALID_FOR = timedelta(minutes=1)


@dataclass(frozen=True, slots=True)
class ArchiveSource:
    """A cluster whose archive is read. It may be deleted. `now` is the database's time."""

    row: Cluster
    situation: Situation
    now: datetime

    @property
    def is_gone(self) -> bool:
        """Whether its deletion has finished."""
        return self.row.deleted_at is not None

    @property
    def retention_start(self) -> datetime:
        """The earliest time that a request may name."""
        return self.now - timedelta(days=self.row.archive_days)

    @property
    def offered_from(self) -> datetime:
        """The earliest time to suggest: a full minute that will still be in the retention when it is requested."""
        return (self.retention_start + OFFER_VALID_FOR + timedelta(minutes=1)).replace(second=0, microsecond=0)


@dataclass(frozen=True, slots=True)
class RestorableRange:
    """The first and last time that can be restored; both None if there is none. There may be gaps in between.

    With `unchanged_since`, the engine has confirmed that nothing has happened from then until `latest`.
    """

    source: ArchiveSource
    earliest: datetime | None = None
    latest: datetime | None = None
    unchanged_since: datetime | None = None


@dataclass(frozen=True, slots=True)
class PointInTime:
    """A time that can be restored. `counts` is None if the engine recorded none."""

    source: ArchiveSource
    as_of: datetime
    release: str
    partitions: int
    counts: Counts | None = field(repr=False)
    stored: RestorePoint = field(repr=False)


def archive_source(actor: Actor, cluster_id: UUID) -> ArchiveSource:
    """Return a cluster, even a deleted one, without calling the store. One query.

    Raises:
        NotFound: no such cluster in the actor's organization.
    """
    row = _clusters(actor).filter(pk=cluster_id).first()
    if row is None:
        raise NotFound("There is no such cluster in this organization.")
    return _source_of(row)


def deleted_archive_sources(actor: Actor) -> list[ArchiveSource]:
    """Return the most recently deleted clusters whose archive has not expired, without calling the store. One query."""
    retention = ExpressionWrapper(F("archive_days") * timedelta(days=1), output_field=DurationField())
    rows = _clusters(actor).filter(archive_days__gt=0, deleted_at__gt=Now() - retention)
    return [_source_of(row) for row in rows.order_by("-deleted_at")[:MAX_LIMIT]]


def restorable_range(actor: Actor, cluster_id: UUID) -> RestorableRange:
    """Return the range of times that can be restored. It is empty for a cluster without an archive.

    Raises:
        NotFound: no such cluster in the actor's organization.
        Temporary: the store failed.
    """
    source = archive_source(actor, cluster_id)
    if policy.archive_refusal(source.situation):
        return RestorableRange(source)
    with open_archive(source) as archive:
        found = archive.range(not_before=source.offered_from)
    # A damaged last point must not hide the whole range.
    with suppress(BackupNotUsable):
        now = _find_known_until(source).replace(microsecond=0)
        if found and (point := _find_unchanged(actor, source, max(now, found.latest + MILLISECOND))):
            # The engine counts in each minute with a change, but writes points without one too.
            since = point.counts.at if point.counts else found.latest
            return RestorableRange(source, found.earliest, max(now, found.latest), since)
    return RestorableRange(source, found.earliest, found.latest) if found else RestorableRange(source)


def point_in_time(actor: Actor, cluster_id: UUID, as_of: datetime) -> PointInTime:
    """Return what the archive has for a time. Parts of a millisecond are dropped.

    Raises:
        NotFound: no such cluster in the actor's organization.
        NoArchive: its point-in-time recovery is off.
        TimeNotRestorable: the archive does not cover this time.
        BackupNotUsable: the archive is damaged at this time.
        Temporary: the store failed.
    """
    source = archive_source(actor, cluster_id)
    policy.enforce(policy.archive_refusal(source.situation))
    not_before = source.offered_from if as_of < source.retention_start else source.retention_start
    # The archive decides before the clock does: if the engine's clock is ahead, its latest time is still restorable.
    with open_archive(source) as archive:
        found = archive.find(as_of, not_before=not_before)
    if isinstance(found, NearestTimes) and _problem_of(as_of, found, source) is TimeProblem.AFTER_ARCHIVE:
        found = _find_unchanged(actor, source, as_of) or found
    if isinstance(found, NearestTimes):
        problem = _problem_of(as_of, found, source)
        raise policy.time_refusal(problem, as_of, source.situation, before=found.before, after=found.after)
    return PointInTime(source, found.at, found.release, found.partitions, found.counts, found)


def _find_known_until(source: ArchiveSource) -> datetime:
    """A sleeper is not asked, and a client may have woken it since it was last observed."""
    if source.row.is_asleep:
        return min(source.row.unchanged_until or source.row.created_at, source.now)
    return source.now


def _find_unchanged(actor: Actor, source: ArchiveSource, at: datetime) -> RestorePoint | None:
    """Return a time after the last restore point, if the engine confirms that this has everything.

    An idle engine rarely writes one, so the store alone cannot tell it from an engine whose archive lags.
    """
    situation = source.situation
    if not supports(situation.release, Feature.ARCHIVE_STATUS) or not situation.health.serves or situation.rollout:
        return None
    if source.row.is_asleep:
        # It has archived everything before it agreed to sleep.
        ends = None
        if at > _find_known_until(source):
            return None
    elif not (ends := (query_any_node(actor, source.row, "archive") or {}).get("archived_ends")):
        return None
    with open_archive(source) as archive:
        return archive.extend_last(at, ends=ends)


@contextmanager
def open_archive(source: ArchiveSource) -> Iterator[LogArchive]:
    """Yield a cluster's archive, and word the store's errors for a user who waits for a response."""
    region = source.row.region
    try:
        yield executor.backend_of(region.slug, region.backend).archive(source.row.pk)
    except DamagedManifest as error:
        raise BackupNotUsable(
            "The log archive is damaged at this time. Choose another time, or a backup.",
            internal=f"{error.message} {error.internal}",
            field="as_of",
        ) from error
    except ShareUsedUp:
        raise
    except (Temporary, Permanent) as error:
        raise Temporary(
            "The backup store is not available. Nothing was changed, and the cluster is not affected. Try again, and "
            "tell an operator if this continues.",
            internal=f"{error.message} {error.internal}",
        ) from error


def _problem_of(as_of: datetime, nearest: NearestTimes, source: ArchiveSource) -> TimeProblem:
    if as_of > source.now:
        return TimeProblem.FUTURE
    if as_of < source.retention_start:
        return TimeProblem.BEFORE_RETENTION
    if nearest.after is None:
        return TimeProblem.AFTER_ARCHIVE if nearest.before else TimeProblem.EMPTY_ARCHIVE
    return TimeProblem.GAP if nearest.before else TimeProblem.BEFORE_ARCHIVE


def _clusters(actor: Actor) -> QuerySet[Cluster]:
    actor.require(Permission.CLUSTERS_READ)
    rows = Cluster.objects.for_actor(actor).select_related("region", "size")
    return rows.annotate(now=Now(), open_operation_kind=open_operation_field("kind"))


def _source_of(row: Cluster) -> ArchiveSource:
    annotated: Any = row  # the annotations are invisible to the type checker
    situation = situation_of(row, now=annotated.now, operation_kind=annotated.open_operation_kind)
    return ArchiveSource(row, situation, annotated.now)
