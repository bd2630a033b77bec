"""Read clusters, operations and the catalogue. Another organization's object is "not found", never "forbidden"."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache, lru_cache
from itertools import islice
from typing import Any, cast
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Exists, F, OuterRef, Prefetch, Q, QuerySet, Subquery
from django.db.models.functions import Now

from common.errors import NotFound
from provisioning import conditions, features, placement, sql, verdicts
from provisioning.catalogue import version_order
from provisioning.enums import (
    OPEN_STATES,
    PASSED_STEPS,
    STEP_TITLES,
    BackupReason,
    BackupState,
    Condition,
    ConditionStatus,
    ConditionType,
    FormerState,
    OperationKind,
    OperationState,
    Phase,
    StepKind,
    StepState,
    is_true,
    summarize,
)
from provisioning.errors import InMaintenance, Unmanaged
from provisioning.models import Announcement, Backup, Channel, Cluster, Operation, OperationStep, Region, Release, Size
from provisioning.spec import (
    MANAGED_RELEASES,
    BackupRef,
    DesiredCluster,
    DesiredData,
    DesiredRelease,
    DesiredSize,
    Gateway,
    Lifecycle,
    ObservedCluster,
    ObservedNode,
    ReleaseState,
    is_managed,
)
from tenants.actor import Actor, PrincipalKind
from tenants.paging import MAX_LIMIT, Page, Slice, position_of, slice_newest_first, slice_of
from tenants.roles import Permission

# How many recent steps are used to estimate durations. More would only add outdated figures.
HISTORY_ROWS = 200

# The limit on concurrent unrequested deletions in a small region; see `unrequested_deletions`.
MAX_UNREQUESTED_DELETIONS = 3


@dataclass(frozen=True, slots=True)
class Catalogue:
    """The options for a new cluster. `future_sizes` are not supported by any region yet."""

    regions: Sequence[Region]
    sizes: Sequence[Size]
    future_sizes: Sequence[Size]
    channels: Sequence[Channel]


@dataclass(frozen=True, slots=True)
class StepDetail:
    """A step for display. `seconds` is its duration so far, or None if it has not started."""

    kind: StepKind
    title: str
    state: StepState
    waits_for: str
    started_at: datetime | None
    finished_at: datetime | None
    seconds: float | None
    attempts: int


@dataclass(frozen=True, slots=True)
class OperationDetail:
    """An operation with its verdict.

    For a restore test, `drill_of` is the backup, and `cluster_name` is the name of the backup's source cluster.
    """

    id: UUID
    cluster_id: UUID
    cluster_name: str
    is_cluster_gone: bool
    drill_of: UUID | None
    kind: OperationKind
    changes: Mapping[str, Sequence[Any]]
    deletion_report: Mapping[str, Sequence[str]] | None
    state: OperationState
    verdict: verdicts.Verdict | None
    percent: int
    waits_for: str
    spec_generation: int
    actor_kind: str
    actor_label: str
    created_at: datetime
    started_at: datetime | None
    finished_at: datetime | None
    error_code: str
    error_message: str
    attempts: int
    steps: Sequence[StepDetail]
    can_cancel: bool
    can_retry: bool
    can_force: bool

    @property
    def is_open(self) -> bool:
        """Whether the operation is pending or running."""
        return self.state in OPEN_STATES

    @property
    def is_confirmed(self) -> bool:
        """Whether the region confirmed the result. A force delete may have left resources behind."""
        return self.state is OperationState.SUCCEEDED and not self.error_code


@dataclass(frozen=True, slots=True)
class DrillResult:
    """The result of the latest restore test of any of a cluster's backups."""

    backup_id: UUID
    verified_at: datetime
    recovery_seconds: float
    loss_seconds: float


@dataclass(frozen=True, slots=True)
class FormerEngineDetail:
    """The last observed state of a cluster's former engine. `is_running` is None before the first observation."""

    release: str
    state: FormerState
    is_running: bool | None
    observed_at: datetime | None
    locations: Sequence[str]
    backups: int

    @property
    def reason(self) -> str:
        """Why Flowplane does not manage it."""
        return (
            f"Flowplane now has an engine of its own, and no longer runs release {self.release}. The new engine cannot "
            "read the former one’s data or backups. They stay untouched until you delete them, and count towards no "
            "limit."
        )

    @property
    def is_data_deletable(self) -> bool:
        """Whether the engine is stopped and has left data behind."""
        is_idle = self.state in (FormerState.UNTOUCHED, FormerState.STOPPED)
        return is_idle and self.is_running is False and bool(self.locations)


@dataclass(frozen=True, slots=True)
class ClusterDetail:
    """A cluster's row, with the values that are derived on read.

    `upgrades` are the releases in its channel that it can upgrade to now. `backed_up_at` is when its newest completed
    backup started.
    """

    row: Cluster
    phase: Phase
    conditions: Sequence[Condition]
    current_operation_id: UUID | None
    upgrades: Sequence[str]
    backed_up_at: datetime | None
    last_drill: DrillResult | None
    former_engine: FormerEngineDetail | None

    @property
    def is_available(self) -> bool:
        """Whether the engine reported all its partitions healthy."""
        return is_true(self.conditions, ConditionType.AVAILABLE)

    @property
    def is_managed(self) -> bool:
        """Whether it is on Flowplane's own engine; see `spec.is_managed`."""
        return is_managed(self.row.release_id)

    @property
    def notice(self) -> str:
        """Why the usual changes are refused; "" on Flowplane's own engine."""
        return "" if self.is_managed else Unmanaged.of(self.row.release_id).message

    @property
    def host_name(self) -> str:
        """The cluster's own name in its region's domain."""
        return host_name_of(self.row)


@dataclass(frozen=True, slots=True)
class BackupDetail:
    """A backup's row, with the values that are derived on read. `drill_id` is its restore test in progress."""

    row: Backup
    drill_id: UUID | None
    is_cancelled: bool = False

    @property
    def is_of_former_engine(self) -> bool:
        """Whether a former engine wrote it, so that it can only be kept or deleted."""
        return not is_managed(self.row.release_id)

    @property
    def is_usable(self) -> bool:
        """Whether it can be restored."""
        return self.row.state == BackupState.COMPLETED and not self.is_of_former_engine

    @property
    def is_deletable(self) -> bool:
        """Whether its state allows deletion. A restore in progress may still prevent that."""
        return self.row.state in (BackupState.COMPLETED, BackupState.FAILED)

    @property
    def is_changing(self) -> bool:
        """Whether it is being created, tested or deleted."""
        return self.drill_id is not None or self.row.state in (BackupState.PENDING, BackupState.REMOVING)

    @property
    def is_cluster_gone(self) -> bool:
        """Whether it has outlived its cluster."""
        return self.row.cluster.deleted_at is not None


@dataclass(frozen=True, slots=True)
class ReconcileInput:
    """The inputs of one reconciliation. `now` is the database's time.

    `tried_steps` are the steps that the open operation has started at least once.
    """

    row: Cluster
    desired: DesiredCluster
    now: datetime
    open_operation_id: UUID | None
    open_operation_kind: OperationKind | None
    tried_steps: frozenset[StepKind]

    @property
    def is_in_undo_window(self) -> bool:
        """Whether a requested deletion can still be undone."""
        return self.row.lifecycle == Lifecycle.DELETED and self.desired.lifecycle is not Lifecycle.DELETED

    @property
    def awaits_upgrade_backup(self) -> bool:
        """Whether an upgrade is waiting for its backup, so that `desired` still has the previous release."""
        return self.desired.release.version != self.row.release_id

    @property
    def stall(self) -> Condition | None:
        """The permanent failure that waits for a user, if any. A new change or a retry clears it."""
        stored = conditions.from_json(self.row.conditions)
        return next((c for c in stored if c.type is ConditionType.STALLED and c.status is ConditionStatus.TRUE), None)


def catalogue() -> Catalogue:
    """Return the available options, which are the same for every organization. Four queries."""
    all_regions = regions()
    open_regions = [region for region in all_regions if not placement.refusal_reason(region.capacity)]
    sizes = Size.objects.filter(is_offered=True).order_by("memory_mib")
    supported = [size for size in sizes if any(supports_size(region, size) for region in open_regions or all_regions)]
    releases = Release.objects.filter(is_offered=True, version__startswith=MANAGED_RELEASES)
    channels = Channel.objects.filter(default_release__in=releases).prefetch_related(Prefetch("releases", releases))
    return Catalogue(
        regions=open_regions,
        sizes=supported,
        future_sizes=[size for size in sizes if size not in supported],
        channels=list(channels.order_by("-slug")),
    )


def supports_size(region: Region, size: Size) -> bool:
    """Return whether the region can run this size. Not all backends support several nodes or partitions yet."""
    is_large = size.nodes > 1 or size.partitions > 1
    return not is_large or features.runs_several_nodes(region.backend)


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
    after = position_of(page)
    while True:
        statement = _list_statement(batch, tuple(columns), is_first=after is None)
        created_at, cluster_id = after or (None, None)
        parameters = {**columns, "organization_id": actor.organization, "created_at": created_at, "id": cluster_id}
        rows = [_build_cluster(values) for values in sql.fetch_all(statement, parameters)]
        yield from rows
        if len(rows) < batch:
            return
        after = rows[-1].created_at, rows[-1].pk


def cluster(actor: Actor, cluster_id: UUID) -> ClusterDetail:
    """Return one cluster, even if it is being deleted. One prepared statement.

    Raises:
        NotFound: no such cluster in the actor's organization, or it is gone.
    """
    actor.require(Permission.CLUSTERS_READ)
    parameters = {"organization_id": actor.organization, "cluster_id": cluster_id}
    values = sql.fetch(_view_statement(), parameters)
    if values is None:
        raise NotFound("There is no such cluster in this organization.")
    return _cluster_detail(_build_cluster(values))


def operations_of(actor: Actor, page: Page, cluster_id: UUID | None = None) -> Slice[OperationDetail]:
    """Return the organization's operations, or one cluster's, newest first. Three queries."""
    actor.require(Permission.CLUSTERS_READ)
    rows = _with_steps(Operation.objects.for_organization(actor.organization))
    if cluster_id is not None:
        rows = rows.filter(cluster_id=cluster_id)
    found = slice_newest_first(rows, page)
    paces = _paces(actor.organization, found.items)
    return Slice([_operation_detail(row, row.steps.all(), paces) for row in found.items], found.next_cursor)


def operation(actor: Actor, operation_id: UUID) -> OperationDetail:
    """Return one operation with its steps and verdict. Three prepared statements.

    Raises:
        NotFound: no such operation in the actor's organization.
    """
    actor.require(Permission.CLUSTERS_READ)
    parameters = {"organization_id": actor.organization, "operation_id": operation_id}
    values = sql.fetch(_operation_statement(), parameters)
    if values is None:
        raise NotFound("There is no such operation in this organization.")
    row = _build_operation(values)
    found = sql.fetch_all(_steps_statement(), parameters)
    steps = [cast(OperationStep, sql.read_instance(OperationStep, iter(step))) for step in found]
    return _operation_detail(row, steps, _paces(actor.organization, [row]))


def operations_across_organizations(rows: QuerySet[Operation]) -> list[OperationDetail]:
    """Return these operations as their owners see them, for the operator site. At most three queries."""
    found = list(_with_steps(rows))
    seconds: dict[tuple[UUID, str], list[float]] = defaultdict(list)
    if busy := list({row.organization_id for row in found if row.state in OPEN_STATES}):
        histories = sql.histories_statement(HISTORY_ROWS)
        for owner, kind, duration in sql.fetch_all(histories, {"organization_ids": busy}):
            seconds[owner, kind].append(duration.total_seconds())
    owners = {row.organization_id for row in found}
    paces = {owner: {kind: verdicts.pace_of(kind, seconds[owner, kind]) for kind in StepKind} for owner in owners}
    return [_operation_detail(row, row.steps.all(), paces[row.organization_id]) for row in found]


def backups_of(actor: Actor, page: Page, cluster_id: UUID | None = None) -> Slice[BackupDetail]:
    """Return the organization's backups, or one cluster's, newest first and without deleted ones. One query."""
    actor.require(Permission.CLUSTERS_READ)
    rows = _annotated_backups(actor).exclude(state=BackupState.REMOVED)
    if cluster_id is not None:
        rows = rows.filter(cluster_id=cluster_id)
    found = slice_newest_first(rows, page)
    return Slice([_backup_detail(row) for row in found.items], found.next_cursor)


def backup(actor: Actor, backup_id: UUID) -> BackupDetail:
    """Return one backup, even if it or its cluster is deleted. One query.

    Raises:
        NotFound: no such backup in the actor's organization.
    """
    actor.require(Permission.CLUSTERS_READ)
    row = _annotated_backups(actor).filter(pk=backup_id).first()
    if row is None:
        raise NotFound("There is no such backup in this organization.")
    return _backup_detail(row)


def sizes_for(row: Cluster) -> list[Size]:
    """Return the sizes that a cluster can change to, keeping its partitions and replication factor. One query."""
    same = Size.objects.filter(partitions=row.partitions, replication_factor=row.size.replication_factor)
    others = same.filter(is_offered=True).exclude(pk=row.size_id).order_by("memory_mib", "nodes")
    return [size for size in others if supports_size(row.region, size)]


def sizes_on_new_engine(row: Cluster) -> list[Size]:
    """Return the sizes with which a cluster can move to the new engine, its current size first. One query."""
    sizes = Size.objects.filter(Q(is_offered=True) | Q(pk=row.size_id)).order_by("memory_mib", "slug")
    return sorted((size for size in sizes if supports_size(row.region, size)), key=lambda size: size.pk != row.size_id)


def load_reconcile_input(cluster_id: UUID) -> ReconcileInput:
    """Load a reconciliation's inputs without claiming the cluster, for previews. One query."""
    tried = OperationStep.objects.filter(operation=OuterRef("open_operation_id"), attempts__gt=0)
    row = (
        Cluster.objects.select_related("audience", "region", "size", "release", "previous_release", "data_source")
        .annotate(now=Now(), open_operation_id=_open_operation("pk"), open_operation_kind=_open_operation("kind"))
        .annotate(tried_steps=ArraySubquery(tried.values("kind")))
        .annotate(
            pending_backup_number=_pending_backup("number"),
            pending_backup_reason=_pending_backup("reason"),
        )
        .get(pk=cluster_id)
    )
    return build_reconcile_input(row)


def build_reconcile_input(row: Cluster) -> ReconcileInput:
    """Build the inputs from a row that `claim` returned, or one with the same annotations. No query."""
    annotated: Any = row  # the annotations are invisible to the type checker
    desired = desired_of(
        row,
        lifecycle=lifecycle_at(row, annotated.now),
        backup=annotated.pending_backup_number,
        is_before_upgrade=annotated.pending_backup_reason == BackupReason.BEFORE_UPGRADE,
    )
    return ReconcileInput(
        row,
        desired,
        annotated.now,
        annotated.open_operation_id,
        OperationKind(annotated.open_operation_kind) if annotated.open_operation_kind else None,
        frozenset(StepKind(kind) for kind in annotated.tried_steps),
    )


def due_clusters(limit: int) -> list[tuple[UUID, float]]:
    """Return (id, seconds overdue) of due clusters, most overdue first. One query on a partial index."""
    rows = Cluster.objects.due().annotate(overdue=Now() - F("due_at")).order_by("due_at")
    return [(pk, overdue.total_seconds()) for pk, overdue in rows.values_list("pk", "overdue")[:limit]]


@dataclass(frozen=True, slots=True)
class DeletionCounts:
    """A region's unrequested deletions that are due, its live clusters, and its deletion limit."""

    due: int
    live: int
    allowed: int


def unrequested_deletions(row: Cluster) -> DeletionCounts | None:
    """Return the region's counts if deleting this cluster would exceed the deletion limit, otherwise None.

    Requested deletions are always allowed. Unrequested deletions of more than three clusters and more than 1% of a
    region indicate a bug, so not even the first one runs. One query for a requested deletion, otherwise three.
    """
    requests = Operation.objects.filter(
        cluster=OuterRef("pk"), kind=OperationKind.DELETE, spec_generation=OuterRef("spec_generation")
    ).exclude(actor_kind=PrincipalKind.SYSTEM.value)
    # Flowplane deletes a restore test's copy without a request.
    exempt = Cluster.objects.filter(Q(drill_of__isnull=False) | Exists(requests))
    if exempt.filter(pk=row.pk).exists():
        return None
    region = Cluster.objects.managed().filter(region_id=row.region_id)
    due = region.filter(lifecycle=Lifecycle.DELETED).filter(Q(delete_after=None) | Q(delete_after__lte=Now()))
    counts = due.exclude(pk__in=exempt.values("pk")).count(), region.count()
    allowed = max(MAX_UNREQUESTED_DELETIONS, counts[1] // 100)
    return DeletionCounts(*counts, allowed) if counts[0] > allowed else None


def announcements() -> list[str]:
    """Return the current announcements. One query."""
    current = Announcement.objects.exclude(ends_at__lte=Now()).order_by("ends_at", "text")
    return list(current.values_list("text", flat=True))


def regions() -> list[Region]:
    """Return all regions. One query."""
    return list(Region.objects.order_by("slug"))


def lifecycle_at(row: Cluster, now: datetime) -> Lifecycle:
    """Return the effective lifecycle. A deleted cluster is suspended until its undo window closes."""
    lifecycle = Lifecycle(row.lifecycle)
    if lifecycle is Lifecycle.DELETED and row.delete_after is not None and row.delete_after > now:
        return Lifecycle.SUSPENDED
    return lifecycle


def desired_of(
    row: Cluster, *, lifecycle: Lifecycle, backup: int | None = None, is_before_upgrade: bool = False
) -> DesiredCluster:
    """Return the desired state with the given lifecycle. No query if the row's relations are loaded.

    Args:
        backup: the number of a pending backup.
        is_before_upgrade: that backup precedes an upgrade. The previous release stays desired until it completes.
    """
    release = row.release
    if is_before_upgrade and row.previous_release is not None:
        release = row.previous_release
    return DesiredCluster(
        cluster_id=row.pk,
        spec_generation=row.spec_generation,
        lifecycle=lifecycle,
        release=_desired_release(release),
        size=DesiredSize(
            nodes=row.size.nodes,
            partitions=row.partitions,
            replication_factor=row.size.replication_factor,
            memory_mib=row.size.memory_mib,
            heap_mib=row.size.heap_mib,
            disk_mib=row.size.disk_mib,
        ),
        audience=row.audience.value,
        host_name=host_name_of(row),
        data=DesiredData(row.timeline, ref_of(row.data_source) if row.data_source else None),
        backup=BackupRef(row.pk, backup) if backup is not None else None,
        gateway=Gateway(row.size.gateway),
        manifest=manifest_of(row),
        requires_data=row.requires_data,
    )


def _desired_release(release: Release) -> DesiredRelease:
    return DesiredRelease(
        version=release.version,
        rolls_from=tuple(release.rolls_from),
    )


def ref_of(backup: Backup) -> BackupRef:
    """Return a backup's location in the store."""
    return BackupRef(backup.cluster_id, backup.number)


def manifest_of(row: Cluster) -> dict[str, str]:
    """Return the names and ids needed to recreate the cluster's row. They include no engine data."""
    return {
        "organization": str(row.organization_id),
        "name": row.name,
        "stage": row.stage,
        "plan_type": row.size_id,
        "channel": row.channel_id,
        "release": row.release_id,
        "partitions": str(row.partitions),
        "data_epoch": str(row.timeline),
        "data_source": f"{row.data_source.cluster_id}/{row.data_source.number}" if row.data_source else "",
        "lifecycle": str(row.lifecycle),
        "drill": "yes" if row.drill_of_id else "",
    }


def last_observed(row: Cluster) -> ObservedCluster:
    """Rebuild the observed state from the row, to simulate steps without calling the region."""
    stored = conditions.from_json(row.conditions)
    desired = desired_of(row, lifecycle=Lifecycle.RUNNING)
    running = is_true(stored, ConditionType.APPLIED) and Lifecycle(row.lifecycle) is Lifecycle.RUNNING
    available = is_true(stored, ConditionType.AVAILABLE)
    node = ObservedNode(
        0, running=running, digest=desired.digest, release=row.release_id, responds=running, healthy=available
    )
    exists = row.observed_generation > 0
    return ObservedCluster(
        exists=exists,
        nodes=tuple(replace(node, node_id=node_id) for node_id in desired.node_ids) if exists else (),
        available=available,
        members=tuple(desired.node_ids) if available else (),
        release=ReleaseState.READY if row.was_healthy else ReleaseState.ABSENT,
    )


def host_name_of(row: Cluster) -> str:
    """Return the engine's host name, such as 5f0c….local.flowplane.internal."""
    return f"{row.pk}.{row.region.domain}"


def with_operation(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Annotate clusters with the time and the open operation, which `phase_of` needs."""
    return rows.annotate(
        now=Now(), open_operation_id=_open_operation("pk"), open_operation_kind=_open_operation("kind")
    )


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
        operation=OperationKind(annotated.open_operation_kind) if annotated.open_operation_kind else None,
        is_observed=row.observed_generation >= row.spec_generation,
        is_deleted=row.deleted_at is not None,
        undo_window_open=row.delete_after is not None and row.delete_after > annotated.now,
    )


def _open_operation(field: str) -> Subquery:
    """Select a field of the cluster's open operation. There is at most one."""
    operations = Operation.objects.filter(cluster=OuterRef("pk"), state__in=OPEN_STATES)
    return Subquery(operations.values(field)[:1])


def _pending_backup(field: str) -> Subquery:
    """Select a field of the cluster's pending backup. There is at most one."""
    return Subquery(Backup.objects.filter(cluster=OuterRef("pk"), state=BackupState.PENDING).values(field)[:1])


# The tables read for a cluster, in the order of the statement's columns.
_CLUSTER_TABLES = (("cluster", Cluster), ("region", Region), ("size", Size), ("data_source", Backup))


@cache
def _view_statement() -> str:
    return sql.view_statement(sql.columns_of(_CLUSTER_TABLES))


@lru_cache(maxsize=256)
def _list_statement(limit: int, matching: tuple[str, ...], *, is_first: bool) -> str:
    return sql.list_statement(sql.columns_of(_CLUSTER_TABLES), limit=limit, is_first=is_first, matching=matching)


def _build_cluster(values: Sequence[Any]) -> Cluster:
    """Build a cluster from a statement's row, as a query set with `select_related` and annotations would."""
    rest = iter(values)
    row, *related = (cast(Any, sql.read_instance(model, rest)) for _, model in _CLUSTER_TABLES)
    for (name, _), other in zip(_CLUSTER_TABLES[1:], related, strict=True):
        setattr(row, name, other)
    row.now, row.open_operation_id, row.open_operation_kind, row.upgrades, *backup_values = rest
    row.backed_up_at, row.former_backups, *drill = backup_values
    row.last_drill = DrillResult(*drill) if drill[0] else None
    return cast(Cluster, row)


# The tables read for an operation. A restore test is shown under the name of the backup's source cluster.
_OPERATION_TABLES = (("operation", Operation), ("cluster", Cluster), ("drill_of", Backup), ("source_cluster", Cluster))


@cache
def _operation_statement() -> str:
    return sql.operation_statement(sql.columns_of(_OPERATION_TABLES))


@cache
def _steps_statement() -> str:
    return sql.steps_statement(sql.columns_of([("step", OperationStep)]))


def _build_operation(values: Sequence[Any]) -> Operation:
    rest = iter(values)
    row, cluster, drill_of, source_cluster = (
        cast(Any, sql.read_instance(model, rest)) for _, model in _OPERATION_TABLES
    )
    row.cluster, cluster.drill_of = cluster, drill_of
    if drill_of is not None:
        drill_of.cluster = source_cluster
    row.now, row.can_free_capacity = rest
    return cast(Operation, row)


def _annotated_backups(actor: Actor) -> QuerySet[Backup]:
    copies = Operation.objects.filter(organization=OuterRef("organization"), cluster__drill_of=OuterRef("pk"))
    drills = copies.filter(kind=OperationKind.CREATE, state__in=OPEN_STATES)
    rows = Backup.objects.for_organization(actor.organization).select_related("cluster__region")
    # A backup that is cancelled with its operation is stored as failed, with that operation's message.
    cancelled = Operation.objects.filter(
        cluster=OuterRef("cluster"), state=OperationState.CANCELLED, error_message=OuterRef("error_message")
    )
    is_cancelled = Q(state=BackupState.FAILED) & Exists(cancelled)
    return rows.annotate(drill_id=Subquery(drills.values("pk")[:1]), is_cancelled=is_cancelled)


def _backup_detail(row: Backup) -> BackupDetail:
    annotated: Any = row  # the annotations are invisible to the type checker
    return BackupDetail(row, annotated.drill_id, annotated.is_cancelled)


def _with_steps(rows: QuerySet[Operation]) -> QuerySet[Operation]:
    others = Cluster.objects.live().filter(
        organization=OuterRef("organization"), region=OuterRef("cluster__region"), lifecycle=Lifecycle.RUNNING
    )
    return (
        rows.select_related("cluster__drill_of__cluster")
        .annotate(now=Now(), can_free_capacity=Exists(others.exclude(pk=OuterRef("cluster"))))
        .prefetch_related("steps")
    )


def _cluster_detail(row: Cluster) -> ClusterDetail:
    annotated: Any = row  # the annotations are invisible to the type checker
    # Only one upgrade can be in progress.
    may_upgrade = not row.previous_release_id and is_managed(row.release_id)
    return ClusterDetail(
        row,
        phase=phase_of(row),
        conditions=conditions.from_json(row.conditions),
        current_operation_id=annotated.open_operation_id,
        upgrades=sorted(annotated.upgrades, key=version_order) if may_upgrade else (),
        backed_up_at=annotated.backed_up_at,
        last_drill=annotated.last_drill,
        former_engine=former_engine_of(row, annotated.former_backups),
    )


def former_engine_of(row: Cluster, backups: int) -> FormerEngineDetail | None:
    """Return the former engine's details. None if the cluster never had one, or nothing of it is left."""
    state = FormerState(row.former_engine_state)
    if is_managed(row.release_id) and not (row.former_engine_locations or backups or state is FormerState.STOPPING):
        return None
    return FormerEngineDetail(
        release=row.former_engine_release or row.release_id,
        state=state,
        is_running=row.former_engine_runs,
        observed_at=row.former_engine_observed_at,
        locations=row.former_engine_locations,
        backups=backups,
    )


def paces_of(organization_id: UUID) -> Mapping[StepKind, verdicts.Pace | None]:
    """Return this organization's usual duration of each kind of step, falling back to the priors. One query."""
    seconds: dict[StepKind, list[float]] = defaultdict(list)
    history = sql.history_statement(HISTORY_ROWS)
    for kind, duration in sql.fetch_all(history, {"organization_id": organization_id}):
        seconds[StepKind(kind)].append(duration.total_seconds())
    return {kind: verdicts.pace_of(kind, seconds[kind]) for kind in StepKind}


def _paces(organization_id: UUID, operations: Iterable[Operation]) -> Mapping[StepKind, verdicts.Pace | None]:
    """Return the paces. Query the history only if an operation is open."""
    return paces_of(organization_id) if any(row.state in OPEN_STATES for row in operations) else verdicts.PRIORS


def _step_detail(step: OperationStep, now: datetime) -> StepDetail:
    end = step.finished_at or now
    kind = StepKind(step.kind)
    return StepDetail(
        kind=kind,
        title=STEP_TITLES.get(kind, kind.replace("_", " ").capitalize()),
        state=StepState(step.state),
        waits_for=step.waits_for,
        started_at=step.started_at,
        finished_at=step.finished_at,
        seconds=(end - step.started_at).total_seconds() if step.started_at else None,
        attempts=step.attempts,
    )


def _operation_detail(
    row: Operation, step_rows: Iterable[OperationStep], paces: Mapping[StepKind, verdicts.Pace | None]
) -> OperationDetail:
    annotated: Any = row  # the annotations are invisible to the type checker
    now: datetime = annotated.now
    steps = [_step_detail(step, now) for step in step_rows]
    state, kind = OperationState(row.state), OperationKind(row.kind)
    current = next((step for step in steps if step.state in (StepState.RUNNING, StepState.FAILED)), None)
    finished = sum(step.state in PASSED_STEPS for step in steps)
    running_seconds = (current.seconds or 0.0) if current else (now - row.created_at).total_seconds()
    pace = paces.get(current.kind) if current else verdicts.Pace(median=1.0, p95=10.0)
    return OperationDetail(
        id=row.pk,
        cluster_id=row.cluster_id,
        cluster_name=(row.cluster.drill_of.cluster if row.cluster.drill_of else row.cluster).name,
        is_cluster_gone=row.cluster.deleted_at is not None,
        drill_of=row.cluster.drill_of_id,
        kind=kind,
        changes=row.changes,
        deletion_report=row.deletion_report,
        state=state,
        verdict=verdicts.judge(
            state,
            step_seconds=running_seconds,
            pace=pace,
            error_code=row.error_code,
            attempts=current.attempts if current and current.kind not in verdicts.REPEATING_STEPS else 0,
            can_free_capacity=annotated.can_free_capacity,
        ),
        percent=100
        if state is OperationState.SUCCEEDED
        else verdicts.percent_done(
            # Skipped steps do not count towards progress.
            [None if step.state is StepState.SKIPPED else paces.get(step.kind) for step in steps],
            finished=finished,
            step_seconds=running_seconds,
        ),
        waits_for=_waits_for(row, current),
        spec_generation=row.spec_generation,
        actor_kind=row.actor_kind,
        actor_label=row.actor_label,
        created_at=row.created_at,
        started_at=row.started_at,
        finished_at=row.finished_at,
        error_code=row.error_code,
        error_message=row.error_message,
        attempts=row.attempts,
        steps=steps,
        can_cancel=can_cancel(row),
        can_retry=can_retry(row),
        can_force=can_force(row),
    )


def _waits_for(row: Operation, current: StepDetail | None) -> str:
    if current is not None:
        return current.waits_for
    return (row.error_message or "Waiting for a worker.") if row.state in OPEN_STATES else ""


def started_steps(row: Operation) -> list[StepKind]:
    """Return the steps that may have had an effect. No query if the row's steps are loaded."""
    # A rolling restart first waits for all nodes to be healthy, so it has no effect before its first attempt.
    return [
        StepKind(step.kind)
        for step in row.steps.all()
        if (step.attempts if step.kind == StepKind.ROLLING_RESTART else step.state != StepState.PENDING)
    ]


def can_undo(row: Operation) -> bool:
    """Return whether the operation can be undone and has not reached its point of no return."""
    points = _POINTS_OF_NO_RETURN.get(OperationKind(row.kind))
    return points is not None and points.isdisjoint(started_steps(row))


def can_cancel(row: Operation) -> bool:
    """Return whether the operation can still be cancelled, which requires a usable previous state."""
    if row.cluster.is_observe_only:
        return False
    state, kind = OperationState(row.state), OperationKind(row.kind)
    is_cancellable_failure = state is OperationState.FAILED and kind in (OperationKind.CREATE, *ROLLOUT_KINDS)
    if not _is_latest(row) or (state not in OPEN_STATES and not is_cancellable_failure):
        return False
    if kind in ROLLOUT_KINDS and not row.cluster.is_rolling_out:
        return False  # it is itself a rollback, or the rollout has succeeded
    if row.cluster.drill_of_id is not None and kind is not OperationKind.CREATE:
        return False  # a restore test's copy is never brought back
    until = row.cluster.delete_after
    if kind is OperationKind.DELETE and until is not None and until <= row.created_at:
        return False  # the deletion has no undo window
    return can_undo(row)


# Operations that are rolled back unless the cluster becomes healthy.
ROLLOUT_KINDS = frozenset({OperationKind.UPGRADE, OperationKind.RESTORE_BACKUP})

# The operations that can be cancelled, each with the steps after whose start it no longer can be.
_POINTS_OF_NO_RETURN: dict[OperationKind, frozenset[StepKind]] = {
    OperationKind.CREATE: frozenset(),
    OperationKind.SUSPEND: frozenset(),
    OperationKind.RESUME: frozenset(),
    OperationKind.DELETE: frozenset({StepKind.REMOVE, StepKind.FINISH_DELETION}),
    OperationKind.RESIZE: frozenset(),
    OperationKind.BACK_UP: frozenset(),
    # A node that has served on the new release next to others has acknowledged writes that the rollback data lacks.
    OperationKind.UPGRADE: frozenset({StepKind.ROLLING_RESTART, StepKind.DISCARD_PREVIOUS}),
    OperationKind.RESTORE_BACKUP: frozenset({StepKind.DISCARD_PREVIOUS}),
}


def can_force(row: Operation) -> bool:
    """Return whether this is a deletion that can be forced, because it failed or is blocked in the region."""
    is_deletion = row.kind == OperationKind.DELETE and not row.cluster.is_observe_only
    if not is_deletion or not _is_latest(row) or row.cluster.pause_reason:
        return False
    if row.error_code == InMaintenance.code:
        return False  # it resumes automatically
    if any(step.kind == StepKind.UNDO_WINDOW and step.state not in PASSED_STEPS for step in row.steps.all()):
        return False  # it may still be undone
    state = OperationState(row.state)
    return state is OperationState.FAILED or (state in OPEN_STATES and bool(row.error_code))


def can_retry(row: Operation) -> bool:
    """Return whether the operation has failed or is waiting for a retry, and no later change has superseded it."""
    state = OperationState(row.state)
    if row.cluster.is_observe_only:
        return False
    return _is_latest(row) and (state is OperationState.FAILED or (state in OPEN_STATES and bool(row.error_code)))


def _is_latest(row: Operation) -> bool:
    return row.spec_generation == row.cluster.spec_generation
