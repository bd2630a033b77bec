"""Services that change clusters and operations, both on request and as the result of a reconciliation."""

from __future__ import annotations

from provisioning.services.backups import delete_backup
from provisioning.services.drills import drill_backup
from provisioning.services.former_engines import leave_alone
from provisioning.services.installation import note_act
from provisioning.services.receipts import note_receipt
from provisioning.services.trials import end_trial
from provisioning.services.turns import TurnOutcome, record_turn
from provisioning.services.wishes import (
    Preview,
    back_up_cluster,
    cancel_operation,
    create_cluster,
    delete_former_data,
    force_operation,
    preview,
    preview_backup_deletion,
    request_deletion,
    resize_cluster,
    restore_backup,
    restore_cluster,
    resume_cluster,
    retry_operation,
    revoke_access,
    start_on_new_engine,
    stop_former_engine,
    suspend_cluster,
    update_cluster,
    upgrade_cluster,
)

__all__ = [
    "Preview",
    "TurnOutcome",
    "back_up_cluster",
    "cancel_operation",
    "create_cluster",
    "delete_backup",
    "delete_former_data",
    "drill_backup",
    "end_trial",
    "force_operation",
    "leave_alone",
    "note_act",
    "note_receipt",
    "preview",
    "preview_backup_deletion",
    "record_turn",
    "request_deletion",
    "resize_cluster",
    "restore_backup",
    "restore_cluster",
    "resume_cluster",
    "retry_operation",
    "revoke_access",
    "start_on_new_engine",
    "stop_former_engine",
    "suspend_cluster",
    "update_cluster",
    "upgrade_cluster",
]
