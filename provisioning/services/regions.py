"""Manage a region's state: maintenance, draining and reachability."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import DurationField, ExpressionWrapper, F, OuterRef, Q, Subquery, Value
from django.db.models.functions import Greatest, Now, Random

from common.errors import Conflict
from provisioning import selectors as read
from provisioning.domain import placement
from provisioning.domain.enums import BackupState, Phase, label_of
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import Lifecycle
from provisioning.models import IS_MANAGED, Backup, Cluster, Region
from provisioning.services import drills
from provisioning.services.losses import NOT_COPIED
from provisioning.services.rollouts import ROLLOUT_TIMEOUT
from tenants import audit
from tenants.actor import Actor

# When a region becomes usable again, retries are spread over this many seconds per waiting cluster.
SPREAD_SECONDS = 0.1
MAX_SPREAD_SECONDS = 300.0

# Idle clusters are polled this many times more often in a region that is not being watched; see `reconciler`.
UNWATCHED_POLL_FACTOR = 10

# While a region is reachable, its last response time is written at most this often.
RESPONSE_WRITE_INTERVAL = timedelta(seconds=30)


@dataclass(frozen=True, slots=True)
class Relocation:
    """A cluster in a draining region, with instructions for moving it out."""

    row: Cluster
    phase: Phase
    backed_up_at: datetime | None
    instructions: str

    @property
    def phase_label(self) -> str:
        """The phase as shown to operators."""
        return label_of(self.phase)


@transaction.atomic
def start_maintenance(*, actor: Actor, slug: str, note: str = "") -> Region:
    """Stop making changes in a region. Requests are still accepted, and wait.

    Reconciliations in progress run to completion; see `Cluster.objects.leased`. Raises `Conflict` if the region is
    already in maintenance.
    """
    region = _lock_region(slug)
    if region.maintenance_since is not None:
        raise Conflict("This region is already in maintenance.")
    Region.objects.filter(pk=slug).update(maintenance_since=Now(), maintenance_note=note.strip()[:200])
    audit.record(actor, action="operator.region.maintenance_begun", target=region, changes={"note": ("", note)})
    return _lock_region(slug)


@transaction.atomic
def end_maintenance(*, actor: Actor, slug: str) -> Region:
    """Resume waiting changes, extend rollout deadlines by the lost time, and cancel restore tests.

    Raises `Conflict` if the region is not in maintenance.
    """
    region = _lock_region(slug)
    if region.maintenance_since is None:
        raise Conflict("This region is not in maintenance.")
    _extend_rollout_deadlines(region, region.maintenance_since, until=region.unreachable_since)
    drills.cancel(region)
    Region.objects.filter(pk=slug).update(maintenance_since=None, maintenance_note="")
    _retry_waiting_clusters(region)
    audit.record(actor, action="operator.region.maintenance_ended", target=region)
    return _lock_region(slug)


@transaction.atomic
def start_draining(*, actor: Actor, slug: str) -> Region:
    """Stop accepting new clusters. Existing clusters are managed as usual until their owners move them.

    Raises `Conflict` if the region is already draining.
    """
    region = _lock_region(slug)
    if region.draining_since is not None:
        raise Conflict("This region is already draining.")
    Region.objects.filter(pk=slug).update(draining_since=Now())
    audit.record(actor, action="operator.region.draining_begun", target=region)
    return _lock_region(slug)


@transaction.atomic
def stop_draining(*, actor: Actor, slug: str) -> Region:
    """Accept new clusters again if the region is open. Raises `Conflict` if it is not draining."""
    region = _lock_region(slug)
    if region.draining_since is None:
        raise Conflict("This region is not draining.")
    Region.objects.filter(pk=slug).update(draining_since=None)
    audit.record(actor, action="operator.region.draining_ended", target=region)
    return _lock_region(slug)


def record_reachable(region: Region) -> None:
    """Record that a region responded. Normally one statement, which writes only if the stored time is old.

    If the region was unreachable, extend rollout deadlines by the lost time and resume waiting changes.
    """
    if region.unreachable_since is not None and _clear_unreachable(region.pk):
        _retry_waiting_clusters(region)
    is_outdated = Q(answered_at=None) | Q(answered_at__lt=Now() - RESPONSE_WRITE_INTERVAL)
    Region.objects.filter(is_outdated, pk=region.pk).update(answered_at=Now())


@transaction.atomic
def _clear_unreachable(slug: str) -> bool:
    """Mark a region as reachable. If several clock processes call this at once, only one gets True.

    Resume waiting clusters only after this transaction, to avoid a deadlock: a reconciliation that finishes a deletion
    holds the cluster's lock and needs the region's.
    """
    region = _lock_region(slug)
    if region.unreachable_since is None:
        return False
    _extend_rollout_deadlines(region, region.unreachable_since, until=region.maintenance_since)
    Region.objects.filter(pk=slug).update(answered_at=Now(), unreachable_since=None, unreachable_reason="")
    return True


def _extend_rollout_deadlines(region: Region, since: datetime, *, until: datetime | None) -> None:
    """Extend rollout deadlines by the time from `since` to `until`, or to now.

    `until` is the start of an overlapping interruption, which adds its own time when it ends. A rollout that started
    after `since` only gains the time since its start.
    """
    started = Greatest(Value(since), F("rollout_deadline") - Value(ROLLOUT_TIMEOUT))
    zero = Value(timedelta(0))
    lost = Greatest(ExpressionWrapper((Now() if until is None else Value(until)) - started, DurationField()), zero)
    if until is None or until > since:
        rolling_out = Cluster.objects.managed().filter(region=region, rollout_deadline__gt=since)
        rolling_out.update(rollout_deadline=F("rollout_deadline") + lost)


def record_releases(region: Region, installed: Sequence[str] | None) -> None:
    """Record which releases a region has, because the web process cannot see that. It writes only a change."""
    if installed != region.installed_releases:
        Region.objects.filter(pk=region.pk).update(installed_releases=installed)


def record_unreachable(slug: str, reason: str) -> None:
    """Record that a region did not respond, and why. One or two statements."""
    rows, reason = Region.objects.filter(pk=slug), reason[:300]
    if not rows.filter(unreachable_since=None).update(unreachable_since=Now(), unreachable_reason=reason):
        rows.exclude(unreachable_reason=reason).update(unreachable_reason=reason)


def poll_sooner(slug: str) -> None:
    """Move idle clusters to the shorter polling interval after a region's watch has stopped."""
    delay = ExpressionWrapper((F("due_at") - Now()) / Value(UNWATCHED_POLL_FACTOR), DurationField())
    Cluster.objects.managed().filter(region=slug, failures=0, due_at__gt=Now()).update(due_at=Now() + delay)


def _retry_waiting_clusters(region: Region) -> None:
    """Retry a region's failing clusters soon, with jitter so that the region is not overloaded."""
    waiting = Cluster.objects.live().filter(region=region, failures__gt=0, pause_reason="", due_at__gt=Now())
    spread = min(MAX_SPREAD_SECONDS, SPREAD_SECONDS * waiting.count())
    jitter = ExpressionWrapper(Value(timedelta(seconds=spread)) * Random(), DurationField())
    waiting.update(due_at=Now() + jitter, failures=0)


def _lock_region(slug: str) -> Region:
    return Region.objects.select_for_update(no_key=True).get(pk=slug)


def list_relocations(region: Region, limit: int) -> list[Relocation]:
    """Return a region's clusters, oldest first, each with instructions for moving it. Two queries. For operators."""
    completed = Backup.objects.taken().filter(IS_MANAGED, cluster=OuterRef("pk"), state=BackupState.COMPLETED)
    newest = completed.order_by("-number")
    rows = read.with_operation(Cluster.objects.live().filter(region=region)).select_related("organization", "size")
    rows = rows.annotate(backed_up_at=Subquery(newest.values("created_at")[:1])).order_by("created_at")
    others = [other.capacity for other in read.regions() if other.pk != region.pk]
    return [_build_relocation(row, others) for row in rows[:limit]]


def _build_relocation(row: Cluster, others: Sequence[placement.RegionCapacity]) -> Relocation:
    usable = (other for other in others if other.has_release(row.release_id))
    targets = ", ".join(other.slug for other in usable if not placement.exclusion_reason(other, row.required_labels))
    backed_up_at: datetime | None = row.backed_up_at  # type: ignore[attr-defined]
    return Relocation(row, read.phase_of(row), backed_up_at, _relocation_instructions(row, backed_up_at, targets))


def _relocation_instructions(row: Cluster, backed_up_at: datetime | None, targets: str) -> str:
    if not is_managed(row.release_id):
        return f"The owner must delete it. It cannot be moved: Flowplane does not run engine release {row.release_id}."
    if row.drill_of_id is not None:
        return "No action needed: it is a temporary copy for a restore test."
    if row.lifecycle == Lifecycle.DELETED:
        window = f" after {placement.format_minute(row.delete_after)}" if row.delete_after else ""
        return f"No action needed: it will be deleted{window}."
    if not settings.BACKUP_STORE:
        return "The owner must delete it. It cannot be moved: this installation has no backup store."
    if not targets:
        needs = ", ".join([*row.required_labels, f"release {row.release_id}"])
        return f"It cannot be moved until another region accepts new clusters. That region must have {needs}."
    if backed_up_at is None:
        resume = "resume it, " if row.lifecycle == Lifecycle.SUSPENDED else ""
        return (
            f"The owner must {resume}back it up, create a cluster from the backup in {targets}, and delete this one. "
            f"{NOT_COPIED}"
        )
    return (
        f"The owner must stop its job workers, take a new backup, create a cluster from it in {targets}, and delete "
        f"this one. The latest backup lacks everything after {placement.format_minute(backed_up_at)}. {NOT_COPIED}"
    )
