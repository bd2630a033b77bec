"""Display labels and marks for states, shared by all pages.

A mark is a class of `.state`: runs, moves (in progress), waits (for somebody), stops (failed), done, or "" (off).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from console.times import format_time
from provisioning.conditions import TEXTS
from provisioning.domain.enums import (
    BackupReason,
    BackupState,
    Condition,
    ConditionStatus,
    ConditionType,
    OperationState,
    Phase,
    StepState,
)
from provisioning.domain.releases import version_order
from provisioning.domain.verdicts import Verdict
from provisioning.errors import InMaintenance
from provisioning.policy.kinds import KINDS, declaration_of, title_of_kind
from provisioning.selectors import BackupDetail, ClusterDetail, OperationDetail
from tenants.roles import Permission, Role


@dataclass(frozen=True, slots=True)
class Label:
    """Display text and its mark."""

    text: str
    mark: str = ""


# Keyed by value, so a stored string works like its enum member. Members with the same value share a label, such as a
# failed backup and a failed operation.
LABELS: dict[str, Label] = {
    Phase.CREATING: Label("Creating", "moves"),
    Phase.UPDATING: Label("Updating", "moves"),
    Phase.HEALTHY: Label("Healthy", "runs"),
    Phase.DEGRADED: Label("Degraded", "waits"),
    Phase.UNHEALTHY: Label("Unhealthy", "stops"),
    Phase.SUSPENDING: Label("Suspending", "moves"),
    Phase.SUSPENDED: Label("Suspended"),
    Phase.RESUMING: Label("Resuming", "moves"),
    Phase.DELETION_SCHEDULED: Label("Deletion scheduled", "waits"),
    Phase.DELETING: Label("Deleting", "moves"),
    Phase.DELETED: Label("Deleted"),
    Verdict.PROGRESSING: Label("In progress", "moves"),
    Verdict.SLOW: Label("Slower than usual", "waits"),
    Verdict.STUCK: Label("Stuck", "stops"),
    Verdict.NEEDS_YOU: Label("Action required", "waits"),
    Verdict.NEEDS_US: Label("Waiting for operator", "waits"),
    OperationState.PENDING: Label("Queued", "moves"),
    OperationState.RUNNING: Label("In progress", "moves"),
    OperationState.SUCCEEDED: Label("Completed", "done"),
    OperationState.FAILED: Label("Failed", "stops"),
    OperationState.CANCELLED: Label("Cancelled"),
    **{kind: Label(declared.title) for kind, declared in KINDS.items()},
    BackupState.PENDING: Label("In progress", "moves"),
    BackupState.COMPLETED: Label("Completed", "done"),
    BackupState.REMOVING: Label("Deleting", "moves"),
    BackupState.REMOVED: Label("Deleted"),
    BackupReason.MANUAL: Label("Manual"),
    BackupReason.SCHEDULED: Label("Scheduled"),
    BackupReason.BEFORE_UPGRADE: Label("Before upgrade"),
    BackupReason.FOR_MOVE: Label("For a move"),
    BackupReason.BEFORE_DOWNGRADE: Label("Before downgrade"),
    BackupReason.POINT_IN_TIME: Label("Point in time"),
    Role.OWNER: Label("Owner"),
    Role.ADMIN: Label("Admin"),
    Role.DEVELOPER: Label("Developer"),
    Role.BILLING: Label("Billing"),
    Role.VIEWER: Label("Viewer"),
    Role.TASK_WORKER: Label("Task worker"),
    Permission.ORGANIZATION_READ: Label("View the organization"),
    Permission.MEMBERS_READ: Label("View members"),
    Permission.CLUSTERS_READ: Label("View clusters"),
    Permission.CLUSTERS_WRITE: Label("Create and change clusters"),
    Permission.CLUSTERS_DELETE: Label("Delete clusters and their data"),
    Permission.CREDENTIALS_READ: Label("View credentials"),
    Permission.CREDENTIALS_WRITE: Label("Manage cluster credentials"),
    Permission.WORKFLOWS_READ: Label("View workflows"),
    Permission.VARIABLES_READ: Label("View variables"),
    Permission.WORKFLOWS_WRITE: Label("Act on workflows"),
    Permission.MODELS_WRITE: Label("Deploy and delete models"),
    Permission.TASKS_WORK: Label("Work on tasks"),
    Permission.TASKS_MANAGE: Label("Manage all tasks"),
    Permission.WEBHOOKS_READ: Label("View the organization’s webhooks"),
    Permission.WEBHOOKS_WRITE: Label("Manage the organization’s webhooks"),
    Permission.AUDIT_READ: Label("View the audit trail"),
    Permission.BILLING_READ: Label("View usage, invoices and budgets"),
    Permission.BILLING_WRITE: Label("Manage the budget, billing details and payments"),
    Permission.ORGANIZATION_UPDATE: Label("Change the organization"),
    Permission.MEMBERS_WRITE: Label("Manage members and groups"),
    Permission.API_CREDENTIALS_WRITE: Label("Create API credentials that end with this one"),
}

# Step states have their own labels, because they share values with operation states but are shown differently.
_STEPS: dict[StepState, Label] = {
    StepState.PENDING: Label("Queued"),
    StepState.RUNNING: Label("In progress", "moves"),
    StepState.DONE: Label("Completed", "done"),
    StepState.FAILED: Label("Failed", "stops"),
    StepState.SKIPPED: Label("Skipped"),
}

# Cluster fields whose changes are shown. The others are ids or are derived from these.
_FIELDS = {
    "name": "Name",
    "stage": "Stage",
    "tags": "Tags",
    "plan_type": "Size",
    "disk_mib": "Disk in MiB",
    "max_disk_gib": "Largest disk in GiB",
    "max_size": "Largest size",
    "partitions": "Partitions",
    "replication_factor": "Replication factor",
    "cells": "Cells",
    "release": "Engine release",
    "region": "Region",
    "recovers_automatically": "Recovers automatically",
    "is_protected": "Protected",
    "sleeps_when_unused": "Sleeps when unused",
    "sleeps_with_webhooks": "Sleeps with webhooks",
    "is_sleep_confirmed": "Sleep confirmed",
    "backup_every_hours": "Hours between backups",
    "backups_kept": "Scheduled backups kept",
    "drill_every_days": "Days between restore tests",
    "archive_days": "Days of log archive",
    "as_of": "Data as of",
}

# What an archive counts, in the order of the page.
_COUNTS = {
    "instances": "Running instances",
    "jobs": "Open jobs",
    "timers": "Timers",
    "subscriptions": "Waits for messages",
    "incidents": "Open incidents",
    "processes": "Process versions",
}

# Titles for the audit keys whose stored spelling differs from the name that users know.
_AUDIT_FIELDS = _FIELDS | {
    "access_epoch": "Access tokens",
    "data_epoch": "Data",
    "data_source": "From the backup",
    "lifecycle": "State",
    "hold": "Pause reason",
}

_Names = Mapping[str, Mapping[str, str]]
_EMPTY: tuple[object, ...] = (None, "", [])

ROLE_DESCRIPTIONS = {
    Role.OWNER: "Full access, including transferring ownership. Each organization has exactly one owner.",
    Role.ADMIN: "Full access, except transferring ownership.",
    Role.DEVELOPER: "Manages clusters and their credentials. Cannot delete clusters or manage members.",
    Role.BILLING: "Sees usage, invoices, clusters and members. Manages payment, billing details and the budget.",
    Role.VIEWER: "Read-only access to clusters, credentials and members.",
    Role.TASK_WORKER: "Works on their own tasks and those of their groups. Sees nothing else.",
}

STAGE_LABELS = {
    "dev": "Development",
    "test": "Testing",
    "stage": "Staging",
    "prod": "Production",
}


def label_for(value: Any) -> Label:
    """Return the label of a state, verdict, kind, role or scope. Unknown values are capitalized.

    For a cluster, operation or backup, return the label of its status.
    """
    if isinstance(value, ClusterDetail):
        is_planned = value.phase is Phase.UNHEALTHY and value.row.region.maintenance_since is not None
        return Label("In maintenance", "waits") if is_planned else label_for(value.phase)
    if isinstance(value, OperationDetail):
        is_planned = waits_for_maintenance(value)
        # A failure that cannot be retried waits for nobody.
        verdict = value.verdict if value.is_open or value.can_retry else None
        return Label("Paused for maintenance", "waits") if is_planned else label_for(verdict or value.state)
    if isinstance(value, BackupDetail):
        if value.is_damaged:
            return Label("Damaged", "stops")
        return label_for(OperationState.CANCELLED if value.is_cancelled else value.row.state)
    if isinstance(value, StepState):
        return _STEPS[value]
    return LABELS.get(str(value)) or Label(str(value).replace("_", " ").capitalize())


def waits_for_maintenance(operation: OperationDetail) -> bool:
    """Return whether an operation is paused until its region's maintenance ends."""
    return operation.is_open and operation.error_code == InMaintenance.code


def release_direction(row: Any) -> str:
    """Return what a cluster is doing that moves from its previous release to its desired one."""
    return "downgrading" if version_order(row.release_id) < version_order(row.previous_release_id) else "upgrading"


def title_of(kind: str, changes: Mapping[str, Sequence[Any]], *, is_drill: bool = False) -> str:
    """Return the title of an operation of this kind with these changes."""
    declared = declaration_of(kind)
    if is_drill and declared.title_in_restore_test:
        return declared.title_in_restore_test
    return declared.refine_title(changes) or title_of_kind(kind)


def operation_title(operation: OperationDetail) -> str:
    """Return an operation's title. Restore tests and rollbacks have their own titles."""
    return title_of(operation.kind, operation.changes, is_drill=operation.drill_of is not None)


def changes_of(changes: Mapping[str, Sequence[Any]], names: _Names | None = None) -> list[tuple[str, str]]:
    """Return the title and "before → after" of each changed cluster field."""
    changes = _make_readable(changes, names)
    return [(title, _before_and_after(*changes[name])) for name, title in _FIELDS.items() if name in changes]


def audited_changes_of(changes: Mapping[str, Sequence[Any]], names: _Names | None = None) -> list[tuple[str, str]]:
    """Return the title and "before → after" of each audit event field that had or has a value."""
    return [
        (_AUDIT_FIELDS.get(name) or name.removeprefix("is_").replace("_", " ").capitalize(), _before_and_after(*pair))
        for name, pair in _make_readable(changes, names).items()
        if any(value not in _EMPTY for value in pair)
    ]


def _make_readable(changes: Mapping[str, Sequence[Any]], names: _Names | None) -> Mapping[str, Sequence[Any]]:
    """Replace slugs by names, and counters by what their change means."""
    known: _Names = {"stage": STAGE_LABELS, "role": {it.value: label_for(it).text for it in Role}, **(names or {})}
    readable = {key: [known.get(key, {}).get(str(it), it) for it in pair] for key, pair in changes.items()}
    for key in changes.keys() & {"as_of", "delete_after", "made_at"}:
        readable[key] = [text and format_time(datetime.fromisoformat(text)) for text in changes[key]]
    if "access_epoch" in changes:
        readable["access_epoch"] = [None, "revoked"]
    if "data_epoch" in changes:
        before, after = (int(number or 0) for number in changes["data_epoch"])
        readable["data_epoch"] = [None, "rolled back" if after < before else "restored"]
    return readable


def figures_of(counts: Any) -> list[tuple[str, str]]:
    """Return the title and number of each thing that was running at a point in time."""
    return [(title, f"{getattr(counts, name):,}") for name, title in _COUNTS.items()]


def _before_and_after(before: Any, after: Any) -> str:
    return _format_value(after) if before is None else f"{_format_value(before)} → {_format_value(after)}"


def _format_value(value: Any) -> str:
    if value in _EMPTY:
        return "none"
    if isinstance(value, list):
        return ", ".join(label_for(item).text if item in list(Permission) else str(item) for item in value)
    return ("yes" if value else "no") if isinstance(value, bool) else str(value)


def format_hour_interval(hours: int) -> str:
    """Format a backup interval, such as "Every day" or "Every 6 hours"."""
    return _format_interval(hours, {0: "Manual only", 1: "Every hour", 24: "Every day", 168: "Every week"}, "hours")


def format_day_interval(days: int) -> str:
    """Format a restore test interval."""
    return _format_interval(days, {0: "Manual only", 1: "Every day", 7: "Every week"}, "days")


def format_days(days: int) -> str:
    """Format a number of days, such as "1 day" or "7 days"."""
    return count_of(days, "day")


def _format_interval(count: int, named: Mapping[int, str], unit: str) -> str:
    return named.get(count) or f"Every {count} {unit}"


def format_layout(nodes: int, partitions: int, replication_factor: int, cells: int = 1) -> str:
    """Format a layout, such as "3 nodes, 3 partitions, replication factor 3"."""
    parts = [count_of(nodes, "node"), count_of(partitions, "partition")]
    if cells > 1:
        parts[0] += f" in {cells} cells"
    return ", ".join(parts if replication_factor == 1 else [*parts, f"replication factor {replication_factor}"])


def format_mebibytes(mebibytes: int) -> str:
    """Format an amount of memory or disk, such as "512 MiB" or "1.5 GiB"."""
    return f"{mebibytes} MiB" if mebibytes < 1024 else f"{round(mebibytes / 1024, 1):g} GiB"


def count_of(count: int, noun: str) -> str:
    """Return "1 job" or "1,200 jobs"."""
    return f"{count:,} {noun}{'' if count == 1 else 'es' if noun.endswith('s') else 's'}"


def format_duration(seconds: float) -> str:
    """Format seconds as 0.4 s, 12 s, 2 min 5 s, 1 h 3 min or 2 days 23 h."""
    if seconds < 10:
        return f"{seconds:.1f} s"
    whole = round(seconds)
    if whole < 60:
        return f"{whole} s"
    minutes, rest = divmod(whole, 60)
    if minutes < 60:
        return f"{minutes} min {rest} s" if rest else f"{minutes} min"
    hours, minutes = divmod(minutes, 60)
    if hours < 48:
        return f"{hours} h {minutes} min" if minutes else f"{hours} h"
    days, hours = divmod(hours, 24)
    return f"{days} days {hours} h" if hours else f"{days} days"


@dataclass(frozen=True, slots=True)
class ConditionRow:
    """A condition prepared for display."""

    title: str
    value: str
    mark: str
    detail: str
    since: str


def condition_rows(conditions: Sequence[Condition], already_shown: Collection[str] = ()) -> list[ConditionRow]:
    """Return rows for the conditions that a healthy cluster would not have, without messages that are already shown."""
    rows, shown = [], set(already_shown)
    for condition in conditions:
        if TEXTS[condition.type].is_normal(condition.status):
            continue
        row = _condition_row(condition)
        rows.append(replace(row, detail="") if row.detail in shown else row)
        shown.add(row.detail)
    return rows


def _condition_row(condition: Condition) -> ConditionRow:
    text = TEXTS[condition.type]
    mark = "waits" if condition.status is ConditionStatus.UNKNOWN else ""
    if condition.type is ConditionType.STALLED and condition.status is ConditionStatus.TRUE:
        mark = "stops"
    return ConditionRow(text.title, text.of(condition.status), mark, condition.message, condition.last_transition_at)
