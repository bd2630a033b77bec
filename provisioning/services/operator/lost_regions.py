"""Declare a region lost, and recover its clusters. Only a person declares: silence says nothing about the engines."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress

from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from common.errors import Conflict
from provisioning import policy
from provisioning.domain.enums import OperationKind, OperationState, Stage
from provisioning.domain.notices import NoticeKind
from provisioning.domain.spec import Lifecycle
from provisioning.errors import NoRegionAvailable
from provisioning.models import Cluster, Operation, Region
from provisioning.selectors.moves import choose_target, list_targets
from provisioning.selectors.situations import situation_of
from provisioning.services.moves import warnings
from provisioning.services.moves.requests import recover_cluster
from provisioning.services.operator import notices
from provisioning.services.operator.run import ActionRun, within
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tenants.periodic import isolating

# A preview reads no further archives after this long.
READ_SECONDS = 5.0
NOTICE = (
    "This region is lost. Clusters with point-in-time recovery are being recovered in other regions, without what they "
    "had not archived, so some jobs may repeat. Check each cluster’s page: it may wait for your decision."
)


def declare_lost(run: ActionRun, region: Region) -> None:
    """Mark a locked region and its clusters as lost. The clock process then requests the recoveries."""
    if region.unreachable_since is None:
        raise Conflict("This region responds. Drain it instead, which loses nothing.")
    if region.lost_since is not None and region.lost_since >= region.unreachable_since:
        raise Conflict("This region has already been declared lost.")
    Region.objects.filter(pk=region.pk).update(lost_since=Now())
    run.notes += _describe(region, reads_archives=run.is_dry_run)
    if not run.is_dry_run:
        Cluster.objects.live().filter(region=region).update(is_lost=True)
        with suppress(Conflict):  # too many notices must not hold up a recovery
            draft = notices.draft_notice(actor=run.actor, kind=NoticeKind.OUTAGE, regions=[region.pk], text=NOTICE)
            notices.publish_notice(actor=run.actor, notice_id=draft.pk)


def declare_back(run: ActionRun, region: Region) -> None:
    """Put a locked region back into service."""
    if region.lost_since is None:
        raise Conflict("This region is not lost.")
    if region.unreachable_since is not None:
        raise Conflict("This region still does not respond.")
    Region.objects.filter(pk=region.pk).update(lost_since=None)
    Cluster.objects.filter(region=region, is_lost=True).update(is_lost=False)
    run.notes.append("Recovered clusters stay where they are now. End the region’s service notice with an update.")


def _plan(rows: QuerySet[Cluster]) -> Iterator[tuple[Cluster, Region | str]]:
    """Yield each cluster with its target, or with why it is not recovered unasked. Running production comes first."""
    targets, now = list_targets(), database_now()
    ranked = rows.annotate(is_running=Q(lifecycle=Lifecycle.RUNNING), is_production=Q(stage=Stage.PROD))
    for row in ranked.select_related("region").order_by("-is_running", "-is_production", "created_at"):
        if refusal := policy.change_refusal(OperationKind.RECOVER, situation_of(row, now=now, operation_kind=None)):
            yield row, refusal.message
        elif not row.archive_days:
            yield row, "Without a log archive, the team decides whether its newest backup will do."
        elif not row.recovers_automatically:
            yield row, "The team has chosen to decide for itself."
        else:
            try:
                target = choose_target(row, targets)
            except NoRegionAvailable as error:
                yield row, error.message
            else:
                target.cluster_count += 1
                yield row, target


def _describe(region: Region, *, reads_archives: bool) -> Iterator[str]:
    plan = list(_plan(Cluster.objects.named().filter(region=region)))
    for outcome, count in Counter(outcome for _, outcome in plan).items():
        if isinstance(outcome, str):
            names = [f"“{row.name}”" for row, own in plan if own == outcome][: warnings.MAX_NAMED]
            yield f"Not recovered ({count:,}): {', '.join(names)}. {outcome}"
        else:
            yield f"Recovered in “{outcome.pk}”: {count:,}. {warnings.describe_lost_labels(region, outcome)}".strip()
    if reads_archives:
        yield from (warnings.REPEATS, warnings.CUT_OFF)
        deadline = time.monotonic() + READ_SECONDS
        for row, target in [(row, it) for row, it in plan if isinstance(it, Region)][: warnings.MAX_NAMED]:
            if time.monotonic() < deadline:
                yield f"“{row.name}” goes to “{target.pk}”. {warnings.describe_recovered_time(row, target.pk)}"


def query_due() -> QuerySet[Cluster]:
    """Return the clusters that wait for their recovery to be requested. One cheap query while no region is lost.

    A recovery that has failed waits for a person. A region that has answered since needs another declaration.
    """
    if not Region.objects.exclude(lost_since=None).exists():
        return Cluster.objects.none()
    recoveries = Operation.objects.filter(
        cluster=OuterRef("pk"), kind=OperationKind.RECOVER, created_at__gte=OuterRef("region__lost_since")
    )
    return Cluster.objects.counted().filter(
        ~Exists(recoveries.exclude(state=OperationState.CANCELLED)),
        region__in=Region.objects.filter(lost_since__gte=F("unreachable_since")),
        is_lost=True,
        recovers_automatically=True,
        archive_days__gt=0,
    )


def recover_due() -> None:
    """Request those recoveries. The expected generation keeps two clock processes from requesting one twice."""
    for row, target in _plan(query_due()):
        if isinstance(target, Region):
            actor = within(SYSTEM, row.organization_id)
            with isolating(row):
                recover_cluster(
                    actor=actor, cluster_id=row.pk, region=target.pk, expected_generation=row.spec_generation
                )
