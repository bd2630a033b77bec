"""The buttons of a page. `provisioning.policy` decides which are shown, and gives the reason for a disabled one."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.urls import reverse

from common.errors import ControlPlaneError
from provisioning import policy, selectors
from provisioning.domain.enums import OperationKind
from provisioning.policy import BackupUse, Change, Control, OtherChange
from provisioning.policy.kinds import declaration_of
from provisioning.selectors import BackupDetail, ClusterDetail, OperationDetail, PointInTime
from tenants.actor import Actor

_PRIMARY, _DANGER = "main", "danger"

# Change -> element id, label, URL name and style, in the order of the page.
_Table = dict[Change, tuple[str, str, str, str]]

_CLUSTER_BUTTONS: _Table = {
    OperationKind.START_NEW_ENGINE: (
        "act-new-engine",
        "Start on the new engine",
        "cluster_start-on-new-engine",
        _PRIMARY,
    ),
    OperationKind.RECOVER: ("act-recover", "Recover", "cluster_recover", _PRIMARY),
    OperationKind.RESUME: ("act-resume", "Resume", "cluster_resume", _PRIMARY),
    OperationKind.UNDO_DELETION: ("act-restore", "Undo deletion", "cluster_restore", _PRIMARY),
    OperationKind.UPGRADE: ("act-upgrade", "Upgrade", "cluster_upgrade", _PRIMARY),
    OperationKind.DOWNGRADE: ("act-downgrade", "Downgrade", "cluster_downgrade", ""),
    OperationKind.RESIZE: ("act-resize", "Resize", "cluster_resize", ""),
    OperationKind.SUSPEND: ("act-suspend", "Suspend", "cluster_suspend", ""),
    OperationKind.REVOKE_ACCESS: ("act-revoke", "Revoke access", "cluster_revoke-access", ""),
    OperationKind.DELETE: ("act-delete", "Delete", "cluster_delete", _DANGER),
}
_SIZE_BUTTONS: _Table = {
    **{
        change: _CLUSTER_BUTTONS[change]
        for change in (OperationKind.RESIZE, OperationKind.UPGRADE, OperationKind.DOWNGRADE)
    },
    OperationKind.EXPAND_DISK: ("act-expand-disk", "Expand disk", "cluster_expand-disk", ""),
    OtherChange.SCHEDULE: ("act-growth", "Set automatic growth", "cluster_growth", ""),
    OperationKind.MOVE: ("act-move", "Move to another region", "cluster_move", ""),
}
_FORMER_ENGINE_BUTTONS: _Table = {
    OperationKind.STOP_FORMER: ("act-stop-former", "Stop the former engine", "cluster_stop-former-engine", _DANGER),
    OperationKind.DELETE_FORMER: ("act-delete-former", "Delete old data", "cluster_delete-former-data", _DANGER),
}
_BACK_UP_BUTTON: _Table = {OperationKind.BACK_UP: ("back-up", "Back up now", "cluster_back_up", _PRIMARY)}
_BACKUP_BUTTONS = {
    BackupUse.TEST: ("act-drill", "Test restore", "backup_drill", _PRIMARY),
    BackupUse.COPY: ("act-copy", "Create cluster from backup", "cluster_new", ""),
    BackupUse.RESTORE: ("act-restore", "Restore to cluster", "backup_restore", ""),
    BackupUse.DELETE: ("act-delete", "Delete", "backup_delete", _DANGER),
}
_OPERATION_BUTTONS = {
    Control.RETRY: ("Retry now", _PRIMARY),
    Control.CANCEL: ("Cancel operation", ""),
    Control.FORCE: ("Force delete", _DANGER),
}


@dataclass(frozen=True, slots=True)
class Button:
    """A link to a confirmation page, or with `is_post` a form that acts at once. A `refusal` disables it."""

    id: str
    label: str
    url: str
    style: str
    refusal: str = ""
    is_post: bool = False


def may_request(detail: ClusterDetail, actor: Actor, change: Change) -> bool:
    """Return whether a page offers this change to the actor, enabled or not."""
    is_permitted = policy.permission_for_change(change) in actor.permissions
    return is_permitted and policy.is_change_relevant(change, detail.situation)


def for_cluster(detail: ClusterDetail, actor: Actor) -> list[Button]:
    """Return the buttons of a cluster's overview. One query."""
    return _with_choice(_CLUSTER_BUTTONS, detail, actor)


def for_size_and_release(detail: ClusterDetail, actor: Actor) -> list[Button]:
    """Return the buttons that change a cluster's size, release or region. One query."""
    return _with_choice(_SIZE_BUTTONS, detail, actor)


def _with_choice(table: _Table, detail: ClusterDetail, actor: Actor) -> list[Button]:
    has_choice: dict[Change, object] = {
        OperationKind.UPGRADE: detail.upgrades,
        OperationKind.DOWNGRADE: detail.downgrades,
        OperationKind.RESIZE: selectors.sizes_for(detail.row),
    }
    table = {change: entry for change, entry in table.items() if has_choice.get(change, True)}
    return _for_changes(table, detail, actor)


def for_former_engine(detail: ClusterDetail, actor: Actor) -> list[Button]:
    """Return the buttons that stop a former engine and delete its data."""
    return _for_changes(_FORMER_ENGINE_BUTTONS, detail, actor)


def for_backups(detail: ClusterDetail, actor: Actor) -> list[Button]:
    """Return the button that backs up a cluster."""
    return _for_changes(_BACK_UP_BUTTON, detail, actor)


def for_archive(detail: ClusterDetail, actor: Actor) -> list[Button]:
    """Return the button that leads to the setting of point-in-time recovery."""
    label = "Change or turn off" if detail.situation.is_archiving else "Turn on"
    return _for_changes({OperationKind.SET_ARCHIVE: ("act-archive", label, "cluster_archive", "")}, detail, actor)


def for_point_in_time(point: PointInTime, actor: Actor) -> list[Button]:
    """Return the buttons for a time that can be restored. A deleted cluster can only be copied."""
    cluster_id, situation, change = point.source.row.pk, point.source.situation, OperationKind.RESTORE_BACKUP
    buttons = []
    if policy.permission_for_backup(BackupUse.COPY) in actor.permissions:
        buttons.append(Button("act-copy", "Create copy as of this time", copy_url(cluster_id, point.as_of), _PRIMARY))
    if policy.permission_for_change(change) in actor.permissions and policy.is_change_relevant(change, situation):
        url = reverse("console:time_restore", args=[cluster_id], query={"as_of": policy.format_instant(point.as_of)})
        refusal = _message(policy.change_refusal(change, situation))
        buttons.append(Button("act-restore", "Restore to this time", url, _DANGER, refusal))
    return buttons


def copy_url(cluster_id: UUID, as_of: datetime) -> str:
    """Return the address of the form that creates a copy of a cluster as of a time."""
    return reverse("console:cluster_new", query={"from_cluster": cluster_id, "as_of": policy.format_instant(as_of)})


def _for_changes(table: _Table, detail: ClusterDetail, actor: Actor) -> list[Button]:
    return [
        Button(
            element,
            label,
            reverse(f"console:{page}", args=[detail.row.pk]),
            style,
            _message(policy.change_refusal(change, detail.situation)),
            is_post=change is OperationKind.BACK_UP,
        )
        for change, (element, label, page, style) in table.items()
        if may_request(detail, actor, change)
    ]


def for_backup(detail: BackupDetail, actor: Actor) -> list[Button]:
    """Return the buttons of a backup's page. Its “Restore to cluster” means the backup's own cluster."""
    backup, cluster = selectors.load_backup_situation(detail.row), selectors.load_situation(detail.row.cluster)
    buttons = []
    for use, (element, label, page, style) in _BACKUP_BUTTONS.items():
        if policy.permission_for_backup(use) not in actor.permissions or not policy.is_backup_use_relevant(use, backup):
            continue
        refusal = policy.backup_refusal(use, backup)
        if use is BackupUse.RESTORE:
            if not policy.is_change_relevant(OperationKind.RESTORE_BACKUP, cluster):
                continue
            refusal = refusal or policy.change_refusal(OperationKind.RESTORE_BACKUP, cluster)
        url = (
            reverse(f"console:{page}", query={"from_backup": detail.row.pk})
            if use is BackupUse.COPY
            else reverse(f"console:{page}", args=[detail.row.pk])
        )
        buttons.append(Button(element, label, url, style, _message(refusal), is_post=use is BackupUse.TEST))
    return buttons


def for_operation(operation: OperationDetail, actor: Actor, is_on_cluster_page: bool = False) -> list[Button]:
    """Return the buttons of an operation."""
    situations = operation.situation, operation.cluster_situation
    # The cluster's own “Undo deletion” does the same, with a preview.
    is_cancel_redundant = is_on_cluster_page and declaration_of(operation.kind).deletes_cluster
    buttons = [
        Button(
            f"{control}-{operation.id}",
            label,
            reverse(f"console:operation_{control}", args=[operation.id]),
            style,
            _message(policy.control_refusal(control, *situations)),
            is_post=control is not Control.FORCE,
        )
        for control, (label, style) in _OPERATION_BUTTONS.items()
        if policy.permission_for_control(control, *situations) in actor.permissions
        and policy.is_control_relevant(control, *situations)
        and not (control is Control.CANCEL and is_cancel_redundant)
    ]
    details = Button(f"open-{operation.id}", "Details", reverse("console:operation", args=[operation.id]), "")
    return [*buttons, details] if is_on_cluster_page else buttons


def leading(buttons: Iterable[Button]) -> list[Button]:
    """Return the buttons that stand beside the menu “More” instead of in it: the main ones that are enabled."""
    return [button for button in buttons if button.style == _PRIMARY and not button.refusal]


def by_refusal(buttons: Iterable[Button]) -> dict[str, list[Button]]:
    """Group the disabled buttons by their reason, so that a page states each reason once."""
    groups: dict[str, list[Button]] = {}
    for button in buttons:
        if button.refusal:
            groups.setdefault(button.refusal, []).append(button)
    return groups


def _message(refusal: ControlPlaneError | None) -> str:
    return refusal.message if refusal else ""
