"""Read clusters for display."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache, lru_cache
from itertools import islice
from typing import Any, cast
from uuid import UUID

from django.db.models import Q, QuerySet, prefetch_related_objects
from django.db.models.functions import Now

from common.errors import NotFound
from provisioning import conditions, sql
from provisioning.conditions import archive_warning
from provisioning.domain.availability import MAX_PLANNED_PAUSE
from provisioning.domain.enums import (
    Condition,
    ConditionType,
    Phase,
    is_true,
    summarize,
)
from provisioning.domain.former import FormerHook
from provisioning.domain.operator_notes import without_notes
from provisioning.domain.releases import is_managed, version_order
from provisioning.domain.situation import Situation
from provisioning.domain.spec import Lifecycle
from provisioning.errors import Unmanaged
from provisioning.models import Backup, Cluster, Region, Size
from provisioning.policy.kinds import declaration_of
from provisioning.selectors.desired_state import host_name_of
from provisioning.selectors.situations import open_operation_field, situation_of
from tenants.actor import Actor
from tenants.limits import Limits
from tenants.paging import MAX_LIMIT, Page, Slice, position_of, slice_of
from tenants.roles import Permission
from tenants.tags import (
    format_tags,
)

# The tables read for a cluster, in the order of the statement's columns.
_CLUSTER_TABLES = (("cluster", Cluster), ("region", Region), ("size", Size), ("data_source", Backup))


@dataclass(frozen=True, slots=True)
class DrillResult:
    """The result of the latest restore test of any of a cluster's backups."""

    backup_id: UUID
    verified_at: datetime
    recovery_seconds: float
    loss_seconds: float


@dataclass(frozen=True, slots=True)
class ClusterDetail:
    """A cluster's row, with the values that are derived on read.

    `upgrades` and `downgrades` are the releases in its channel that it can move to now. `backed_up_at` is when its
    newest completed backup started.
    """

    row: Cluster
    situation: Situation
    phase: Phase
    conditions: Sequence[Condition]
    current_operation_id: UUID | None
    upgrades: Sequence[str]
    downgrades: Sequence[str]
    backed_up_at: datetime | None
    last_drill: DrillResult | None
    former_engine: object | None  # a `FormerEngineDetail`, which only templates and schemas read

    @property
    def is_available(self) -> bool:
        """Whether the engine reported all its partitions healthy, and clients can connect and start work."""
        return is_true(self.conditions, ConditionType.AVAILABLE)

    @property
    def is_answering(self) -> bool:
        """Whether it is available, or only a shortage makes it reject new work."""
        return self.situation.health.answers_clients

    @property
    def is_managed(self) -> bool:
        """Whether it is on Flowplane's own engine; see `releases.is_managed`."""
        return is_managed(self.row.release_id)

    @property
    def history_warning(self) -> str:
        """What the history has lost early or why it is paused, or ""."""
        return conditions.message_of(self.conditions, ConditionType.HISTORY_KEPT)

    @property
    def nodes_warning(self) -> str:
        """Which node the cluster serves without, or ""."""
        return conditions.message_of(self.conditions, ConditionType.NODES_HEALTHY)

    @property
    def clients_warning(self) -> str:
        """At which limits the cluster refuses clients, or ""."""
        return conditions.message_of(self.conditions, ConditionType.CLIENTS_ADMITTED)

    @property
    def archive_warning(self) -> str:
        """Why the engine cannot archive its log; "" if it can, or does not try."""
        return archive_warning(self.conditions)

    @property
    def cells_warning(self) -> str:
        """Why only the first of several cells takes work, or ""."""
        return conditions.cells_warning(self.conditions)

    @property
    def notice(self) -> str:
        """Why the usual changes are refused; "" on Flowplane's own engine."""
        return "" if self.is_managed else Unmanaged.of(self.row.release_id).message

    @property
    def host_name(self) -> str:
        """The cluster's own name in its region's domain."""
        return host_name_of(self.row)


def clusters_of(actor: Actor, page: Page) -> Slice[ClusterDetail]:
    """Return the organization's clusters, newest first. One prepared statement, unless they are filtered by phase."""
    actor.require(Permission.CLUSTERS_READ)
    phase = page.filters.get("phase")
    # The phase is derived on read, so that filter scans in larger batches until the page is full.
    rows = _listed_clusters(actor, page, batch=(MAX_LIMIT if phase else page.limit) + 1)
    matching = (row for row in rows if not phase or phase_of(row) == phase)
    found = slice_of(list(islice(matching, page.limit + 1)), page)
    return Slice([_cluster_detail(row) for row in found.items], found.next_cursor)


def _listed_clusters(actor: Actor, page: Page, *, batch: int) -> Iterator[Cluster]:
    fields = Cluster._meta.concrete_fields
    columns = {str(field.column): page.filters[field.name] for field in fields if field.name in page.filters}
    if tag_keys := page.filters.get("tags__has_keys"):
        columns["tags"] = json.dumps(page.filters["tags__contains"])
    after = position_of(page)
    while True:
        statement = _list_statement(batch, tuple(columns), is_first=after is None, is_limited=bool(actor.limits))
        created_at, cluster_id = after or (None, None)
        parameters = {**columns, **sql.parameters_of(actor), "created_at": created_at, "id": cluster_id}
        parameters["tag_keys"] = tag_keys
        rows = [_build_cluster(values) for values in sql.fetch_all(statement, parameters)]
        yield from rows
        if len(rows) < batch:
            return
        after = rows[-1].created_at, rows[-1].pk


def cluster(actor: Actor, cluster_id: UUID, *, for_tasks: bool = False) -> ClusterDetail:
    """Return one cluster, even if it is being deleted. One prepared statement.

    `for_tasks` admits a task worker, whom the caller may show only its name.

    Raises:
        NotFound: no such cluster in the actor's organization, or it is gone.
    """
    actor.require(Permission.TASKS_WORK if for_tasks else Permission.CLUSTERS_READ)
    parameters = {**sql.parameters_of(actor), "cluster_id": cluster_id}
    values = sql.fetch(_detail_statement(is_limited=bool(actor.limits)), parameters)
    if values is None:
        raise NotFound("There is no such cluster in this organization.")
    return _cluster_detail(_build_cluster(values))


def cluster_names(actor: Actor) -> list[tuple[UUID, str]]:
    """Return the id and name of each of the organization's clusters, newest first. One query."""
    if Permission.TASKS_WORK not in actor.permissions:
        actor.require(Permission.CLUSTERS_READ)
    rows = Cluster.objects.for_actor(actor).filter(deleted_at=None)
    return list(rows.order_by("-created_at", "-pk").values_list("pk", "name"))


def cluster_search_texts(actor: Actor) -> list[tuple[UUID, str, str]]:
    """Return the id, name and tags of each of the organization's clusters, newest first. One query."""
    actor.require(Permission.CLUSTERS_READ)
    rows = Cluster.objects.for_actor(actor).filter(deleted_at=None).order_by("-created_at", "-pk")
    return [(pk, name, " ".join(format_tags(tags))) for pk, name, tags in rows.values_list("pk", "name", "tags")]


def clusters_with_ids(actor: Actor, cluster_ids: list[UUID]) -> list[ClusterDetail]:
    """Return those of the organization's clusters that have these ids, newest first. One prepared statement."""
    actor.require(Permission.CLUSTERS_READ)
    parameters = {**sql.parameters_of(actor), "cluster_ids": cluster_ids}
    rows = sql.fetch_all(
        sql.chosen_statement(sql.columns_of(_CLUSTER_TABLES), is_limited=bool(actor.limits)), parameters
    )
    return [_cluster_detail(_build_cluster(values)) for values in rows]


def is_within(limits: Limits | None, cluster_id: UUID | None) -> bool:
    """Return whether limits admit a cluster, for somebody other than the actor. One query if there are limits."""
    return limits is None or Cluster.objects.within(limits).filter(Q(pk=cluster_id)).exists()


def load_channels(details: Sequence[ClusterDetail]) -> None:
    """Read the channels of these clusters with one query, instead of one for each."""
    prefetch_related_objects([detail.row for detail in details], "channel")


def with_operation(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Annotate clusters with the time and the open operation, which `phase_of` needs."""
    return rows.annotate(
        now=Now(), open_operation_id=open_operation_field("pk"), open_operation_kind=open_operation_field("kind")
    )


def _is_down(row: Cluster, now: datetime) -> bool:
    if row.unavailable_since is None:
        return False
    return row.is_announced_unhealthy or now - row.unavailable_since >= MAX_PLANNED_PAUSE


def phase_of(row: Cluster) -> Phase:
    """Return the phase of a row that `with_operation` annotated. No query."""
    annotated: Any = row  # the annotations are invisible to the type checker
    if row.is_observe_only and row.deleted_at is None:
        # The desired state is not being applied, so only the observation counts.
        if row.is_deletion_paused:
            return Phase.DELETION_SCHEDULED
        if row.former_engine_runs is not None:
            stopped_phase = Phase.UNHEALTHY if row.lifecycle == Lifecycle.RUNNING else Phase.SUSPENDED
            return Phase.HEALTHY if row.former_engine_runs else stopped_phase
    return summarize(
        conditions.from_json(row.conditions),
        lifecycle=Lifecycle(row.lifecycle),
        was_healthy=row.was_healthy,
        during=declaration_of(annotated.open_operation_kind).phase if annotated.open_operation_kind else None,
        is_observed=row.observed_generation >= row.spec_generation,
        is_deleted=row.deleted_at is not None,
        is_down=_is_down(row, annotated.now),
        undo_window_open=row.delete_after is not None and row.delete_after > annotated.now,
    )


@cache
def _detail_statement(*, is_limited: bool) -> str:
    return sql.detail_statement(sql.columns_of(_CLUSTER_TABLES), is_limited=is_limited)


@lru_cache(maxsize=256)
def _list_statement(limit: int, matching: tuple[str, ...], *, is_first: bool, is_limited: bool) -> str:
    return sql.list_statement(
        sql.columns_of(_CLUSTER_TABLES), limit=limit, is_first=is_first, is_limited=is_limited, matching=matching
    )


def _build_cluster(values: Sequence[Any]) -> Cluster:
    """Build a cluster from a statement's row, as a query set with `select_related` and annotations would."""
    rest = iter(values)
    row, *related = (cast(Any, sql.read_instance(model, rest)) for _, model in _CLUSTER_TABLES)
    for (name, _), other in zip(_CLUSTER_TABLES[1:], related, strict=True):
        setattr(row, name, other)
    row.now, row.open_operation_id, row.open_operation_kind, row.upgrades, row.downgrades, *backup_values = rest
    row.backed_up_at, row.former_backups, row.has_pending_backup, *drill = backup_values
    row.last_drill = DrillResult(*drill) if drill[0] else None
    return cast(Cluster, row)


def _for_team(condition: Condition) -> Condition:
    return replace(condition, message=without_notes(condition.message)) if condition.message else condition


def _cluster_detail(row: Cluster) -> ClusterDetail:
    annotated: Any = row  # the annotations are invisible to the type checker
    # Only one upgrade or downgrade can be in progress.
    may_move = not row.previous_release_id and is_managed(row.release_id)
    has_release = row.region.capacity.has_release
    situation = situation_of(row, now=annotated.now, operation_kind=annotated.open_operation_kind)
    return ClusterDetail(
        row,
        situation=replace(situation, has_pending_backup=annotated.has_pending_backup),
        phase=phase_of(row),
        conditions=tuple(map(_for_team, conditions.from_json(row.conditions))),
        current_operation_id=annotated.open_operation_id,
        upgrades=sorted(filter(has_release, annotated.upgrades), key=version_order) if may_move else (),
        downgrades=sorted(filter(has_release, annotated.downgrades), key=version_order, reverse=True)
        if may_move
        else (),
        backed_up_at=annotated.backed_up_at,
        last_drill=annotated.last_drill,
        former_engine=FormerHook.DETAIL(row, annotated.former_backups),
    )
