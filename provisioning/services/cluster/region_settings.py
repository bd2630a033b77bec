"""Notes when a region's settings for its nodes have changed, so that they are rolled out with care and to all."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import timedelta
from enum import IntEnum
from uuid import UUID

from django.db import transaction
from django.db.models import DurationField, ExpressionWrapper, F, Q, QuerySet, Value
from django.db.models.functions import Least, Now, Random

from common.errors import Conflict, Temporary
from provisioning import executor
from provisioning.backends.base import HasZones, KeepsEarlierSettings
from provisioning.conditions import SETTINGS_CHANGED, from_json
from provisioning.domain.enums import ConditionType
from provisioning.domain.self_tests import Outcome
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Region
from provisioning.models.condition_filters import has_condition
from provisioning.services import settings_trial
from provisioning.services.cluster import stalled_clusters
from provisioning.services.cluster.stalled_clusters import RESTART_TIME
from provisioning.services.self_tests import runs as self_tests
from provisioning.sql import MAX_WORKER_CRASHES
from tenants.db_time import database_now
from tenants.periodic import isolating, skip_locked

# A trial takes less, even if a cloud has to add a machine for it.
TRIAL_TIME = timedelta(minutes=15)
# A self-test may fail for a passing reason, such as a full region.
SELF_TEST_INTERVAL = timedelta(minutes=15)
# The clusters become due at this pace, so that teams' requests do not wait behind them.
PAUSE_PER_CLUSTER = timedelta(seconds=0.2)
HAS_OLD_SETTINGS = has_condition(ConditionType.APPLIED, reason=SETTINGS_CHANGED)


class _Step(IntEnum):
    """The steps of a change of the settings. Each value says how many are left before that step."""

    # Those that are awake, so that a first restart can begin.
    COMPARE_CLUSTERS = 2
    # After the trial.
    UPDATE_CLUSTERS = 1


def follow_changes() -> None:
    """Record each region's present settings, and have new ones tried and rolled out."""
    for region in Region.objects.all():
        with isolating(region):
            _follow(region)


def select_outdated(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Select the clusters that have earlier settings, or were not observed since the change."""
    is_uncompared = Q(observed_at__lt=F("region__settings_changed_at"))
    return rows.filter(HAS_OLD_SETTINGS | is_uncompared, lifecycle=Lifecycle.RUNNING)


def select_held_back(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Select the clusters that new settings should have reached by now, and will not reach without an operator."""
    digest = F("region__settings_digest")
    # A cluster that is awake needs a restart anyway, which cannot help it before the check of its zones.
    awaits_trial = Q(is_asleep=True) & ~Q(region__tried_settings=digest)
    waiting = select_outdated(rows).filter(awaits_trial | ~Q(region__settings_checked_for_zones=digest))
    is_overdue = Q(region__settings_changed_at__lt=Now() - TRIAL_TIME)
    return rows.filter(is_overdue, Q(pk__in=waiting.values("pk")) | ~Q(lacking_zone=""))


def explain_outdated(row: Cluster) -> str:
    """Return what a cluster with earlier settings is waiting for."""
    region = row.region
    if row.lacking_zone:
        return (
            f"The region’s settings select no machine in {row.lacking_zone}, where a volume of this cluster is. "
            "Add a machine there, or correct the settings."
        )
    if region.tried_settings != region.settings_digest:
        return f"No cluster has served with the new settings yet. {_explain_self_test(region)}".rstrip()
    if region.settings_checked_for_zones != region.settings_digest:
        return "The new settings have not been checked in the zones of the region’s volumes yet."
    if all(condition.reason != SETTINGS_CHANGED for condition in from_json(row.conditions)):
        return "It has not been compared with the new settings yet."
    effect = "arrive without a wake" if row.is_asleep else "apply from its next restart"
    return f"The new settings have passed their trial, and {effect}."


def _explain_self_test(region: Region) -> str:
    if refusal := self_tests.explain_refusal(region):
        return refusal
    ended = region.self_tests.filter(checks_ended_at__gte=region.settings_changed_at or Now()).order_by("created_at")
    checks = test.checks if (test := ended.last()) else []
    failures = [check.message for check in checks if check.outcome == Outcome.FAILED]
    return f"Their self-test has failed: {failures[0]}" if failures else ""


def _follow(region: Region) -> None:
    stalled_clusters.retry_after_change(region)
    digest = settings_trial.read_present_digest(region)
    if digest != region.settings_digest:
        _record_change(region, digest)
    if region.settings_steps_left:
        _take_steps(region)
    if _needs_self_test(region):
        # A region that is in maintenance, or is being tested, gets its test later.
        with suppress(Conflict):
            self_tests.request(region)
    # This comes last, because only it calls the region.
    _check_zones(region)


def _record_change(region: Region, digest: str) -> None:
    region.settings_digest = digest
    region.settings_changed_at = database_now()
    region.settings_steps_left = _Step.COMPARE_CLUSTERS
    region.save(update_fields=["settings_digest", "settings_changed_at", "settings_steps_left"])


def _check_zones(region: Region) -> None:
    """Mark the clusters that the settings would leave without a machine, and go on checking until there is none."""
    clusters = Cluster.objects.filter(region=region)
    marked = dict(clusters.exclude(lacking_zone="").values_list("pk", "lacking_zone"))
    if region.settings_checked_for_zones == region.settings_digest and not (region.lacks_zones or marked):
        return
    backend = executor.backend_of(region.slug, region.backend)
    lacking: Mapping[UUID, str] = {}
    if isinstance(backend, HasZones | KeepsEarlierSettings) and (region.maintenance_since or region.unreachable_since):
        return
    try:
        # Settings count as tried only after this check, so the region has stored all that were tried.
        if isinstance(backend, KeepsEarlierSettings):
            backend.store_settings()
        if isinstance(backend, HasZones):
            lacking = backend.find_lacking_zones()
    except Temporary:
        return
    for cluster_id in marked.keys() | lacking.keys():
        zone = lacking.get(cluster_id, "")
        if zone != marked.get(cluster_id, ""):
            clusters.filter(pk=cluster_id).update(lacking_zone=zone)
    if marked.keys() - lacking.keys():
        region.settings_steps_left = max(region.settings_steps_left, _Step.UPDATE_CLUSTERS)
    region.settings_checked_for_zones = region.settings_digest
    # The region ends its check only in a call that finds nothing, also if the marked clusters have left by then.
    region.lacks_zones = bool(lacking)
    region.save(update_fields=["settings_checked_for_zones", "lacks_zones", "settings_steps_left"])


def _take_steps(region: Region) -> None:
    if region.settings_changed_at and database_now() < region.settings_changed_at + RESTART_TIME:
        return
    if region.settings_steps_left == _Step.COMPARE_CLUSTERS:
        _take_step(region, Q(is_asleep=False))
    if region.settings_steps_left == _Step.UPDATE_CLUSTERS and region.has_tried_settings:
        _take_step(region, HAS_OLD_SETTINGS | Q(is_asleep=True))


@transaction.atomic
def _take_step(region: Region, which: Q) -> None:
    """Make these clusters due.

    A locked cluster is being changed, and so is compared anyway. A quarantined one waits for an operator.
    """
    running = Cluster.objects.managed().filter(
        which, region=region, lifecycle=Lifecycle.RUNNING, worker_crashes__lt=MAX_WORKER_CRASHES
    )
    delay = ExpressionWrapper(Value(PAUSE_PER_CLUSTER * region.cluster_count) * Random(), DurationField())
    Cluster.objects.filter(pk__in=skip_locked(running).values("pk")).update(due_at=Least("due_at", Now() + delay))
    region.settings_steps_left -= 1
    region.save(update_fields=["settings_steps_left"])


def _needs_self_test(region: Region) -> bool:
    """Return whether clusters wait for a trial that none of them may ever pass. A self-test risks no team's cluster."""
    cannot_try = Q(is_asleep=True)
    if isinstance(executor.backend_of(region.slug, region.backend), KeepsEarlierSettings):
        # Flowplane restarts only replicated clusters, and a team's own restart keeps the earlier settings.
        cannot_try |= HAS_OLD_SETTINGS & Q(size__replication_factor=1)
    waiting = select_outdated(Cluster.objects.managed().filter(cannot_try, region=region))
    holds_back_clusters = region.tried_settings != region.settings_digest and (
        waiting.exists() or bool(region.retry_stalled_at and stalled_clusters.query_awaiting_trial(region).exists())
    )
    if not holds_back_clusters and not settings_trial.is_holding_back_restarts(region):
        return False
    recent = region.self_tests.filter(created_at__gt=Now() - SELF_TEST_INTERVAL)
    if region.settings_changed_at:
        recent = recent.filter(created_at__gte=region.settings_changed_at)
    return not recent.exists()
