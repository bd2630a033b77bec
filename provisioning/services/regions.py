"""Manage a region's state: maintenance and reachability."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import DurationField, ExpressionWrapper, F, Q, Value
from django.db.models.functions import Greatest, Now, Random

from common.errors import Conflict
from provisioning.domain.enums import OPEN_STATES
from provisioning.models import Cluster, Operation, Region
from provisioning.policy.kinds import ROLLOUT_TIMEOUT
from provisioning.services import drills
from tenants import audit
from tenants.actor import Actor
from tenants.periodic import skip_locked

# When a region becomes usable again, retries are spread over this many seconds per waiting cluster.
SPREAD_SECONDS = 0.1
MAX_SPREAD_SECONDS = 300.0

# Idle clusters are polled this many times more often in a region that is not being watched; see `reconciler`.
UNWATCHED_POLL_FACTOR = 10

# While a region is reachable, its last response time is written at most this often.
RESPONSE_WRITE_INTERVAL = timedelta(seconds=30)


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
    # The time of each current step starts again. A worker may hold an operation's lock and wait for the region's.
    waiting = Operation.objects.filter(cluster__region=region, state__in=OPEN_STATES, deadline_at__gt=since)
    unlocked = skip_locked(waiting)
    Operation.objects.filter(pk__in=unlocked.values("pk")).update(deadline_at=None)


def record_releases(region: Region, installed: Sequence[str] | None) -> None:
    """Record which releases a region has, because the web process cannot see that. It writes only a change."""
    if installed != region.installed_releases:
        Region.objects.filter(pk=region.pk).update(installed_releases=installed)


def record_waker(region: Region, *, is_lacking: bool) -> None:
    """Record whether a region's clusters only doze, because the web process cannot see that either."""
    if is_lacking != region.lacks_waker:
        Region.objects.filter(pk=region.pk).update(lacks_waker=is_lacking)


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
