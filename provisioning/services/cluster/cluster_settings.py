"""Validate a change of a cluster's settings."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from datetime import timedelta
from typing import Any

from common.errors import NotPermitted
from provisioning import forecast, policy
from provisioning import selectors as read
from provisioning.domain.enums import (
    OperationKind,
    StepKind,
)
from provisioning.domain.spec import Lifecycle
from provisioning.errors import SuspendedByOperator
from provisioning.models import Cluster
from provisioning.services.cluster.losses import count_lost_backups
from provisioning.services.validating.ceilings import clean_ceilings
from provisioning.services.validating.sleep_settings import SleepSettings, sleep_fields
from provisioning.services.validating.validation import (
    Changes,
    ChangeValidator,
    ValidatedChange,
    describe_changes,
    now_of,
    parse_stage,
    require_bounds,
    require_free_name,
)
from tenants.actor import Actor
from tenants.naming import clean_name
from tenants.roles import Permission
from tenants.services.organizations import lock_organization
from tenants.tags import (
    clean_tags,
    format_tags,
)


@dataclass(frozen=True, slots=True)
class Schedule:
    """A cluster's backup interval, retention count and restore test interval. None leaves a value unchanged."""

    backup_every_hours: int | None = None
    backups_kept: int | None = None
    drill_every_days: int | None = None


def validate_update(
    actor: Actor,
    name: str | None,
    stage: str | None,
    is_protected: bool | None,
    schedule: Schedule = Schedule(),
    archive_days: int | None = None,
    *,
    recovers_automatically: bool | None = None,
    tags: Mapping[str, str] | None = None,
    max_disk_gib: int | None = None,
    max_size: str | None = None,
    sleep: SleepSettings = SleepSettings(),  # noqa: B008 - immutable
) -> ChangeValidator:
    """Return a validator for changing settings. None leaves a setting unchanged."""

    def validate(row: Cluster) -> ValidatedChange:
        fields: dict[str, Any] = _schedule_fields(row, schedule) | clean_ceilings(row, max_disk_gib, max_size)
        if name is not None and (cleaned := clean_name(name)) != row.name:
            lock_organization(row.organization_id)
            require_free_name(row.organization_id, cleaned)
            fields["name"] = cleaned
        if stage is not None and parse_stage(stage) != row.stage:
            actor.require_stage(stage)
            fields["stage"] = parse_stage(stage).value
        if is_protected is not None:
            fields["is_protected"] = is_protected
        if recovers_automatically is not None:
            fields["recovers_automatically"] = recovers_automatically
        if archive_days is not None and archive_days != row.archive_days:
            require_bounds("archive_days", archive_days)
            fields |= {"archive_days": archive_days, "cleanup_due_at": now_of(row)}
        fields |= sleep_fields(actor, row, sleep, describe_changes(row, fields))
        changes = describe_changes(row, fields)
        if tags is not None and (new_tags := clean_tags(tags.items())) != row.tags:
            fields["tags"] = new_tags
            changes = {**changes, "tags": [format_tags(row.tags), format_tags(new_tags)]}
        _require_right_to_delete(actor, row, changes)
        if archive_days is not None and bool(archive_days) != bool(row.archive_days):
            steps = _validate_archive_switch(row, archive_days)
            return ValidatedChange(OperationKind.SET_ARCHIVE, fields, changes, steps)
        return ValidatedChange(OperationKind.UPDATE, fields, changes, steps=())

    return validate


def _require_right_to_delete(actor: Actor, row: Cluster, changes: Changes) -> None:
    effects = policy.destructive_settings(changes, lost_backups=count_lost_backups(row, changes))
    for field, effect in effects.items():
        try:
            actor.require(Permission.CLUSTERS_DELETE)
        except NotPermitted as error:
            message = f"{effect} That needs the right to delete clusters. {error.message}"
            raise NotPermitted(message, field=field, **error.details) from None
        if row.is_suspended_by_operator and field in ("archive_days", "backups_kept"):
            raise SuspendedByOperator(
                f"{effect} An operator has suspended this cluster, so its data is kept.", field=field
            )


def _validate_archive_switch(row: Cluster, archive_days: int) -> tuple[StepKind, ...]:
    """Return the steps that turn archiving on or off. Only the locked row shows that an update is such a change."""
    policy.enforce(policy.change_refusal(OperationKind.SET_ARCHIVE, read.load_situation(row, now_of(row))))
    before, previous = read.last_observed(row), row.archive_days
    row.archive_days = archive_days
    steps = forecast.list_steps(read.desired_of(row, lifecycle=Lifecycle(row.lifecycle)), before)
    row.archive_days = previous
    return steps


def _schedule_fields(row: Cluster, schedule: Schedule) -> dict[str, Any]:
    """Return the fields for a new schedule. The first backup is due now, the first restore test after one interval."""
    fields: dict[str, Any] = {}
    for field, value in asdict(schedule).items():
        if value is not None and value != getattr(row, field):
            require_bounds(field, value)
            fields[field] = value
    # A longer interval takes no extra backup. Each would push out an old one, without the right to delete it.
    if (hours := fields.get("backup_every_hours")) is not None and not 0 < row.backup_every_hours < hours:
        fields["backup_due_at"] = now_of(row) if hours else None
    if (days := fields.get("drill_every_days")) is not None:
        fields["drill_due_at"] = now_of(row) + timedelta(days=days) if days else None
    return fields
