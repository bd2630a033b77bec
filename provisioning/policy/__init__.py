"""The one answer to "may this be done now?". Pure.

Services, the reconciler, the console and the operator site all ask here. Each `*_refusal` function returns the error
that says why not, or None. Rules on a request's arguments, such as a size or a name, are in `services.validating`.
"""

from __future__ import annotations

from common.errors import ControlPlaneError
from provisioning.policy.actions import (
    PAUSED_SECONDS,
    Reconciliation,
    action_refusal,
    maintenance_refusal,
    may_run_while_stalled,
    pause_refusal,
    waiting_reason,
)
from provisioning.policy.archives import (
    DEFAULT_ARCHIVE_DAYS,
    MAX_ARCHIVE_DAYS,
    TimeProblem,
    archive_refusal,
    archiving_refusal,
    format_instant,
    time_refusal,
)
from provisioning.policy.backups import (
    BackupUse,
    backup_refusal,
    is_backup_use_relevant,
    permission_for_backup,
)
from provisioning.policy.changes import (
    Change,
    OtherChange,
    change_refusal,
    is_change_relevant,
    job_types_refusal,
    permission_for_change,
    scopes_refusal,
)
from provisioning.policy.operations import (
    Control,
    can_undo,
    control_refusal,
    is_control_relevant,
    permission_for_control,
)
from provisioning.policy.rules import second_backup_refusal
from provisioning.policy.settings import destructive_settings
from provisioning.policy.workflows import release_refusal, view_refusal

__all__ = [
    "DEFAULT_ARCHIVE_DAYS",
    "MAX_ARCHIVE_DAYS",
    "PAUSED_SECONDS",
    "BackupUse",
    "Change",
    "Control",
    "OtherChange",
    "Reconciliation",
    "TimeProblem",
    "action_refusal",
    "archive_refusal",
    "archiving_refusal",
    "backup_refusal",
    "can_undo",
    "change_refusal",
    "control_refusal",
    "destructive_settings",
    "enforce",
    "format_instant",
    "is_backup_use_relevant",
    "is_change_relevant",
    "is_control_relevant",
    "job_types_refusal",
    "maintenance_refusal",
    "may_run_while_stalled",
    "pause_refusal",
    "permission_for_backup",
    "permission_for_change",
    "permission_for_control",
    "release_refusal",
    "scopes_refusal",
    "second_backup_refusal",
    "time_refusal",
    "view_refusal",
    "waiting_reason",
]


def enforce(refusal: ControlPlaneError | None) -> None:
    """Raise the refusal, if there is one."""
    if refusal is not None:
        raise refusal
