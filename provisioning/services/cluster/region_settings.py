"""Notes when a region's settings for its nodes have changed, so that they are rolled out with care and to all."""

from __future__ import annotations

from datetime import datetime, timedelta
from enum import StrEnum

from django.db import transaction
from django.db.models import DurationField, ExpressionWrapper, Q, QuerySet, Value
from django.db.models.functions import Least, Now, Random

from provisioning import executor
from provisioning.backends.base import HasStartSettings
from provisioning.conditions import SETTINGS_CHANGED
from provisioning.domain.enums import ConditionType
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, KeptFigures, Region
from provisioning.services.cluster import restart_trial
from provisioning.sql import MAX_WORKER_CRASHES
from tenants.db_time import database_now
from tenants.periodic import isolating, skip_locked

# Until then, a worker may still have the earlier settings, and the first cluster's restart may not have begun.
RESTART_TIME = timedelta(minutes=2)
# The clusters become due at this pace, so that teams' requests do not wait behind them.
PAUSE_PER_CLUSTER = timedelta(seconds=0.2)
HAS_OLD_SETTINGS = Q(conditions__contains=[{"type": ConditionType.APPLIED, "reason": SETTINGS_CHANGED}])
_KEPT_NAME = "region settings"


class _Stage(StrEnum):
    """How far a change of the settings has come."""

    # Flowplane's own processes.
    RESTARTING = "restarting"
    ON_TRIAL = "on_trial"
    DONE = "done"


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
    return {slug: datetime.fromisoformat(it["changed_at"]) for slug, it in _load().items() if "changed_at" in it}


def are_on_trial(region_id: str, start_digest: str) -> bool:
    """Return whether these settings are too new for the sleepers, who would all fail to wake with a wrong one."""
    known = _load().get(region_id, {})
    if not known:
        return False
    return start_digest != known["digest"] or known.get("stage", _Stage.DONE) != _Stage.DONE


def select_outdated(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Select the clusters that have earlier settings, or were not observed since the change."""
    may_be_outdated = HAS_OLD_SETTINGS
    for slug, changed_at in load_change_times().items():
        may_be_outdated |= Q(region=slug, observed_at__lt=changed_at)
    return rows.filter(may_be_outdated, lifecycle=Lifecycle.RUNNING)


def _load() -> dict[str, dict[str, str]]:
    return KeptFigures.objects.filter(name=_KEPT_NAME).values_list("figures", flat=True).first() or {}


def _follow(region: Region, known: dict[str, str], now: datetime) -> dict[str, str]:
    backend = executor.backend_of(region.slug, region.backend)
    if not isinstance(backend, HasStartSettings):
        return {}
    digest = backend.read_start_digest()
    if not known:
        return {"digest": digest}
    if digest != known["digest"]:
        return {"digest": digest, "changed_at": now.isoformat(), "stage": _Stage.RESTARTING}
    stage = known.get("stage", _Stage.DONE)
    if stage == _Stage.DONE:
        return known
    changed_at = datetime.fromisoformat(known["changed_at"])
    if stage == _Stage.RESTARTING and now >= changed_at + RESTART_TIME:
        _make_due(region, Q(is_asleep=False))
        stage = _Stage.ON_TRIAL
    if stage == _Stage.ON_TRIAL and _has_trial_ended(region, changed_at):
        _make_due(region, Q(is_asleep=True) | HAS_OLD_SETTINGS)
        stage = _Stage.DONE
    return known | {"stage": stage}


def _has_trial_ended(region: Region, changed_at: datetime) -> bool:
    """A region without a replicated cluster that can restart has no trial."""
    if restart_trial.has_succeeded(region.pk, changed_at):
        return True
    return not restart_trial.query_unfinished(region.pk, changed_at).exists()


def _make_due(region: Region, which: Q) -> None:
    """A locked cluster is being changed, and so is compared anyway. A quarantined one waits for an operator."""
    running = Cluster.objects.managed().filter(
        which, region=region, lifecycle=Lifecycle.RUNNING, worker_crashes__lt=MAX_WORKER_CRASHES
    )
    delay = ExpressionWrapper(Value(PAUSE_PER_CLUSTER * region.cluster_count) * Random(), DurationField())
    Cluster.objects.filter(pk__in=skip_locked(running).values("pk")).update(due_at=Least("due_at", Now() + delay))
