"""Read what users should be told about what has happened in their organization."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from django.db.models import Case, F, OuterRef, Q, QuerySet, Subquery, When
from django.db.models.functions import Now

from provisioning.domain.enums import OPEN_STATES, BackupState, OperationState
from provisioning.domain.sizing import GROWTH_ACTOR
from provisioning.domain.spec import Lifecycle
from provisioning.models import Backup, Cluster, Operation
from provisioning.policy.kinds import list_kinds
from provisioning.selectors.backups import annotated_backups
from provisioning.selectors.operations import OperationDetail, operations_matching
from tenants.actor import Actor, PrincipalKind
from tenants.roles import Permission

# The most of each kind.
LIMIT = 10
_BY_GROWTH = {"actor_kind": PrincipalKind.SYSTEM, "actor_label": GROWTH_ACTOR}


def clusters_with_alerts(actor: Actor) -> list[Cluster]:
    """Return the running clusters whose view had an open alert when they were last observed. One query."""
    actor.require(Permission.WORKFLOWS_READ)
    rows = Cluster.objects.for_actor(actor).named()
    return list(rows.filter(lifecycle=Lifecycle.RUNNING, attention__gt=0).order_by("name")[:LIMIT])


def query_blocked_growth(actor: Actor) -> QuerySet[Cluster]:
    """Select the running clusters that need more disk or memory, and do not get it."""
    actor.require(Permission.CLUSTERS_READ)
    rows = Cluster.objects.for_actor(actor).named().filter(lifecycle=Lifecycle.RUNNING)
    return rows.exclude(growth_obstacles={}).order_by("name")[:LIMIT]


def is_growth(operation: OperationDetail) -> bool:
    """Return whether an automatic growth has requested the operation."""
    return all(getattr(operation, name) == value for name, value in _BY_GROWTH.items())


def notable_operations(actor: Actor, span: timedelta) -> list[OperationDetail]:
    """Return the open operations whose last attempt ended in an error, recent failures, and the actor's successes.

    An automatic growth counts as everybody's success.
    It leaves out the failures that `failed_backups` has, and successful updates, which complete at once.
    """
    is_recent, is_own = Q(finished_at__gt=Now() - span), Q(actor_kind=actor.kind, actor_label=actor.label)
    backups = list_kinds(lambda declared: declared.only_backs_up)
    instant = list_kinds(lambda declared: declared.completes_at_once)
    kinds = (
        Q(state__in=OPEN_STATES) & ~Q(error_code=""),
        Q(is_recent, state=OperationState.FAILED, cluster__drill_of=None) & ~Q(kind__in=backups),
        Q(is_recent, is_own | Q(**_BY_GROWTH), state=OperationState.SUCCEEDED) & ~Q(kind__in=instant),
    )
    rows = Operation.objects.for_actor(actor).order_by("-created_at").values("pk")
    first, *others = (rows.filter(kind)[:LIMIT] for kind in kinds)
    return operations_matching(actor, Q(pk__in=first.union(*others)), limit=len(kinds) * LIMIT)


def failed_backups(actor: Actor, span: timedelta) -> list[tuple[Backup, datetime]]:
    """Return the backups that have failed recently, or whose restore test has, each with that time. One query."""
    actor.require(Permission.CLUSTERS_READ)
    # A restore test ends with the deletion of its temporary copy.
    deletions = list_kinds(lambda declared: declared.deletes_cluster)
    endings = Operation.objects.filter(
        organization=actor.organization, cluster__drill_of=OuterRef("pk"), kind__in=deletions
    )
    failed_at = Case(
        When(state=BackupState.FAILED, then=F("finished_at")),
        When(state=BackupState.COMPLETED, then=Subquery(endings.order_by("-created_at").values("created_at")[:1])),
    )
    rows: Any = annotated_backups(actor).exclude(error_message="")  # annotations are invisible to the type checker
    recent = rows.annotate(failed_at=failed_at).filter(is_cancelled=False, failed_at__gt=Now() - span)
    return [(row, row.failed_at) for row in recent.order_by("-failed_at")[:LIMIT]]
