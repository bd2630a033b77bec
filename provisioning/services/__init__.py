"""Services that change clusters and operations, both on request and as the result of a reconciliation."""

from __future__ import annotations

from provisioning.services.backups import delete_backup
from provisioning.services.cluster.clusters import (
    back_up_cluster,
    create_cluster,
    downgrade_cluster,
    request_deletion,
    resize_cluster,
    restore_backup,
    resume_cluster,
    revoke_access,
    suspend_cluster,
    undo_deletion,
    update_cluster,
    upgrade_cluster,
)
from provisioning.services.cluster.disks import expand_disk
from provisioning.services.cluster.operation_requests import cancel_operation, force_operation, retry_operation
from provisioning.services.cluster.points_in_time import create_cluster_as_of, restore_to_time
from provisioning.services.cluster.previews import Preview, preview, preview_backup_deletion
from provisioning.services.deletion_reports import record_deletion_report
from provisioning.services.drills import drill_backup
from provisioning.services.notifications.alert_mails import set_alert_mails
from provisioning.services.outcomes import ReconcileResult
from provisioning.services.reconcile_results import record_reconciliation
from provisioning.services.rollouts import commit_rollout
from provisioning.services.stale_database import record_action

__all__ = [
    "Preview",
    "ReconcileResult",
    "back_up_cluster",
    "cancel_operation",
    "commit_rollout",
    "create_cluster",
    "create_cluster_as_of",
    "delete_backup",
    "downgrade_cluster",
    "drill_backup",
    "expand_disk",
    "force_operation",
    "preview",
    "preview_backup_deletion",
    "record_action",
    "record_deletion_report",
    "record_reconciliation",
    "request_deletion",
    "resize_cluster",
    "restore_backup",
    "restore_to_time",
    "resume_cluster",
    "retry_operation",
    "revoke_access",
    "set_alert_mails",
    "suspend_cluster",
    "undo_deletion",
    "update_cluster",
    "upgrade_cluster",
]
