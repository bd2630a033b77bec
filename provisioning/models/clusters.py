"""Clusters, their leases and their backups, which refer to each other."""

from __future__ import annotations

import uuid
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Self, cast
from uuid import UUID

from django.contrib.postgres.fields import ArrayField
from django.db import connection, models
from django.db.models import ExpressionWrapper, F, OuterRef, Q, Subquery
from django.db.models.functions import Coalesce, Greatest, Now

from provisioning import conditions as derived
from provisioning import sql
from provisioning.domain.enums import (
    BackupDamage,
    BackupReason,
    BackupState,
    FormerState,
    OperationKind,
    OperationState,
    PauseReason,
    Stage,
)
from provisioning.domain.health import Health
from provisioning.domain.layouts import DataLayout, growth_of
from provisioning.domain.releases import MANAGED_PATTERN, Feature, supports
from provisioning.domain.situation import is_observe_only
from provisioning.domain.sizing import MIB_PER_GIB, explain_obstacle
from provisioning.domain.sleep import NO_WAKER, explain_inability
from provisioning.domain.spec import Lifecycle
from provisioning.models.catalogue import Channel, Region, Release, Size
from provisioning.models.choices import choices_of
from provisioning.policy.confirmations import needs_confirmation
from tenants.models import Audience, OwnedByOrganization
from tenants.naming import MAX_NAME_LENGTH, MAX_REASON_LENGTH
from tenants.scoping import OrganizationQuerySet

# Just before a scheduled backup is complete, the one before it is a period old; after two periods, one was missed.
MAX_BACKUP_PERIODS = 2

# The numbers of pinned backups. Those of all other backups are Unix times, which are higher.
PINNED_NUMBERS = range(10**8, 10**9)
# The error of a backup that only a restore names. It is stored in backup rows, so it must not change.
LOST_RECORD = "The record of this backup was lost, so the backup may be incomplete."


def select_taken_numbers(numbers: Iterable[int], until: datetime) -> set[int]:
    """Return the numbers that backups which were requested until a time can have, without the pinned ones."""
    return {number for number in numbers if PINNED_NUMBERS.stop <= number <= until.timestamp()}


# `releases.is_managed` as a filter for clusters and backups.
IS_MANAGED = Q(release__version__regex=MANAGED_PATTERN)

# Clusters that may grow by themselves.
HAS_CEILING = Q(max_disk_gib__gt=0) | Q(max_size__isnull=False)

# `Cluster.disk_mib` for queries.
DISK_MIB = Greatest("size__disk_mib", "expanded_disk_mib")

# Clusters that may still read their `data_source` from the store.
IS_RESTORING = Q(is_rolling_out=True) | Q(was_healthy=False) | Q(is_recovering=True)


def has_backup_of_sleep() -> models.Exists:
    """Match the clusters that have not been used since a sleep, and were backed up after it began."""
    completed = Backup.objects.taken().undamaged().filter(cluster=OuterRef("pk"), state=BackupState.COMPLETED)
    return models.Exists(completed.filter(created_at__gte=OuterRef("asleep_since")))


# The parameter lets the type checker see the annotations of its rows.
class ClusterQuerySet[Row: Cluster = Cluster](OrganizationQuerySet[Row]):
    """Cluster filters, and the leases that make concurrent reconciliation safe."""

    cluster_path = ""

    def live(self) -> Self:
        """Exclude soft-deleted rows."""
        return self.filter(deleted_at=None)

    def managed(self) -> Self:
        """Return clusters on Flowplane's own engine; see `releases.is_managed`."""
        return self.live().filter(IS_MANAGED)

    def named(self) -> Self:
        """Return clusters that reserve their name within the organization."""
        return self.live().exclude(lifecycle=Lifecycle.DELETED).filter(drill_of=None)

    def counted(self) -> Self:
        """Return clusters that count against the plan's limit.

        A cluster stops counting when its deletion is accepted. Restore tests and former engines never count.
        """
        return self.named().filter(IS_MANAGED)

    def backup_overdue(self) -> Self:
        """Return running clusters that missed a scheduled backup. `newest_at` is their last backup or creation."""
        completed = (
            Backup.objects.taken().undamaged().filter(IS_MANAGED, cluster=OuterRef("pk"), state=BackupState.COMPLETED)
        )
        newest_at = Coalesce(Subquery(completed.order_by("-number").values("finished_at")[:1]), F("created_at"))
        allowed = ExpressionWrapper(
            F("backup_every_hours") * timedelta(hours=MAX_BACKUP_PERIODS), output_field=models.DurationField()
        )
        scheduled = self.managed().filter(lifecycle=Lifecycle.RUNNING, backup_every_hours__gt=0)
        scheduled = scheduled.exclude(has_backup_of_sleep())
        return scheduled.annotate(newest_at=newest_at).filter(newest_at__lt=Now() - allowed)

    def due(self) -> Self:
        """Return live clusters that are due and not leased."""
        return self.live().filter(due_at__lte=Now()).filter(Q(lease_expires_at=None) | Q(lease_expires_at__lte=Now()))

    def leased(self) -> Self:
        """Return clusters that a worker is reconciling."""
        return self.live().filter(lease_expires_at__gt=Now())

    def claim(self, cluster_id: UUID | None = None, *, ttl: timedelta, is_after_outage: bool = False) -> Cluster | None:
        """Lease a due cluster. Return None if none is due, or other workers hold all that are.

        Without an id, organizations are served round-robin, least recently served first.

        One prepared statement also loads the relations and annotations of `selectors.load_reconcile_input`. The claim
        increments `fencing_token`. It moves `due_at` to the end of the lease, so the cluster is retried if the worker
        crashes. Enqueuing the cluster during the lease sets an earlier time, which `release_lease` keeps.

        A row with `worker_crashes` did not finish its last reconciliation, or was quarantined for that. It is
        reconciled in isolation, after `begin_isolated`. With `is_after_outage`, an expired lease does not count as a
        crash, because the worker could not release it.
        """
        statement = _claim_statement(ttl=ttl, by_id=cluster_id is not None, is_after_outage=is_after_outage)
        values = sql.fetch(statement, {"cluster_id": cluster_id})
        return _build_claimed_cluster(values) if values else None

    def begin_isolated(self, cluster: Cluster, *, ttl: timedelta) -> bool:
        """Count a crash in advance and renew the lease. Return False if the lease was lost.

        A reconciliation that finishes resets the count. The claim cannot do the counting: while a cluster waits for
        isolation, another one may crash the worker any number of times.
        """
        parameters = {"id": cluster.pk, "fencing_token": cluster.fencing_token, "ttl": ttl}
        return sql.execute(sql.BEGIN_ISOLATED, parameters) == 1

    def release_lease(
        self, cluster: Cluster, *, due_in_seconds: float | None, is_deleted: bool = False, **changed: Any
    ) -> bool:
        """Release a lease and write `changed`. Return False, writing nothing, if the lease was lost.

        One prepared statement. A cluster that was enqueued during the lease stays due. With `is_deleted`, the row is
        never due again.
        """
        parameters = {
            "id": cluster.pk,
            "fencing_token": cluster.fencing_token,
            "is_deleted": is_deleted,
            "due_in": None if due_in_seconds is None else timedelta(seconds=due_in_seconds),
        }
        columns = dict(_to_column(name, value) for name, value in changed.items())
        return sql.execute(sql.release_lease_statement(tuple(columns)), {**columns, **parameters}) == 1


class Cluster(OwnedByOrganization):
    """An engine cluster's desired state, lease and last observed state. It never holds workflow data."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    audience = models.OneToOneField(Audience, on_delete=models.PROTECT, related_name="cluster")
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    stage = models.CharField(max_length=8, choices=[(stage.value, stage.value) for stage in Stage])
    # Low-cardinality keys have no index: no query would use it, and every reconciliation writes to all indexes.
    region = models.ForeignKey(Region, on_delete=models.PROTECT, related_name="clusters", db_index=False)
    size = models.ForeignKey(
        Size, on_delete=models.PROTECT, related_name="clusters", db_index=False, db_column="plan_type_id"
    )
    channel = models.ForeignKey(Channel, on_delete=models.PROTECT, related_name="clusters", db_index=False)
    release = models.ForeignKey(Release, on_delete=models.PROTECT, related_name="clusters", db_index=False)
    # A resize raises this just before the first node gets the new number.
    partitions = models.PositiveSmallIntegerField()
    # How many the data had when it was first created, perhaps in another cluster. None: as many as now.
    original_partitions = models.PositiveSmallIntegerField(null=True, blank=True, editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    # Every region that gets this cluster's data must have these labels.
    required_labels = ArrayField(models.CharField(max_length=127), default=list, db_default=[], blank=True)
    tags = models.JSONField(default=dict, db_default={}, blank=True)
    # See `DesiredPlacement`.
    placement = models.PositiveIntegerField(default=0, db_default=0, editable=False)
    # The domain of its first region, which stays in its address. Empty until it has moved.
    home_domain = models.CharField(max_length=100, default="", db_default="", editable=False)
    # The token versions that recoveries have joined. A revocation ends all: the last must be current.
    token_versions = ArrayField(models.PositiveIntegerField(), default=list, db_default=[], editable=False)
    recovers_automatically = models.BooleanField(default=True, db_default=True)
    # Its region was declared lost, and has not answered since. It is not billed meanwhile.
    is_lost = models.BooleanField(default=False, db_default=False, editable=False)
    # It has not served in the region to which it was recovered, so its data is still only `data_source`.
    is_recovering = models.BooleanField(default=False, db_default=False, editable=False)
    # The size to go back to; set from a resize until the cluster has converged.
    previous_size = models.ForeignKey(
        Size,
        null=True,
        blank=True,
        on_delete=models.PROTECT,
        related_name="+",
        db_index=False,
        db_constraint=False,
        verbose_name="resizing from",
    )
    # The size that is billed while a growth, which cannot go back, waits for its larger disks.
    size_until_disk = models.ForeignKey(
        Size, null=True, editable=False, on_delete=models.PROTECT, related_name="+", db_index=False, db_constraint=False
    )
    # Each node has at least this disk, whatever the size. An expansion raises it once the space has arrived.
    expanded_disk_mib = models.PositiveIntegerField(default=0, db_default=0, editable=False)
    # The sum of all nodes' disks while an expansion has reached only some of them, and otherwise 0. It is billed.
    uneven_disks_mib = models.PositiveIntegerField(default=0, db_default=0, editable=False)
    # The ceilings of automatic growth. Without one, that resource does not grow.
    max_disk_gib = models.PositiveIntegerField(default=0, db_default=0, editable=False)
    max_size = models.ForeignKey(
        Size, null=True, editable=False, on_delete=models.PROTECT, related_name="+", db_index=False, db_constraint=False
    )
    # The sizes that automatic growth has left since a person last chose one, so that Terraform does not go back.
    outgrown_sizes = ArrayField(models.CharField(max_length=32), default=list, db_default=[], editable=False)
    # The `sizing.Obstacle` of each resource that should grow and cannot. The team has been told of these.
    growth_obstacles = models.JSONField(default=dict, db_default={}, editable=False)
    # A single node's data may have been converted for replicas, and the engine has not served since.
    is_converting = models.BooleanField(default=False, db_default=False, editable=False)
    # How many cells were seen to have data. A further cell of its size is still being added, and may start empty.
    cells_with_data = models.PositiveSmallIntegerField(default=1, db_default=1, editable=False)
    # Its connectors are off by default, even on empty data. The database's default marks the rows of earlier releases.
    keeps_connector_jobs = models.BooleanField(default=False, db_default=True, editable=False)
    # The release before an upgrade or downgrade; set only while that is in progress.
    previous_release = models.ForeignKey(
        Release,
        null=True,
        blank=True,
        on_delete=models.PROTECT,
        related_name="+",
        db_index=False,
        verbose_name="upgrading from",
        db_column="former_release_id",
    )
    # The generation of the last restore, whose backup is `data_source`. 0 means the cluster's original data.
    timeline = models.PositiveIntegerField(default=0, db_default=0, db_column="data_epoch")
    data_source = models.ForeignKey(
        "Backup",
        null=True,
        blank=True,
        on_delete=models.PROTECT,
        related_name="+",
        db_index=False,
        verbose_name="restored from backup",
    )
    # An upgrade or restore must be healthy by the deadline, or it is rolled back. A resize has a deadline too.
    is_rolling_out = models.BooleanField(
        default=False, db_default=False, verbose_name="upgrade or restore in progress", db_column="is_on_trial"
    )
    rollout_deadline = models.DateTimeField(
        null=True, blank=True, verbose_name="rolls back at", db_column="trial_ends_at"
    )
    # Set only on a temporary copy: the backup that it tests.
    drill_of = models.ForeignKey(
        "Backup",
        null=True,
        blank=True,
        on_delete=models.PROTECT,
        related_name="drills",
        db_index=False,
        verbose_name="restore test of backup",
    )

    # The former engine (see `releases.is_managed`). Its release is recorded here once `release` names the new engine's.
    former_engine_release = models.CharField(max_length=20, default="", db_default="", blank=True)
    former_engine_state = models.CharField(
        max_length=12, choices=[(s.value, s.value) for s in FormerState], default="", db_default="", blank=True
    )
    # The former engine's last observed state; None before the first observation.
    former_engine_runs = models.BooleanField(null=True, blank=True)
    former_engine_locations = ArrayField(
        models.TextField(), default=list, db_default=[], blank=True, db_column="former_engine_places"
    )
    former_engine_observed_at = models.DateTimeField(null=True, blank=True, db_column="former_engine_seen_at")

    backup_every_hours = models.PositiveSmallIntegerField(
        default=0, db_default=0, help_text="0: manual only.", verbose_name="hours between backups"
    )
    backups_kept = models.PositiveSmallIntegerField(default=7, db_default=7)
    backup_due_at = models.DateTimeField(null=True, blank=True, verbose_name="next backup")
    drill_every_days = models.PositiveSmallIntegerField(
        default=0, db_default=0, help_text="0: manual only.", verbose_name="days between restore tests"
    )
    drill_due_at = models.DateTimeField(null=True, blank=True, verbose_name="next restore test")
    archive_days = models.PositiveSmallIntegerField(
        default=0, db_default=0, help_text="0: no log archive.", verbose_name="days of point-in-time recovery"
    )
    # The cleanup deletes what has expired from the cluster's folder in the store, also after the cluster is gone.
    cleanup_due_at = models.DateTimeField(null=True, blank=True, verbose_name="next cleanup of the backup store")
    cleanup_error = models.TextField(default="", db_default="", blank=True, verbose_name="last cleanup’s error")

    lifecycle = models.CharField(
        max_length=12, choices=choices_of(Lifecycle), default=Lifecycle.RUNNING.value, verbose_name="desired state"
    )
    # Empty unless an operator has suspended this very cluster.
    suspension_reason = models.CharField(max_length=MAX_REASON_LENGTH, default="", db_default="", editable=False)
    # A copy, so that the lock on this row orders a change with its organization's suspension or closure.
    is_organization_suspended = models.BooleanField(default=False, db_default=False, editable=False)
    resumes_when_lifted = models.BooleanField(default=False, db_default=False, editable=False)
    requested_restarts = models.PositiveIntegerField(default=0, db_default=0, editable=False)
    # See `DesiredCluster`. It counts only while the operation that set it is open.
    loss_accepted_at = models.DateTimeField(null=True, editable=False)
    continues_without_erasures = models.BooleanField(default=False, db_default=False, editable=False)
    loss_accepted_cell = models.PositiveSmallIntegerField(default=1, db_default=1, editable=False)
    # See `DesiredCluster`. A cluster that is protected or not for development also needs a person's confirmation.
    sleeps_when_unused = models.BooleanField(default=False, db_default=False, editable=False)
    sleeps_with_webhooks = models.BooleanField(default=False, db_default=False, editable=False)
    is_sleep_confirmed = models.BooleanField(default=False, db_default=False, editable=False)
    is_protected = models.BooleanField(default=False)
    delete_after = models.DateTimeField(null=True, blank=True, verbose_name="undo possible until")
    spec_generation = models.PositiveIntegerField(default=1)

    observed_generation = models.PositiveIntegerField(default=0)
    conditions = models.JSONField(default=list)
    stored_health = models.JSONField(null=True, editable=False, db_column="health")
    # A connection would wake it. Triggers reset this and the next column when it stops running.
    is_asleep = models.BooleanField(default=False, db_default=False, editable=False)
    # Its first sleep since its last use, or a later rollout or resize. While this is set, no running time is billed,
    # even if it is awake.
    asleep_since = models.DateTimeField(null=True, editable=False)
    # Its data was the same between these times, and it slept at the second. That stays true after a wake or a loss.
    unchanged_since = models.DateTimeField(null=True, editable=False)
    unchanged_until = models.DateTimeField(null=True, editable=False)
    # Ended sleeps in which it may have been used unseen. A trigger adds each one's `size`, `since` and `until`.
    unchecked_sleeps = models.JSONField(default=list, db_default=[], editable=False)
    # What webhooks were told last.
    is_announced_unhealthy = models.BooleanField(default=False, db_default=False, editable=False)
    was_healthy = models.BooleanField(default=False)
    # Unlike the condition's own time, this leaves out the cluster's creation and any suspension.
    unavailable_since = models.DateTimeField(null=True, editable=False)
    # When its region's edge has last refused one of its clients. The clock process clears it after a quiet time.
    edge_refused_at = models.DateTimeField(null=True, editable=False)
    # A zone with one of its volumes in which its region's settings select no machine. It then keeps the earlier ones.
    lacking_zone = models.TextField(default="", db_default="", editable=False)
    # Since when a known fault has kept the clients of a rollout or a resize waiting.
    failing_since = models.DateTimeField(null=True, editable=False)
    # The first failed attempt to bring the current revocations to all nodes.
    revocation_undelivered_since = models.DateTimeField(null=True, editable=False)
    endpoint_grpc = models.CharField(max_length=200, blank=True, verbose_name="address (gRPC)")
    endpoint_rest = models.CharField(max_length=200, blank=True, verbose_name="address (REST)")
    # The latest `NodeExit`s with their times, oldest first.
    exits = models.JSONField(default=list, db_default=[], editable=False)
    # The last known `ObservedCluster.data_loss`.
    data_loss = models.JSONField(null=True, editable=False)
    # The last known `ObservedCluster.attention`.
    attention = models.BigIntegerField(default=0, db_default=0, editable=False)
    # The first reconciliation after this time reads the engine's started instances. None: the next one does.
    usage_due_at = models.DateTimeField(null=True, blank=True, editable=False)
    observed_at = models.DateTimeField(null=True, blank=True, verbose_name="last observed", db_column="seen_at")
    deleted_at = models.DateTimeField(null=True, blank=True)

    due_at = models.DateTimeField(null=True, blank=True, db_default=Now(), verbose_name="next reconciliation")
    claimed_at = models.DateTimeField(null=True, blank=True, verbose_name="last claimed by a worker")
    fencing_token = models.PositiveBigIntegerField(default=0, db_column="lease_epoch")
    lease_expires_at = models.DateTimeField(null=True, blank=True, verbose_name="worker’s lease ends")
    # Consecutive reconciliations that never finished, because the worker crashed or outlived its lease.
    worker_crashes = models.PositiveSmallIntegerField(
        default=0, db_default=0, verbose_name="worker crashes in a row", db_column="deaths"
    )
    failures = models.PositiveIntegerField(default=0, verbose_name="failures in a row")
    start_attempts = models.PositiveIntegerField(default=0)
    start_after = models.DateTimeField(null=True, blank=True, verbose_name="next start not before")
    cell_starts = models.JSONField(default=dict, db_default={}, editable=False)  # see `domain.start_backoff`
    # Why reconciliation is paused until an operator has reviewed the cluster; "" if it is not paused.
    pause_reason = models.CharField(
        max_length=16, choices=choices_of(PauseReason), default="", db_default="", blank=True, db_column="hold"
    )

    objects = ClusterQuerySet.as_manager()  # type: ignore[misc] # django-stubs makes each manager its own class

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organization", "name"],
                condition=Q(deleted_at=None) & ~Q(lifecycle=Lifecycle.DELETED.value),
                name="cluster_name_once",
            )
        ]
        indexes = [
            models.Index(fields=["due_at"], condition=Q(due_at__isnull=False), name="cluster_due"),
            models.Index(sql.shard_expression(), "due_at", condition=Q(due_at__isnull=False), name="cluster_lane"),
            models.Index(fields=["organization", "-claimed_at"], name="cluster_served"),
            models.Index(fields=["organization", "-created_at", "-id"], name="cluster_newest_first"),
            models.Index(fields=["cleanup_due_at"], condition=Q(cleanup_due_at__isnull=False), name="cluster_cleanup"),
            models.Index(fields=["created_at"], name="cluster_created"),
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def health(self) -> Health:
        """Its health at the last reconciliation."""
        return derived.read_health(self.stored_health, derived.from_json(self.conditions))

    @property
    def disk_mib(self) -> int:
        """The disk of each node."""
        return max(self.size.disk_mib, self.expanded_disk_mib)

    @property
    def largest_size(self) -> Size:
        """The size up to which it grows by itself. A resize may have passed `max_size`, or left its layout."""
        ceiling = self.max_size
        if ceiling is not None and ceiling.has_layout_of(self.size) and ceiling.memory_mib > self.size.memory_mib:
            return ceiling
        return self.size

    @property
    def largest_disk_mib(self) -> int:
        """The disk of each node once it has reached both ceilings."""
        return max(self.disk_mib, self.largest_size.disk_mib, self.max_disk_gib * MIB_PER_GIB)

    @property
    def is_below_disk_ceiling(self) -> bool:
        """Whether its disk can still grow by itself."""
        return self.disk_mib < self.max_disk_gib * MIB_PER_GIB

    @property
    def growth_warnings(self) -> list[str]:
        """Why it does not get the disk or memory that it needs."""
        return [explain_obstacle(*entry) for entry in sorted(self.growth_obstacles.items())]

    @property
    def is_observe_only(self) -> bool:
        """Whether workers only observe it; see `situation.is_observe_only`."""
        return is_observe_only(self.release_id, FormerState(self.former_engine_state))

    @property
    def is_suspended_by_operator(self) -> bool:
        """Whether an operator has suspended it or its organization."""
        return bool(self.suspension_reason) or self.is_organization_suspended

    @property
    def requires_data(self) -> bool:
        """Whether its engine must find data at startup. Only a new cluster or a restore may start on an empty disk."""
        is_restoring = self.is_rolling_out and self.previous_release_id is None
        return self.was_healthy and not is_restoring and not self.is_recovering

    @property
    def timeline_name(self) -> str:
        """The name of its present data among all clusters' timelines, as CLUSTER/TIMELINE."""
        return f"{self.pk}/{self.timeline}"

    @property
    def is_loading_backup(self) -> bool:
        """Whether the data of `data_source` is yet to become the cluster's own: a restore, a copy or a recovery."""
        return self.data_source_id is not None and not self.requires_data and self.deleted_at is None

    @property
    def may_lose_changes(self) -> bool:
        """Whether a backup's data or a rollback may still replace what the engine serves now."""
        return self.is_loading_backup or self.is_rolling_out

    @property
    def sleep_obstacle(self) -> str:
        """Why `sleeps_when_unused` has no effect although it is on, or ""."""
        if not self.sleeps_when_unused:
            return ""
        if needs_confirmation(self.stage, is_protected=self.is_protected) and not self.is_sleep_confirmed:
            return (
                "This cluster is now protected or not for development. A person must confirm that it may sleep, in "
                "its settings in the console."
            )
        return explain_inability(self.release_id, self.size.nodes)

    @property
    def sleep_warning(self) -> str:
        """Why it saves nothing although `sleeps_when_unused` is on, or ""."""
        return self.sleep_obstacle or (NO_WAKER if self.sleeps_when_unused and self.region.lacks_waker else "")

    @property
    def saves_by_sleep(self) -> bool:
        """Whether it is set, allowed and able to sleep when it is unused."""
        return self.sleeps_when_unused and not self.sleep_warning

    @property
    def client_port(self) -> int:
        """The port in its address, or 0 if it has none."""
        return int(self.endpoint_grpc.rpartition(":")[2] or 0)

    @property
    def message_partitions(self) -> int:
        """How many partitions take messages. That never changes, so it holds for all the cluster's backups too."""
        return self.original_partitions or self.partitions

    @property
    def desired_partitions(self) -> int:
        """How many partitions it should have. Only a resize counts: operators could once edit a size in use."""
        is_resizing = self.previous_size_id is not None and supports(self.release_id, Feature.GROWTH)
        return self.size.partitions if is_resizing else self.partitions

    @property
    def layout(self) -> DataLayout:
        """The layout of its data, without a resize that can still go back. One query during a resize."""
        size = self.previous_size or self.size
        return DataLayout(self.partitions, self.message_partitions, size.replication_factor, size.cells)

    @property
    def first_token_version(self) -> int:
        """A copy skips version 1, whose links to documents name no cluster. It would accept those of its original."""
        return 1 if self.data_source is None else 2

    @property
    def awaits_growth(self) -> bool:
        """Whether a resize is to add partitions or replicas, and has not touched the engine yet."""
        return self.previous_size_id is not None and not self.is_converting and bool(growth_of(self.layout, self.size))

    @property
    def is_gaining_replicas(self) -> bool:
        """Whether its conversion has begun, and is not on its way to one node again."""
        return self.is_converting and self.size.replication_factor > 1

    @property
    def is_deletion_paused(self) -> bool:
        """Whether its deletion dates from before Flowplane had its own engine. The owner confirms or undoes it."""
        return self.is_observe_only and self.lifecycle == Lifecycle.DELETED


class BackupQuerySet(OrganizationQuerySet["Backup"]):
    """Backup filters."""

    def taken(self) -> BackupQuerySet:
        """Exclude pinned backups. Their data is older than their rows, so none counts as the newest backup."""
        return self.filter(as_of=None)

    def undamaged(self) -> BackupQuerySet:
        """Exclude backups that are known to be damaged."""
        return self.filter(damage=BackupDamage.NONE)


class Backup(OwnedByOrganization):
    """A backup of one cluster: its request, its location and the result of its last restore test.

    It outlives its cluster. The engine identifies it by `number`. Numbers increase within a cluster and are never
    reused, not even to retry a failed backup.

    A pinned backup is made from the log archive, and has the data of the time `as_of`. Its number is a random one of
    `PINNED_NUMBERS`.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    cluster = models.ForeignKey(Cluster, on_delete=models.PROTECT, related_name="backups")
    number = models.PositiveBigIntegerField()
    reason = models.CharField(max_length=16, choices=choices_of(BackupReason))
    state = models.CharField(max_length=12, choices=choices_of(BackupState), default=BackupState.PENDING.value)
    # The layout that a cluster needs to restore this backup.
    release = models.ForeignKey(Release, on_delete=models.PROTECT, related_name="+")
    nodes = models.PositiveSmallIntegerField(db_column="brokers")
    partitions = models.PositiveSmallIntegerField()
    replication_factor = models.PositiveSmallIntegerField()
    cells = models.PositiveSmallIntegerField(default=1, db_default=1)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    finished_at = models.DateTimeField(null=True, blank=True)
    as_of = models.DateTimeField(null=True, blank=True, verbose_name="point in time")
    error_message = models.TextField(blank=True)
    damage = models.CharField(
        max_length=12,
        choices=[choice for choice in choices_of(BackupDamage) if choice[0]],
        blank=True,
        default="",
        db_default="",
    )
    # This outlasts a repair, so that an engine's earlier report does not mark the backup again.
    damage_found_at = models.DateTimeField(null=True, blank=True)
    check_due_at = models.DateTimeField(db_default=Now(), editable=False, verbose_name="next check")
    # From the last restore test: when the copy was healthy, the recovery time and the data loss.
    verified_at = models.DateTimeField(null=True, blank=True, verbose_name="restore tested")
    recovery_seconds = models.FloatField(null=True, blank=True, verbose_name="recovery time in seconds")
    loss_seconds = models.FloatField(null=True, blank=True, verbose_name="data loss in seconds")

    objects = BackupQuerySet.as_manager()  # type: ignore[misc] # django-stubs makes each manager its own class

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["cluster", "number"], name="backup_number_once"),
            models.UniqueConstraint(
                fields=["cluster"], condition=Q(state=BackupState.PENDING.value), name="backup_one_wanted"
            ),
        ]
        indexes = [
            models.Index(fields=["organization", "-created_at", "-id"], name="backup_newest_first"),
            models.Index(fields=["created_at"], name="backup_created"),
        ]

    def __str__(self) -> str:
        return f"Backup {self.number} of cluster {self.cluster_id}"

    @property
    def layout(self) -> DataLayout:
        """The layout of its data."""
        return DataLayout(self.partitions, self.cluster.message_partitions, self.replication_factor, self.cells)

    @property
    def taken_at(self) -> datetime:
        """The time whose data it holds."""
        return self.as_of or self.created_at

    def has_unchecked_history(self) -> bool:
        """Return whether it has history, but has passed no restore test on a release that notices a loss of that."""
        if supports(self.release_id, Feature.RESTORE_LOSSES) or not supports(self.release_id, Feature.KEPT_HISTORY):
            return False
        copies = self.drills.filter(
            organization=self.organization_id,
            operations__kind=OperationKind.CREATE,
            operations__state=OperationState.SUCCEEDED,
        )
        return not any(
            supports(version, Feature.RESTORE_LOSSES) for version in copies.values_list("release", flat=True)
        )


# The tables that a claim returns, by their aliases in the statement.
_CLAIMED: tuple[tuple[str, type[models.Model]], ...] = (
    ("claimed", Cluster),
    ("audience", Audience),
    ("region", Region),
    ("size", Size),
    ("release", Release),
    ("previous_release", Release),
    ("data_source", Backup),
)


@cache
def _claim_statement(*, ttl: timedelta, by_id: bool, is_after_outage: bool) -> str:
    columns = sql.columns_of(_CLAIMED)
    return sql.claim_statement(columns, ttl=ttl, by_id=by_id, is_after_outage=is_after_outage)


def _to_column(name: str, value: Any) -> tuple[str, Any]:
    field = cast("models.Field[Any, Any]", Cluster._meta.get_field(name))
    return str(field.column), field.get_db_prep_save(value, connection)


def _build_claimed_cluster(values: Sequence[Any]) -> Cluster:
    """Build the claimed cluster as a query set with `select_related` and annotations would."""
    rest = iter(values)
    cluster, *related = (cast(Any, sql.read_instance(model, rest)) for _, model in _CLAIMED)
    for (name, _), row in zip(_CLAIMED[1:], related, strict=True):
        setattr(cluster, name, row)
    for name in ("now", "open_operation_id", "open_operation_kind", "deadline_at", "timed_steps", "tried_steps"):
        setattr(cluster, name, next(rest))
    cluster.pending_backup_number, cluster.pending_backup_reason, cluster.has_side_operations = rest
    return cast(Cluster, cluster)
