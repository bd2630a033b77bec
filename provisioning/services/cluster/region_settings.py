"""Notes when a region's settings for its nodes have changed, so that they are rolled out with care and to all."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import DurationField, ExpressionWrapper, Q, QuerySet, Value
from django.db.models.functions import Least, Now, Random

from provisioning import executor
from provisioning.backends.base import HasStartSettings
from provisioning.conditions import SETTINGS_CHANGED
from provisioning.domain.enums import ConditionType
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, KeptFigures, Region
from provisioning.sql import MAX_WORKER_CRASHES
from tenants.db_time import database_now
from tenants.periodic import isolating, skip_locked

# Until then, a worker that has not been restarted yet may compare a cluster with the earlier settings.
RESTART_TIME = timedelta(minutes=2)
# The clusters become due at this pace, so that teams' requests do not wait behind them.
PAUSE_PER_CLUSTER = timedelta(seconds=0.2)
HAS_OLD_SETTINGS = Q(conditions__contains=[{"type": ConditionType.APPLIED, "reason": SETTINGS_CHANGED}])
_KEPT_NAME = "region settings"


@transaction.atomic
def follow_changes() -> None:
    """Record each region's present settings, and have its clusters compared with new ones. Calls no region."""
    defaults = {"computed_at": Now(), "figures": {}}
    row, _ = KeptFigures.objects.select_for_update().get_or_create(name=_KEPT_NAME, defaults=defaults)
    now = database_now()
    figures = {}
    for region in Region.objects.all():
        figures[region.pk] = row.figures.get(region.pk, {})
        with isolating(region):
            figures[region.pk] = _follow(region, figures[region.pk], now)
    if figures != row.figures:
        KeptFigures.objects.filter(pk=row.pk).update(figures=figures, computed_at=now)


def load_change_times() -> dict[str, datetime]:
    """Return when the settings last changed, for each region in which they have. One statement."""
    figures = KeptFigures.objects.filter(name=_KEPT_NAME).values_list("figures", flat=True).first() or {}
    return {slug: datetime.fromisoformat(it["changed_at"]) for slug, it in figures.items() if it.get("changed_at")}


def select_outdated(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Select the clusters that have earlier settings, or were not observed since the change."""
    may_be_outdated = HAS_OLD_SETTINGS
    for slug, changed_at in load_change_times().items():
        may_be_outdated |= Q(region=slug, observed_at__lt=changed_at)
    return rows.filter(may_be_outdated, lifecycle=Lifecycle.RUNNING)


def _follow(region: Region, known: dict[str, str], now: datetime) -> dict[str, str]:
    backend = executor.backend_of(region.slug, region.backend)
    if not isinstance(backend, HasStartSettings):
        return {}
    digest = backend.read_start_digest()
    if not known:
        return {"digest": digest}
    if digest != known["digest"]:
        return {"digest": digest, "changed_at": now.isoformat(), "compare_at": (now + RESTART_TIME).isoformat()}
    if "compare_at" in known and datetime.fromisoformat(known["compare_at"]) <= now:
        _make_due(region)
        return {"digest": digest, "changed_at": known["changed_at"]}
    return known


def _make_due(region: Region) -> None:
    """A locked cluster is being changed, and so is compared anyway. A quarantined one waits for an operator."""
    running = Cluster.objects.managed().filter(
        region=region, lifecycle=Lifecycle.RUNNING, worker_crashes__lt=MAX_WORKER_CRASHES
    )
    delay = ExpressionWrapper(Value(PAUSE_PER_CLUSTER * region.cluster_count) * Random(), DurationField())
    Cluster.objects.filter(pk__in=skip_locked(running).values("pk")).update(due_at=Least("due_at", Now() + delay))
