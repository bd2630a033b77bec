"""Validate requests that concern a former engine. As in `validation`, each validator runs under the row lock."""

from __future__ import annotations

from copy import copy
from typing import Any

from billing import entitlements
from provisioning import selectors as read
from provisioning.domain.enums import FormerState, OperationKind, StepKind
from provisioning.domain.spec import Lifecycle
from provisioning.errors import InvalidSpec
from provisioning.models import Cluster, Size
from provisioning.services.validating import limits, validation
from provisioning.services.validating.validation import ChangeValidator, ValidatedChange
from tenants.services.organizations import lock_organization

# An upgrade or restore of the former engine is neither completed nor rolled back.
_NO_ROLLOUT = {"previous_release": None, "is_rolling_out": False, "rollout_deadline": None}
_SUSPENDED = {"lifecycle": Lifecycle.SUSPENDED.value}


def validate_stop(row: Cluster) -> ValidatedChange:
    """Validate a request to stop the former engine permanently."""
    if not row.is_observe_only:
        return ValidatedChange(OperationKind.STOP_FORMER, {}, {}, steps=())
    changes = {"former_engine": [None, FormerState.STOPPED.value], **validation.describe_changes(row, _SUSPENDED)}
    return ValidatedChange(OperationKind.STOP_FORMER, _stop_fields(row) | _SUSPENDED, changes, _stop_steps(row))


def validate_data_deletion(row: Cluster) -> ValidatedChange:
    """Validate deleting a stopped former engine's data, before or after the move to the new engine."""
    if row.former_engine_state in (FormerState.DELETING, FormerState.DELETED):
        return ValidatedChange(OperationKind.DELETE_FORMER, {}, {}, steps=())
    fields: dict[str, Any] = {"former_engine_state": FormerState.DELETING.value}
    if not row.release.is_managed:
        fields |= _NO_ROLLOUT | _SUSPENDED
    changes = {"former_engine": [FormerState.STOPPED.value, FormerState.DELETED.value]}
    return ValidatedChange(OperationKind.DELETE_FORMER, fields, changes, (StepKind.DELETE_FORMER,))


def validate_new_engine_start(size_slug: str) -> ChangeValidator:
    """Return a validator for starting empty on the channel's default release. An empty `size_slug` keeps the size."""

    def validate(row: Cluster) -> ValidatedChange:
        if row.release.is_managed:
            return ValidatedChange(OperationKind.START_NEW_ENGINE, {}, {}, steps=())
        _require_release_and_quota(row)
        size = _choose_size(row, size_slug)
        limits.require_capacity(row.organization_id, entitlements.plan_of(row.organization_id), size, 0)
        visible = {
            "release": row.channel.default_release,
            "size": size,
            "partitions": size.partitions,
            "lifecycle": Lifecycle.RUNNING.value,
        }
        empty: dict[str, Any] = {
            "timeline": 0,
            "data_source": None,
            "was_healthy": False,
            "conditions": [],
            "endpoint_rest": "",
        }
        fields = _stop_fields(row) | visible | empty | {"former_engine_release": row.release_id}
        steps = (*_stop_steps(row), *validation.simulate_creation(_copy_with(row, fields)))
        return ValidatedChange(OperationKind.START_NEW_ENGINE, fields, validation.describe_changes(row, visible), steps)

    return validate


def validate_deletion(purge: bool) -> ChangeValidator:
    """Return a validator for deleting the cluster. The undo window keeps the data, but the engine stops permanently."""

    def validate(row: Cluster) -> ValidatedChange:
        deletion = validation.validate_deletion(purge)(_copy_with(row, _NO_ROLLOUT | _SUSPENDED))
        changes = {**deletion.changes, "lifecycle": [row.lifecycle, Lifecycle.DELETED.value]}
        return ValidatedChange(
            deletion.kind, {**deletion.fields, **_stop_fields(row)}, changes, (*_stop_steps(row), *deletion.steps)
        )

    return validate


def validate_undo_deletion(row: Cluster) -> ValidatedChange:
    """Validate undoing a deletion. No engine is started, so the plan's cluster limit is not checked."""
    lock_organization(row.organization_id)
    validation.require_free_name(row.organization_id, row.name)
    runs = row.is_observe_only and row.former_engine_runs
    fields = {"lifecycle": (Lifecycle.RUNNING if runs else Lifecycle.SUSPENDED).value, "delete_after": None}
    return ValidatedChange(OperationKind.UNDO_DELETION, fields, validation.describe_changes(row, fields), steps=())


def _stop_fields(row: Cluster) -> dict[str, Any]:
    return _NO_ROLLOUT | {"former_engine_state": row.former_engine_state or FormerState.STOPPING.value}


def _stop_steps(row: Cluster) -> tuple[StepKind, ...]:
    needs_stop = row.former_engine_state in (FormerState.UNTOUCHED, FormerState.STOPPING)
    return (StepKind.STOP_FORMER,) if needs_stop else ()


def _copy_with(row: Cluster, fields: dict[str, Any]) -> Cluster:
    """Return an in-memory copy of the row with these fields set. The copy is never saved."""
    other = copy(row)
    for name, value in fields.items():
        setattr(other, name, value)
    return other


def _require_release_and_quota(row: Cluster) -> None:
    validation.require_managed_release(row.channel.default_release, row.channel)
    lock_organization(row.organization_id)
    used = Cluster.objects.for_organization(row.organization_id).counted().count()
    entitlements.require_below(entitlements.plan_of(row.organization_id).max_clusters, used=used, resource="clusters")


def _choose_size(row: Cluster, slug: str) -> Size:
    sizes = {size.slug: size for size in read.sizes_on_new_engine(row)}
    slug = slug or row.size_id
    if slug not in sizes:
        raise InvalidSpec(
            f"The size “{slug}” is not available on the new engine. Choose another size, or leave the cluster as it is "
            f"for now. Available: {', '.join(sizes) or 'none at present'}.",
            field="plan_type",
        )
    return sizes[slug]
