"""Finds the free clusters that nobody uses. A cluster counts as used whenever that is unknown."""

from __future__ import annotations

import logging
from dataclasses import replace
from datetime import datetime, timedelta

from django.db.models import F, Q, QuerySet, Value
from django.db.models.functions import Greatest, Now

from billing.entitlements import plan_of
from billing.models import ServiceRules
from billing.plans import FREE
from billing.providers import is_worth_collecting
from billing.selectors.price_changes import query_organizations_on
from billing.selectors.prices import load_current_prices
from billing.selectors.service import is_approved
from common.errors import Permanent, Temporary
from provisioning import executor
from provisioning.domain.cells import cell_of
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import Lifecycle, ObservedActivity
from provisioning.models import Cluster, ClusterUse
from provisioning.selectors.costs import load_standing_footprints
from provisioning.selectors.suspensions import TEMPORARY_REASONS, find_suspension, runs_for_last_backup
from provisioning.services.operator.sanctions.last_backups import has_former_data
from provisioning.services.validating.spending import CUSTOMERS

logger = logging.getLogger(__name__)

# No whole day, so that the checks reach every hour of a suspension schedule.
INTERVAL = timedelta(hours=17)


def query_unchecked() -> QuerySet[Cluster]:
    """Select the clusters on the free plan that are due for a look, those that have waited longest first."""
    rows = Cluster.objects.counted().filter(organization__in=query_organizations_on(FREE.slug))
    rows = rows.filter(Q(use=None) | Q(use__checked_at__lte=Now() - INTERVAL))
    return rows.select_related("region", "size").order_by(F("use__checked_at").asc(nulls_first=True))


def observe(row: Cluster, now: datetime) -> bool:
    """Record any use since the last look. Return False if there may have been more."""
    should_answer = row.lifecycle == Lifecycle.RUNNING and row.was_healthy
    activity = _read_activity(row) if should_answer else None
    _record(row, activity, now)
    ClusterUse.objects.filter(cluster=row).update(checked_at=now)
    # A cluster that sleeps because it is unused was read just before, and any use would have woken it.
    is_unchanged = row.is_asleep and row.health.serves and not row.region.unreachable_since
    return activity is not None or is_unchanged or not (should_answer or is_suspended_temporarily(row))


def observe_before_sleep(row: Cluster, now: datetime) -> None:
    """Record what a cluster cannot say while it sleeps. Without an answer, it counts as having work."""
    _record(row, _read_activity(row) or ObservedActivity(has_work=True, issued_keys=0), now)


def _record(row: Cluster, activity: ObservedActivity | None, now: datetime) -> None:
    use, _ = ClusterUse.objects.get_or_create(cluster=row)
    if use.has_work:
        use.used_at = now
    if activity:
        # A cluster that was stopped before its first reading has not been used since.
        is_new = activity.issued_keys != use.issued_keys
        if activity.has_work or (is_new and not (use.issued_keys is None and runs_for_last_backup(row))):
            use.used_at = now
        use.has_work, use.issued_keys = activity.has_work, activity.issued_keys
    ClusterUse.objects.filter(pk=use.pk).update(
        used_at=Greatest("used_at", Value(use.used_at)),
        has_work=use.has_work,
        issued_keys=use.issued_keys,
    )


def is_suspended_temporarily(row: Cluster) -> bool:
    """Return whether it runs at other hours. Only then can it say what it was used for."""
    state = find_suspension(row)
    return state is not None and state.reason in TEMPORARY_REASONS


def is_unused(row: Cluster, rules: ServiceRules, now: datetime) -> bool:
    """Return whether the rules apply to a cluster, by its last observation and its team's last request."""
    if not rules.unused_days or not supports(row.release_id, Feature.ACTIVITY):
        return False
    if row.is_suspended_by_operator or has_former_data(row):
        return False
    since = now - timedelta(days=rules.unused_days)
    if not ClusterUse.objects.filter(cluster=row, used_at__lte=since).exists():
        return False
    return not row.operations.filter(actor_kind__in=CUSTOMERS, created_at__gt=since).exists() and _is_free(row)


def _is_free(row: Cluster) -> bool:
    key = row.organization_id
    if plan_of(key).slug != FREE.slug or is_approved(key):
        return False
    prices = load_current_prices(key)
    if prices is None:
        return True
    # A paying customer's parked cluster costs next to nothing, and is still not a free one.
    running = [replace(footprint, is_running=True) for footprint in load_standing_footprints(key).values()]
    monthly = sum(charge.amount for charge in prices.list_charges(running))
    return not is_worth_collecting(max(monthly, prices.prices.commitment), prices.currency)


def _read_activity(row: Cluster) -> ObservedActivity | None:
    if row.region.unreachable_since:
        return None
    by_cell: dict[int, ObservedActivity] = {}
    try:
        backend = executor.backend_of(row.region_id, row.region.backend)
        for node_id in range(row.size.nodes):
            cell = cell_of(row.size, node_id)
            if cell not in by_cell and (usage := backend.read_usage(row.pk, node_id, cell)) and usage.activity:
                by_cell[cell] = usage.activity
    except (Temporary, Permanent) as error:
        logger.warning("reading the activity failed: %s", error.message, extra={"cluster_id": row.pk})
    if len(by_cell) < row.size.cells:
        return None
    cells = by_cell.values()
    return ObservedActivity(any(it.has_work for it in cells), sum(it.issued_keys for it in cells))
