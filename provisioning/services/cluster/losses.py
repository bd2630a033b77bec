"""What a change deletes, leaves unguarded, or does not bring back. Previews show it.

A kind of operation names its `find_for_…` function in its declaration.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from django.db.models.functions import Now

from provisioning import policy
from provisioning.domain.cells import UPGRADE_FOR_MONITORS, monitors_need_one_cell
from provisioning.domain.enums import BackupState, StepKind
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports
from provisioning.domain.sizing import MIB_PER_GIB
from provisioning.models import Backup, Cluster, Operation, Size
from provisioning.policy.kinds import declaration_of
from provisioning.selectors.backups import surplus_backups
from provisioning.services.moves.warnings import describe_lost_labels, describe_move
from provisioning.services.rollouts import plan_interruption
from provisioning.services.validating.revocations import describe_revocation_limits
from provisioning.services.validating.validation import Changes
from tenants.services.departures import settled_after

_FIRST_KEEPING = FIRST_RELEASE_WITH[Feature.KEPT_HISTORY]
_VIEW_DATA = "finished instances, outside events, monitors, webhooks, exports and Kafka sources"
_RUNNING_INSTANCES = "Running instances lose their earlier timeline. They and their incidents may show a later start."
_SETTINGS_STAY = (
    "Monitors, outside events, webhooks, exports and Kafka sources stay as they are now, and do not come back if they "
    "were deleted."
)
_OFFSETS_STAY = "Sources do not read their records again."
_OFFSETS_OFFERED = (
    "After the restore, each Kafka source of messages offers to take the backup’s offsets, and to read again what the "
    "restore has taken back. To keep the order of its records, pause the source until you have accepted that."
)
_PAUSED = "A copy’s webhooks, exports and Kafka sources are paused until you resume them."
_SECRETS_STAY = "The cluster keeps its current secrets. Changed or deleted ones do not come back."
_SECRETS_COPIED = "The copy gets the backup’s secrets. Its connectors are off until you switch them on."
_CONVERSION_PAUSE = (
    "Commands, jobs, timers and the history pause while the data is copied to the new nodes, which takes longer with "
    "more data."
)
_NO_MONITORS = (
    "With this engine release, a cluster with several cells cannot have monitors. If it has any, the resize fails and "
    f"changes nothing. To keep them, first {UPGRADE_FOR_MONITORS}."
)
_DEPARTURES_REOPEN = (
    "Tasks may name former members again, as they did at the restored time. Those members’ departures are reopened, "
    "so that an admin can settle them again."
)
_OWN_ADDRESS = "The copy has its own address, and starts without credentials, a backup schedule and alert mails."


@dataclass(frozen=True, slots=True)
class Losses:
    """The sentences for a preview, and the number of existing backups that the change deletes."""

    warnings: Sequence[str] = ()
    backups: int = 0


def find_losses(operation: Operation, steps: Sequence[StepKind]) -> Losses:
    """Return what an operation that has not begun would lose."""
    hook = declaration_of(operation.kind).find_losses
    if hook is None or operation.cluster.drill_of_id is not None:
        return Losses()
    losses: Losses = hook(operation, steps)
    return losses


def find_for_settings(operation: Operation, _steps: Sequence[StepKind]) -> Losses:
    """Return the safeguards that new settings remove, and the backups that a new schedule deletes."""
    count = count_lost_backups(operation.cluster, operation.changes)
    effects = policy.destructive_settings(operation.changes, lost_backups=count).values()
    return Losses((*effects, *_describe_backups(count, "as new ones complete")), count)


def find_for_deletion(operation: Operation, steps: Sequence[StepKind]) -> Losses:
    """Return what no backup keeps. Without an undo window, the backups themselves are lost."""
    row = operation.cluster
    if StepKind.UNDO_WINDOW in steps:
        return Losses((*_describe_interrupted_rollout(row), *_describe_deletion(row, steps)))
    count = Backup.objects.filter(cluster=row.pk, state=BackupState.COMPLETED).count()
    return Losses(_describe_backups(count, "with the cluster"), count)


def find_for_restore(operation: Operation, _steps: Sequence[StepKind]) -> Losses:
    """Return what a restore in place does not bring back."""
    row = operation.cluster
    if not supports(row.release_id, Feature.VIEW) or not row.is_rolling_out:
        return Losses()
    secrets = (_SECRETS_STAY,) if supports(row.release_id, Feature.CONNECTORS) else ()
    offsets = _OFFSETS_OFFERED if supports(row.release_id, Feature.SOURCE_REWINDS) else _OFFSETS_STAY
    return Losses((*_describe_restore(row), offsets, *secrets, *_describe_departures(row)))


def find_for_creation(operation: Operation, _steps: Sequence[StepKind]) -> Losses:
    """Return how a cluster that is created from a backup differs from the original."""
    row = operation.cluster
    if row.data_source_id is None:
        return Losses()
    if _restores_history(row):
        lost = (_PAUSED, _SECRETS_COPIED)
    else:
        lost = (f"The copy lacks the original’s {_VIEW_DATA}.", _RUNNING_INSTANCES)
    return Losses((*lost, *_describe_messages(row), _OWN_ADDRESS, *_describe_departures(row)))


def find_for_resize(operation: Operation, _steps: Sequence[StepKind]) -> Losses:
    """Return what a larger layout pauses, and what a smaller disk deletes."""
    row, changes = operation.cluster, operation.changes
    if "plan_type" not in changes or not supports(row.release_id, Feature.VIEW):
        return Losses()
    return Losses((*_describe_growth(row, changes), *_describe_smaller_disk(row, *changes["plan_type"])))


def find_for_revocation(operation: Operation, _steps: Sequence[StepKind]) -> Losses:
    """Return what a revocation does not reach."""
    limits = describe_revocation_limits(operation.cluster)
    return Losses((limits,)) if limits else Losses()


def find_for_move(operation: Operation, steps: Sequence[StepKind]) -> Losses:
    """Return what a cluster leaves behind in its region."""
    target = operation.changes["region"][1]
    return Losses(describe_move(operation.cluster, target, is_recovery=StepKind.FENCE in steps))


def _restores_history(row: Cluster) -> bool:
    backup = row.data_source
    return backup is not None and all(supports(it.release_id, Feature.KEPT_HISTORY) for it in (row, backup))


def _describe_restore(row: Cluster) -> tuple[str, ...]:
    if _restores_history(row):
        return (
            "The history goes back to the restored time, with the finished instances that it had then.",
            _SETTINGS_STAY,
        )
    disks = "every node has" if supports(row.release_id, Feature.KEPT_HISTORY) else "node 0 has"
    return (
        f"This restore deletes the history, because the backup is from a release before {_FIRST_KEEPING}. No finished "
        "instances come back, not even those from before the restored time.",
        _RUNNING_INSTANCES,
        _SETTINGS_STAY,
        f"If {disks} lost its disk, outside events and these settings are gone.",
    )


def _describe_departures(row: Cluster) -> tuple[str, ...]:
    is_undone = row.data_source is not None and settled_after(row.organization_id, row.data_source.taken_at).exists()
    return (_DEPARTURES_REOPEN,) if is_undone else ()


def _describe_interrupted_rollout(row: Cluster) -> tuple[str, ...]:
    # The previewed deletion has ended the rollout in `row`, so only the stored row still shows it.
    stored = Cluster.objects.get(pk=row.pk)
    warning = plan_interruption(stored).warning
    return (warning,) if warning else ()


def _describe_deletion(row: Cluster, steps: Sequence[StepKind]) -> tuple[str, ...]:
    if not supports(row.release_id, Feature.VIEW):
        return ()
    if StepKind.TAKE_BACKUP in steps and supports(row.release_id, Feature.KEPT_HISTORY):
        return ()
    backups = Backup.objects.filter(cluster=row.pk, state=BackupState.COMPLETED)
    if any(supports(release, Feature.KEPT_HISTORY) for release in backups.values_list("release", flat=True)):
        return ()
    return (f"No backup has the cluster’s {_VIEW_DATA}. They are lost once the deletion is final.",)


def _describe_growth(row: Cluster, changes: Changes) -> tuple[str, ...]:
    pause = (_CONVERSION_PAUSE,) if "replication_factor" in changes else ()
    gets_second_cell = "cells" in changes and row.cells_with_data == 1
    monitors = (_NO_MONITORS,) if gets_second_cell and monitors_need_one_cell(row.release_id) else ()
    return (*pause, *monitors, *(_describe_messages(row) if "partitions" in changes else ()))


def _describe_messages(row: Cluster) -> tuple[str, ...]:
    homes = "partition 1" if row.message_partitions == 1 else f"partitions 1 to {row.message_partitions}"
    warning = (
        f"Only new instances use the added partitions. Messages stay on {homes}. So do the instances that are started "
        "by a message, with an idempotency key, in the console or with flowctl."
    )
    return (warning,) if row.desired_partitions > row.message_partitions else ()


def warn_of_room(operation: Operation) -> list[str]:
    """Say what a change means for automatic growth, and whether a backup's cluster has expanded its disk further."""
    row = operation.cluster
    changes = operation.changes
    warnings = []
    if "max_size" in changes and row.largest_size != row.size and row.size.replication_factor == 1:
        warnings.append("More memory needs a restart, which disconnects clients briefly and can come at any time.")
    if "plan_type" in changes and row.max_size is not None and not row.max_size.has_layout_of(row.size):
        warnings.append("The memory stops growing by itself, until you choose a largest size with the new layout.")
    if "disk_mib" in changes and row.is_below_disk_ceiling and changes["disk_mib"][1] >= row.max_disk_gib * MIB_PER_GIB:
        warnings.append(f"The disk stops growing by itself, until you raise its ceiling of {row.max_disk_gib:,} GiB.")
    has_ceiling = row.max_disk_gib or row.max_size_id
    if "release" in changes and has_ceiling and not supports(row.release_id, Feature.DISK_EXPANSION):
        warnings.append("On this release, the cluster does not grow by itself.")
    source = row.data_source if "data_source" in changes else None
    if source is not None and source.cluster.expanded_disk_mib > row.disk_mib:
        warnings.append(
            f"The backup’s cluster has {source.cluster.expanded_disk_mib:,} MiB of disk, this one {row.disk_mib:,}. "
            "The oldest finished instances and outside events are deleted if they do not fit into a quarter of that."
        )
    return warnings


def _describe_smaller_disk(row: Cluster, *sizes: str) -> tuple[str, ...]:
    old, new = (max(Size.objects.get(pk=slug).disk_mib, row.expanded_disk_mib) for slug in sizes)
    warning = (
        f"The disk shrinks from {old:,} to {new:,} MiB. The oldest finished instances and outside events are deleted "
        "if they no longer fit into a quarter of it."
    )
    return (warning,) if new < old else ()


def count_lost_backups(row: Cluster, changes: Changes) -> int:
    """Return how many scheduled backups lie beyond the number, or the time, that a changed schedule keeps."""
    kept_before, kept = changes.get("backups_kept", (row.backups_kept,) * 2)
    hours_before, hours = changes.get("backup_every_hours", (row.backup_every_hours,) * 2)
    is_faster = hours > 0 and (not hours_before or (hours < hours_before and kept * hours < kept_before * hours_before))
    if not is_faster:
        return len(surplus_backups(row, kept=kept)) if kept < kept_before else 0
    # The previous settings say nothing about the backups' ages, because they may be only a moment old.
    too_old = Backup.objects.filter(
        pk__in=surplus_backups(row, kept=0), created_at__lt=Now() - timedelta(hours=kept * hours)
    )
    # Such a schedule takes its first backup at once.
    return len(surplus_backups(row, kept=kept - 1).union(too_old.values_list("pk", flat=True)))


def warn_of_backup_labels(operation: Operation) -> tuple[str, ...]:
    """Warn if a backup's data goes to a region with fewer labels. Older clusters have not stored what they require."""
    row = operation.cluster
    if not declaration_of(operation.kind).reads_backup or row.data_source is None:
        return ()
    warning = describe_lost_labels(row.data_source.cluster.region, row.region)
    return (warning,) if warning else ()


def _describe_backups(count: int, when: str) -> tuple[str, ...]:
    return (f"{count} {'backup is' if count == 1 else 'backups are'} permanently deleted {when}.",) if count else ()
