"""Validate the changes that `policy` allows. Under the row lock, each returns the fields to write."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, cast
from uuid import UUID

from django.conf import settings
from django.db.models import Count, Max, Model, Q

from billing import entitlements
from billing.selectors.status import refuse_if_in_arrears
from common.errors import NotFound
from provisioning import executor, forecast, policy
from provisioning import selectors as read
from provisioning.domain import layouts
from provisioning.domain.enums import (
    BackupReason,
    FormerState,
    OperationKind,
    Stage,
    StepKind,
)
from provisioning.domain.health import NodeState
from provisioning.domain.releases import CURRENT_RELEASE, FIRST_RELEASE_WITH, Feature, supports, version_order
from provisioning.domain.spec import ClusterRequest, Lifecycle, ObservedCluster, ReleaseState, TaskState
from provisioning.errors import (
    BackupNotUsable,
    InvalidSpec,
)
from provisioning.models import IS_MANAGED, Backup, Channel, Cluster, Operation, Region, Release, Size
from provisioning.policy.kinds import declaration_of
from provisioning.policy.needs import health_refusal
from provisioning.selectors.suspensions import runs_for_last_backup
from provisioning.services import rollouts
from provisioning.services.validating import ceilings, limits, region_choice, spending
from provisioning.services.validating.sleep_settings import SleepSettings, sleep_fields
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.errors import NameTaken
from tenants.naming import clean_name
from tenants.roles import Permission
from tenants.services.organizations import lock_organization, lock_unless_suspended
from tenants.tags import (
    clean_tags,
)

Changes = Mapping[str, Sequence[Any]]


@dataclass(frozen=True, slots=True)
class ValidatedChange:
    """A validated change to one cluster, ready to be written. Empty `changes` means that there is nothing to do.

    `backup` is the reason for the backup that accompanies the change, or None if there is none.
    `warning` is added to the message of the operation that this change supersedes.
    """

    kind: OperationKind
    fields: Mapping[str, Any]
    changes: Changes
    steps: tuple[StepKind, ...]
    backup: BackupReason | None = None
    warning: str = ""


ChangeValidator = Callable[[Cluster], ValidatedChange]

# Reconciler bookkeeping, which is left out of an operation's `changes`.
_INTERNAL_FIELDS = frozenset(
    {"previous_release", "is_rolling_out", "rollout_deadline", "start_attempts", "start_after", "cleanup_due_at"}
    | {"growth_obstacles"}
)

# Field -> (minimum, maximum). Backups run at most hourly, and restore tests at most daily.
SCHEDULE_BOUNDS = {
    "backup_every_hours": (0, 24 * 31),
    "backups_kept": (1, 100),
    "drill_every_days": (0, 366),
    "archive_days": (0, policy.MAX_ARCHIVE_DAYS),
}


def validate_creation(actor: Actor, request: ClusterRequest, archive_days: int | None = None) -> Cluster:
    """Validate a request and return the unsaved cluster. Locks the organization and region, so limits are exact."""
    actor.require(Permission.CLUSTERS_WRITE)
    refuse_if_in_arrears(actor.organization)
    # Lock the organization before any region or backup, in the same order as restore tests.
    lock_unless_suspended(actor.organization)
    placed = region_choice.with_inherited_labels(request, actor)
    region, size, channel, release = region_choice.resolve_request(
        placed, actor.organization, prefers_source=not request.labels
    )
    row = Cluster(
        organization_id=actor.organization,
        name=clean_name(request.name),
        stage=parse_stage(request.stage),
        is_protected=request.is_protected,
        tags=clean_tags(request.tags),
        region=region,
        required_labels=list(placed.labels),
        size=size or get_size(request.size),
        channel=channel or _get_catalogue_row(Channel, request.channel, "channel"),
    )
    actor.require_stage(row.stage)
    row.partitions = row.size.partitions
    if request.from_backup is None:
        row.release = release or get_release(row.channel, request.release)
        if region_choice.closure_of(row.release) or not region.capacity.has_release(row.release.pk):
            # A closed default without an alternative stays usable, or one failure would end all creations.
            default = region_choice.default_release_in(region, row.channel)
            if request.release in ("", default.pk):
                row.release = default
            else:
                region_choice.require_open(row.release)
    else:
        backup = _lock_usable_backup(actor, request.from_backup, policy.BackupUse.COPY)
        _set_source_backup(row, backup, request.release)
    require_managed_release(row.release, row.channel)
    region_choice.require_release(region, row.release.pk)
    require_runnable_size(row.size, row.release)
    _set_disk_and_ceilings(row, request)
    sleep = SleepSettings(request.sleeps_when_unused, request.sleeps_with_webhooks)
    for name, value in sleep_fields(actor, row, sleep, {}).items():
        setattr(row, name, value)
    row.archive_days = _initial_archive_days(row, archive_days)
    row.cleanup_due_at = database_now() if row.archive_days else None
    _require_quota_and_name(row)
    spending.check_creation(actor, row)
    return row


def _set_disk_and_ceilings(row: Cluster, request: ClusterRequest) -> None:
    """A copy gets its original's expanded disk by default, or it would delete history as soon as it starts."""
    if request.disk_gib is not None:
        row.expanded_disk_mib = ceilings.clean_disk(row, request.disk_gib, field="disk_gib")
    elif row.data_source is not None:
        row.expanded_disk_mib = row.data_source.cluster.expanded_disk_mib
    for name, value in ceilings.clean_ceilings(row, request.max_disk_gib, request.max_size).items():
        setattr(row, name, value)


def _initial_archive_days(row: Cluster, requested: int | None) -> int:
    advice = "Choose a later release, or upgrade the cluster first."
    refusal = policy.archiving_refusal(
        row.release.pk, has_store=executor.store_of(row.region_id) is not None, advice=advice
    )
    if requested is None:
        return policy.DEFAULT_ARCHIVE_DAYS if row.stage == Stage.PROD and refusal is None else 0
    require_bounds("archive_days", requested)
    policy.enforce(refusal if requested else None)
    return requested


def require_runnable_size(size: Size, release: Release) -> None:
    """Reject a size whose numbers of nodes, partitions or replicas this release cannot run."""
    if reason := layouts.refusal_reason(size, release.pk):
        raise InvalidSpec(f"The size “{size.slug}” cannot be used. {reason} Choose another size.", field="plan_type")


def require_managed_release(release: Release, channel: Channel) -> None:
    """Reject a former engine's release, which an old channel may still contain."""
    if not release.is_managed:
        raise InvalidSpec(
            f"Flowplane does not run engine release {release.pk}. Choose another release. If the channel "
            f"“{channel.slug}” has none, ask an operator to add one.",
            field="release",
        )


def _set_source_backup(row: Cluster, backup: Backup, version: str) -> None:
    """Set up a new cluster to start from a backup, with at least its partitions and a compatible release.

    Choosing a later release tests an upgrade.
    """
    row.release = get_release(row.channel, version or _default_release_for(backup, row.channel, row.region))
    _require_readable(backup, row.release)
    row.original_partitions = backup.layout.message_partitions
    _require_layout(backup, row)
    row.timeline, row.data_source = 1, backup


def _default_release_for(backup: Backup, channel: Channel, region: Region) -> str:
    """Return the backup's release. If that is no longer offered here, return the default, if it can read the backup."""
    is_offered = channel.releases.filter(pk=backup.release_id, is_offered=True).exists()
    is_offered = is_offered and region.capacity.has_release(backup.release_id)
    is_readable = backup.release_id in channel.default_release.upgrades_from
    version = channel.default_release_id if is_readable and not is_offered else backup.release_id
    return choose_erasing_release(backup, version, instead=channel.default_release_id)


def choose_erasing_release(backup: Backup, version: str, *, instead: str) -> str:
    """Return `version`, unless it would bring erased data back. Then return a release that erases it again."""
    if not read.revives_erased_data(backup.cluster, version):
        return version
    return next(it for it in (instead, backup.cluster.release_id, CURRENT_RELEASE) if supports(it, Feature.ERASURES))


def _lock_usable_backup(actor: Actor, backup_id: UUID, use: policy.BackupUse) -> Backup:
    # The lock prevents the backup from being deleted before the change that needs it is saved.
    rows = Backup.objects.for_actor(actor).select_related("cluster__region", "release")
    backup = rows.select_for_update(of=("self",), no_key=True).filter(pk=backup_id).first()
    if backup is None:
        raise NotFound("There is no such backup in this organization.")
    policy.enforce(policy.backup_refusal(use, read.load_backup_situation(backup)))
    return backup


def _require_readable(backup: Backup, release: Release) -> None:
    """Require the release that wrote the backup, one that upgrades from it, or one that it downgrades to."""
    if backup.release_id not in (release.pk, *release.upgrades_from) and release.pk not in backup.release.downgrades_to:
        raise BackupNotUsable(
            f"The backup was taken with release {backup.release_id}, and {release.pk} cannot read it. Choose the same "
            "release or one that upgrades from it.",
            field="release",
        )
    if read.revives_erased_data(backup.cluster, release.pk):
        raise BackupNotUsable(
            f"The backup may have data that was erased since, and release {release.pk} would bring it back. Restore it "
            f"on release {FIRST_RELEASE_WITH[Feature.ERASURES]} or later.",
            field="release",
        )


def _require_layout(backup: Backup, row: Cluster) -> None:
    if reason := layouts.restore_refusal(backup.layout, row.partitions, row.size.cells, row.release.pk):
        raise BackupNotUsable(reason, field="plan_type")
    if backup.layout.message_partitions != row.message_partitions:
        raise BackupNotUsable(
            "The backup’s cluster began with another number of partitions than this one "
            f"({backup.layout.message_partitions} and {row.message_partitions}). Create a new cluster from the backup.",
            field="plan_type",
        )


def parse_stage(value: str) -> Stage:
    try:
        return Stage(value)
    except ValueError as error:
        raise InvalidSpec(f"Unknown stage “{value}”. Choose one of: {', '.join(Stage)}.", field="stage") from error


def _get_catalogue_row(model: type[Any], slug: str, field: str, **filters: Any) -> Any:
    row = model.objects.filter(pk=slug, **filters).first() if "\0" not in slug else None
    if row is None:
        available = ", ".join(model.objects.filter(**filters).order_by("pk").values_list("pk", flat=True))
        noun = model._meta.verbose_name
        raise InvalidSpec(f"Unknown {noun} “{slug}”. Available: {available or 'none at present'}.", field=field)
    return row


def get_size(slug: str) -> Size:
    return cast(Size, _get_catalogue_row(Size, slug, "plan_type", is_offered=True))


def get_release(channel: Channel, version: str) -> Release:
    if not version:
        return channel.default_release
    releases = {release.version: release for release in channel.releases.filter(is_offered=True)}
    if version not in releases:
        raise InvalidSpec(
            f"There is no release “{version}” on the channel “{channel.slug}”. "
            f"Available: {', '.join(sorted(releases, key=version_order)) or 'none at present'}.",
            field="release",
        )
    return releases[version]


def _require_quota_and_name(row: Cluster) -> None:
    """Check the plan's limits and that the name is unused. Needs the organization's lock."""
    others = Cluster.objects.for_organization(row.organization_id).named()
    counts = others.aggregate(used=Count("pk", filter=IS_MANAGED), same_name=Count("pk", filter=Q(name=row.name)))
    plan = entitlements.plan_of(row.organization_id)
    entitlements.require_below(plan.max_clusters, used=counts["used"], resource="clusters")
    limits.require_capacity(row.organization_id, plan, row.size, row.expanded_disk_mib)
    if counts["same_name"]:
        raise _name_taken(row.name)


def require_free_name(organization_id: UUID, name: str) -> None:
    if Cluster.objects.for_organization(organization_id).named().filter(name=name).exists():
        raise _name_taken(name)


def _name_taken(name: str) -> NameTaken:
    return NameTaken(f"You already have a cluster named “{name}”. Choose another name.", field="name")


def simulate_creation(row: Cluster) -> tuple[StepKind, ...]:
    """Return the steps that creating this cluster is expected to take."""
    observed = ObservedCluster(
        release=guess_release_state(row.region, row.release), data=TaskState.ABSENT if row.timeline else TaskState.DONE
    )
    return forecast.list_steps(read.desired_of(row, lifecycle=Lifecycle.RUNNING), observed)


def guess_release_state(region: Region, release: Release) -> ReleaseState:
    """Guess whether a region has a release. Local regions always do; others probably do if it has run there."""
    if region.backend == "local":
        return ReleaseState.READY
    known = Cluster.objects.filter(region=region, release=release, was_healthy=True).exists()
    return ReleaseState.READY if known else ReleaseState.ABSENT


def require_bounds(field: str, value: int) -> None:
    low, high = SCHEDULE_BOUNDS[field]
    if not low <= value <= high:
        raise InvalidSpec(f"{field} must be between {low} and {high}, not {value}.", field=field)


def validate_suspend(row: Cluster) -> ValidatedChange:
    fields = {"lifecycle": Lifecycle.SUSPENDED.value}
    return ValidatedChange(
        OperationKind.SUSPEND, fields, describe_changes(row, fields), _simulate_lifecycle(row, Lifecycle.SUSPENDED)
    )


def validate_resume(row: Cluster) -> ValidatedChange:
    fields = {"lifecycle": Lifecycle.RUNNING.value, "start_attempts": 0, "start_after": None}
    changes = describe_changes(row, fields)
    if runs_for_last_backup(row):
        # It would stop again in a moment, so this is a real change.
        changes = {"lifecycle": [Lifecycle.SUSPENDED.value, Lifecycle.RUNNING.value]}
    return ValidatedChange(OperationKind.RESUME, fields, changes, _simulate_lifecycle(row, Lifecycle.RUNNING))


def require_health(row: Cluster, kind: OperationKind, *, cured_nodes: Collection[int]) -> None:
    """Refuse a change that lacks a node, unless it may bring back that node or no longer needs it."""
    if row.health.missing_nodes:
        policy.enforce(health_refusal(declaration_of(kind), read.load_situation(row), cured_nodes=cured_nodes))


def validate_restart(row: Cluster) -> ValidatedChange:
    reachable = [node.node_id for node in row.health.nodes if node.state is not NodeState.UNREACHABLE]
    require_health(row, OperationKind.RESTART, cured_nodes=reachable)
    count = row.requested_restarts + 1
    desired = replace(read.desired_of(row, lifecycle=Lifecycle.RUNNING), requested_restarts=count)
    fields, steps = {"requested_restarts": count}, forecast.list_steps(desired, read.last_observed(row))
    return ValidatedChange(OperationKind.RESTART, fields, describe_changes(row, fields), steps)


def validate_backup(reason: BackupReason) -> ChangeValidator:
    """Return a validator for taking a backup now."""

    def validate(row: Cluster) -> ValidatedChange:
        number = next_backup_number(row)
        return ValidatedChange(OperationKind.BACK_UP, {}, {"backup": [None, number]}, (StepKind.TAKE_BACKUP,), reason)

    return validate


def next_backup_number(row: Cluster) -> int:
    """Return the next backup number: the Unix time, or the last number plus one if that is higher.

    Numbers must increase, and a failed backup's number cannot be reused. Using the database server's clock keeps them
    increasing even after the database is restored from an older copy.
    """
    last = Backup.objects.taken().filter(cluster=row).aggregate(last=Max("number"))["last"] or 0
    return max(int(database_now().timestamp()), last + 1)


def validate_restore(actor: Actor, backup_id: UUID) -> ChangeValidator:
    """Return a validator for restoring a backup. The current data is kept until the engine is healthy again."""

    def validate(row: Cluster) -> ValidatedChange:
        backup = _lock_usable_backup(actor, backup_id, policy.BackupUse.RESTORE)
        region_choice.require_labels_of(backup, row.region)
        _require_layout(backup, row)
        _require_readable(backup, row.release)
        before = read.last_observed(row)
        stale = tuple(replace(node, has_desired_data=False) for node in before.nodes)
        fields = {
            # After a restore of Flowplane's database, the timeline may be ahead of the generation.
            "timeline": max(row.spec_generation, row.timeline) + 1,
            "data_source": backup,
            "required_labels": sorted({*row.required_labels, *backup.cluster.required_labels}),
            "lifecycle": Lifecycle.RUNNING.value,
            "previous_release": None,
            **rollouts.START_FIELDS,
        }
        steps = forecast.list_steps(
            read.desired_of(row, lifecycle=Lifecycle.RUNNING), replace(before, data=TaskState.ABSENT, nodes=stale)
        )
        changes = {**describe_changes(row, fields), **describe_time(backup)}
        return ValidatedChange(OperationKind.RESTORE_BACKUP, fields, changes, steps)

    return validate


def describe_time(backup: Backup) -> dict[str, list[Any]]:
    """Return the recorded change that names a pinned backup's time, or nothing for another backup."""
    return {"as_of": [None, policy.format_instant(backup.as_of)]} if backup.as_of else {}


def validate_deletion(purge: bool, *, min_window_seconds: int = 0) -> ChangeValidator:
    """Return a validator for a deletion. `purge` skips the undo window."""

    def validate(row: Cluster) -> ValidatedChange:
        window = timedelta(seconds=0 if purge else max(settings.UNDO_WINDOW_SECONDS, min_window_seconds))
        deletion = {"lifecycle": Lifecycle.DELETED.value, "delete_after": now_of(row) + window}
        steps: tuple[StepKind, ...] = (StepKind.REMOVE, StepKind.FINISH_DELETION)
        if window:
            steps = (*_simulate_lifecycle(row, Lifecycle.SUSPENDED), StepKind.UNDO_WINDOW, *steps)
        if row.release.is_managed and row.former_engine_state == FormerState.STOPPING:
            steps = (StepKind.STOP_FORMER, *steps)
        interruption = rollouts.plan_interruption(row)
        changes = dict(describe_changes(row, deletion))
        if "lifecycle" in interruption.fields:
            changes["lifecycle"] = [interruption.fields["lifecycle"], Lifecycle.DELETED.value]
        fields = {**interruption.fields, **deletion}
        return ValidatedChange(OperationKind.DELETE, fields, changes, steps, warning=interruption.warning)

    return validate


def validate_undo_deletion(row: Cluster) -> ValidatedChange:
    lock_organization(row.organization_id)
    _require_quota_and_name(row)
    before = _lifecycle_before_deletion(row)
    fields: dict[str, Any] = {"delete_after": None, "start_attempts": 0, "start_after": None}
    if row.is_suspended_by_operator:
        fields["resumes_when_lifted"], before = before is Lifecycle.RUNNING, Lifecycle.SUSPENDED
    fields["lifecycle"] = before.value
    return ValidatedChange(
        OperationKind.UNDO_DELETION, fields, describe_changes(row, fields), _simulate_lifecycle(row, before)
    )


def _lifecycle_before_deletion(row: Cluster) -> Lifecycle:
    """Return the lifecycle from before the deletion, so that a suspended cluster comes back suspended."""
    deletion = Operation.objects.filter(cluster=row, kind=OperationKind.DELETE).latest("created_at")
    return Lifecycle(deletion.changes["lifecycle"][0])


def _simulate_lifecycle(row: Cluster, lifecycle: Lifecycle) -> tuple[StepKind, ...]:
    return forecast.list_steps(read.desired_of(row, lifecycle=lifecycle), read.last_observed(row))


def describe_changes(row: Cluster, fields: Mapping[str, Any]) -> Changes:
    """Return JSON-ready [before, after] pairs for the customer-visible fields that change."""
    pairs = {
        audit.key_of(row, name): [_to_json_value(getattr(row, name)), _to_json_value(value)]
        for name, value in fields.items()
        if name not in _INTERNAL_FIELDS
    }
    return {key: pair for key, pair in pairs.items() if pair[0] != pair[1]}


def _to_json_value(value: Any) -> Any:
    if isinstance(value, Model):
        return str(value.pk)
    return value.isoformat() if isinstance(value, datetime) else value


def now_of(row: Cluster) -> datetime:
    """Return the database time that was annotated on the locked row."""
    return cast(datetime, row.now)  # type: ignore[attr-defined]
