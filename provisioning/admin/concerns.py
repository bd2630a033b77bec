"""Select the clusters and operations that need attention, for the overview page and the list filters."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now
from django.utils.timesince import timesince

from provisioning.admin import status
from provisioning.domain.enums import (
    OPEN_STATES,
    ConditionStatus,
    ConditionType,
    FormerState,
    OperationKind,
    OperationState,
    StepKind,
    StepState,
    label_of,
)
from provisioning.domain.releases import version_order
from provisioning.domain.spec import Lifecycle
from provisioning.models import IS_MANAGED, Channel, Cluster, ClusterQuerySet, Operation, OperationStep, Release


@dataclass(frozen=True, slots=True)
class Concern:
    """A reason to look at a cluster. `explain` takes a row that `select` returned."""

    title: str
    select: Callable[[ClusterQuerySet], ClusterQuerySet]
    explain: Callable[[Any], str]


_AVAILABLE = [{"type": ConditionType.AVAILABLE, "status": ConditionStatus.TRUE}]
_AWAITS_NODE = Q(conditions__contains=[{"type": ConditionType.UP_TO_DATE, "reason": "AwaitHealthy"}]) | Q(
    conditions__contains=[{"type": ConditionType.UP_TO_DATE, "reason": "StartEngine"}]
)


def _expected_to_serve(rows: ClusterQuerySet) -> ClusterQuerySet:
    """Select running clusters that have been healthy. Those with an open operation are reported through it."""
    changing = Operation.objects.filter(cluster=OuterRef("pk"), state__in=OPEN_STATES)
    return rows.managed().filter(~Exists(changing), lifecycle=Lifecycle.RUNNING, was_healthy=True)


def _unhealthy(rows: ClusterQuerySet) -> ClusterQuerySet:
    return _expected_to_serve(rows).exclude(conditions__contains=_AVAILABLE)


def _degraded(rows: ClusterQuerySet) -> ClusterQuerySet:
    """Select clusters that serve without one of their nodes. The next failure may stop them."""
    return _expected_to_serve(rows).filter(_AWAITS_NODE, conditions__contains=_AVAILABLE)


def _behind_channel(rows: ClusterQuerySet) -> ClusterQuerySet:
    versions = list(Release.objects.values_list("pk", flat=True))
    is_behind = Q(pk__in=())
    for channel, default in Channel.objects.values_list("pk", "default_release"):
        earlier = [version for version in versions if version_order(version) < version_order(default)]
        is_behind |= Q(channel=channel, release__in=earlier)
    return rows.counted().filter(is_behind)


CONCERNS = {
    "unhealthy": Concern("Unhealthy", _unhealthy, status.problem_of),
    "degraded": Concern("Serving with an unhealthy node", _degraded, status.pending_action_of),
    "held": Concern(
        "Paused",
        lambda rows: rows.managed().exclude(pause_reason=""),
        lambda row: f"{label_of(row.pause_reason)}. Workers change nothing until an operator unpauses the cluster.",
    ),
    "backup": Concern(
        "Backup overdue",
        ClusterQuerySet.backup_overdue,
        lambda row: (
            f"It has had no backup for {timesince(row.newest_at)}. One is due every {row.backup_every_hours} h."
        ),
    ),
    "behind": Concern(
        "Behind their channel",
        _behind_channel,
        lambda row: f"It runs {row.release_id}. The channel “{row.channel}” is at {row.channel.default_release_id}.",
    ),
    "former": Concern(
        "On a former engine",
        lambda rows: rows.live().exclude(IS_MANAGED),
        lambda row: f"It is on {row.release_id}. Only its owner can move it to the new engine.",
    ),
}


def unfinished(rows: QuerySet[Operation]) -> QuerySet[Operation]:
    """Return open operations and failed ones that were not superseded, except deletions in their undo window."""
    later = Operation.objects.filter(cluster=OuterRef("cluster"), created_at__gt=OuterRef("created_at"))
    later = later.exclude(kind=OperationKind.UPDATE)  # a new name or schedule does not fix a failure
    has_failed = Q(~Exists(later), state=OperationState.FAILED, spec_generation=F("cluster__spec_generation"))
    window = OperationStep.objects.filter(operation=OuterRef("pk"), kind=StepKind.UNDO_WINDOW, state=StepState.RUNNING)
    in_undo_window = Q(Exists(window), error_code="", cluster__delete_after__gt=Now())
    reconciled = Cluster.objects.live().filter(IS_MANAGED | ~Q(former_engine_state=FormerState.UNTOUCHED))
    return rows.filter(Q(state__in=OPEN_STATES) | has_failed, cluster__in=reconciled).exclude(in_undo_window)
