"""Validate requests that concern a former engine. As in `validation`, each validator runs under the row lock."""

from __future__ import annotations

from copy import copy
from typing import Any

from billing import entitlements
from provisioning import selectors as read
from provisioning.errors import ChangeUnderWay, FormerEngineRuns, InvalidSpec, NoFormerEngine, ThrowAwayCopy
from provisioning.models import Cluster, Operation, PlanType
from provisioning.services import rules, trials
from provisioning.services.rules import Wish, WishRule
from provisioning.spec import Lifecycle
from provisioning.states import OPEN_STATES, FormerState, OperationKind, StepKind
from tenants.services.organizations import lock_organization

# An upgrade or restore of the former engine is neither completed nor rolled back.
_NO_ROLLOUT = {"former_release": None, "is_on_trial": False, "trial_ends_at": None}
_SUSPENDED = {"lifecycle": Lifecycle.SUSPENDED.value}


def stop_rule(row: Cluster) -> Wish:
    """Validate a request to stop the former engine permanently."""
    _require_former_engine(row)
    if not row.is_left_alone:
        return Wish(OperationKind.STOP_FORMER, {}, {}, steps=())
    changes = {"former_engine": [None, FormerState.STOPPED.value], **rules.describe_changes(row, _SUSPENDED)}
    return Wish(OperationKind.STOP_FORMER, _stop_fields(row) | _SUSPENDED, changes, _stop_steps(row))


def delete_data_rule(row: Cluster) -> Wish:
    """Validate deleting a stopped former engine's data, before or after the move to the new engine."""
    _require_former_engine(row)
    if row.former_engine_state in (FormerState.DELETING, FormerState.DELETED):
        return Wish(OperationKind.DELETE_FORMER, {}, {}, steps=())
    if row.former_engine_runs is not False or row.former_engine_state == FormerState.STOPPING:
        raise FormerEngineRuns("The former engine may still be running. Stop it, then delete its data.")
    rules.require_unprotected(row)
    fields: dict[str, Any] = {"former_engine_state": FormerState.DELETING.value}
    if row.release.is_managed:
        _require_idle(row)
    else:
        fields |= _NO_ROLLOUT | _SUSPENDED
    changes = {"former_engine": [FormerState.STOPPED.value, FormerState.DELETED.value]}
    return Wish(OperationKind.DELETE_FORMER, fields, changes, (StepKind.DELETE_FORMER,))


def start_new_engine_rule(size_slug: str) -> WishRule:
    """Return a validator for starting empty on the channel's default release. An empty `size_slug` keeps the size."""

    def validate(row: Cluster) -> Wish:
        _require_former_engine(row)
        if row.release.is_managed:
            return Wish(OperationKind.START_NEW_ENGINE, {}, {}, steps=())
        _require_movable(row)
        size = _choose_size(row, size_slug)
        visible = {
            "release": row.channel.default_release,
            "plan_type": size,
            "partitions": size.partitions,
            "lifecycle": Lifecycle.RUNNING.value,
        }
        empty: dict[str, Any] = {
            "data_epoch": 0,
            "data_source": None,
            "was_healthy": False,
            "conditions": [],
            "endpoint_rest": "",
        }
        fields = _stop_fields(row) | visible | empty | {"former_engine_release": row.release_id}
        steps = (*_stop_steps(row), *rules.foresee_creation(_copy_with(row, fields)))
        return Wish(OperationKind.START_NEW_ENGINE, fields, rules.describe_changes(row, visible), steps)

    return validate


def deletion_rule(purge: bool) -> WishRule:
    """Return a validator for deleting the cluster. The undo window keeps the data, but the engine stops permanently."""

    def validate(row: Cluster) -> Wish:
        deletion = rules.deletion_rule(purge)(_copy_with(row, _NO_ROLLOUT | _SUSPENDED))
        changes = {**deletion.changes, "lifecycle": [row.lifecycle, Lifecycle.DELETED.value]}
        return Wish(
            deletion.kind, {**deletion.fields, **_stop_fields(row)}, changes, (*_stop_steps(row), *deletion.steps)
        )

    return validate


def undo_deletion_rule(row: Cluster) -> Wish:
    """Validate undoing a deletion. No engine is started, so the plan's cluster limit is not checked."""
    if not row.is_deletion_paused:
        rules.require_undo_window(row)
    lock_organization(row.organization_id)
    rules.require_free_name(row.organization_id, row.name)
    runs = row.is_left_alone and row.former_engine_runs
    fields = {"lifecycle": (Lifecycle.RUNNING if runs else Lifecycle.SUSPENDED).value, "delete_after": None}
    return Wish(OperationKind.RESTORE, fields, rules.describe_changes(row, fields), steps=())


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


def _require_former_engine(row: Cluster) -> None:
    if row.release.is_managed and not row.former_engine_release:
        raise NoFormerEngine("This cluster has always run on Flowplane’s own engine, so it has no former one.")


def _require_idle(row: Cluster) -> None:
    """Reject the request if deleting the old data would cancel an operation on the new engine."""
    trials.refuse_during_trial(row)
    others = Operation.objects.filter(cluster=row, state__in=OPEN_STATES)
    # The new engine keeps starting regardless, and may be waiting for the disk space that this frees.
    if others.exclude(kind=OperationKind.START_NEW_ENGINE).exists():
        raise ChangeUnderWay("The cluster is being changed. Wait until that is completed, then delete the old data.")


def _require_movable(row: Cluster) -> None:
    if row.drill_of_id is not None:
        raise ThrowAwayCopy("This is a temporary copy from a restore test. It can only be stopped or deleted.")
    if row.former_engine_state == FormerState.DELETING:
        raise ChangeUnderWay("The former engine’s data is being deleted. Wait until that is completed.")
    rules.require_managed_release(row.channel.default_release, row.channel)
    lock_organization(row.organization_id)
    used = Cluster.objects.for_organization(row.organization_id).counted().count()
    entitlements.require_below(entitlements.plan_of(row.organization_id).max_clusters, used=used, what="clusters")


def _choose_size(row: Cluster, slug: str) -> PlanType:
    sizes = {size.slug: size for size in read.sizes_on_new_engine(row)}
    slug = slug or row.plan_type_id
    if slug not in sizes:
        raise InvalidSpec(
            f"The size “{slug}” is not available on the new engine. Choose another size, or leave the cluster as it is "
            f"for now. Available: {', '.join(sizes) or 'none at present'}.",
            field="plan_type",
        )
    return sizes[slug]
