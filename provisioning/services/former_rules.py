"""What an owner may request for a former engine. Each rule checks under the row's lock, as those of `rules` do."""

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
_NO_TRIAL = {"former_release": None, "is_on_trial": False, "trial_ends_at": None}
_SUSPENDED = {"lifecycle": Lifecycle.SUSPENDED.value}


def stop_rule(row: Cluster) -> Wish:
    """Stop the former engine for good."""
    _require_former_engine(row)
    if not row.is_left_alone:
        return Wish(OperationKind.STOP_FORMER, {}, {}, steps=())
    changes = {"former_engine": [None, FormerState.STOPPED.value], **rules.describe_changes(row, _SUSPENDED)}
    return Wish(OperationKind.STOP_FORMER, _stop_fields(row) | _SUSPENDED, changes, _stop_steps(row))


def delete_data_rule(row: Cluster) -> Wish:
    """Delete the data of a former engine that does not run, before or after the cluster has moved."""
    _require_former_engine(row)
    if row.former_engine_state in (FormerState.DELETING, FormerState.DELETED):
        return Wish(OperationKind.DELETE_FORMER, {}, {}, steps=())
    if row.former_engine_runs is not False or row.former_engine_state == FormerState.STOPPING:
        raise FormerEngineRuns("The former engine may still be running. Stop it, then delete its data.")
    rules.require_unprotected(row)
    fields: dict[str, Any] = {"former_engine_state": FormerState.DELETING.value}
    if row.release.is_managed:
        _require_rest(row)
    else:
        fields |= _NO_TRIAL | _SUSPENDED
    changes = {"former_engine": [FormerState.STOPPED.value, FormerState.DELETED.value]}
    return Wish(OperationKind.DELETE_FORMER, fields, changes, (StepKind.DELETE_FORMER,))


def start_new_engine_rule(plan_type: str) -> WishRule:
    """Start the cluster empty on its channel's default release; without a `plan_type` it keeps its size."""

    def rule(row: Cluster) -> Wish:
        _require_former_engine(row)
        if row.release.is_managed:
            return Wish(OperationKind.START_NEW_ENGINE, {}, {}, steps=())
        _require_movable(row)
        size = _choose_size(row, plan_type)
        shown = {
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
        fields = _stop_fields(row) | shown | empty | {"former_engine_release": row.release_id}
        steps = (*_stop_steps(row), *rules.foresee_creation(_changed(row, fields)))
        return Wish(OperationKind.START_NEW_ENGINE, fields, rules.describe_changes(row, shown), steps)

    return rule


def deletion_rule(purge: bool) -> WishRule:
    """Delete a cluster on a former engine. The undo window keeps its data, but the engine stops for good."""

    def rule(row: Cluster) -> Wish:
        usual = rules.deletion_rule(purge)(_changed(row, _NO_TRIAL | _SUSPENDED))
        changes = {**usual.changes, "lifecycle": [row.lifecycle, Lifecycle.DELETED.value]}
        return Wish(usual.kind, {**usual.fields, **_stop_fields(row)}, changes, (*_stop_steps(row), *usual.steps))

    return rule


def undo_deletion_rule(row: Cluster) -> Wish:
    """Keep a cluster on a former engine after all. Nothing is started, so it needs no place in the plan."""
    if not row.is_deletion_paused:
        rules.require_undo_window(row)
    lock_organization(row.organization_id)
    rules.require_free_name(row.organization_id, row.name)
    runs = row.is_left_alone and row.former_engine_runs
    fields = {"lifecycle": (Lifecycle.RUNNING if runs else Lifecycle.SUSPENDED).value, "delete_after": None}
    return Wish(OperationKind.RESTORE, fields, rules.describe_changes(row, fields), steps=())


def _stop_fields(row: Cluster) -> dict[str, Any]:
    return _NO_TRIAL | {"former_engine_state": row.former_engine_state or FormerState.STOPPING.value}


def _stop_steps(row: Cluster) -> tuple[StepKind, ...]:
    is_ahead = row.former_engine_state in (FormerState.UNTOUCHED, FormerState.STOPPING)
    return (StepKind.STOP_FORMER,) if is_ahead else ()


def _changed(row: Cluster, fields: dict[str, Any]) -> Cluster:
    """A copy of the row with these fields, which is never saved."""
    other = copy(row)
    for name, value in fields.items():
        setattr(other, name, value)
    return other


def _require_former_engine(row: Cluster) -> None:
    if row.release.is_managed and not row.former_engine_release:
        raise NoFormerEngine("This cluster has always run on Flowplane’s own engine, so it has no former one.")


def _require_rest(row: Cluster) -> None:
    """Deleting old data must not cancel what the new engine is busy with."""
    trials.refuse_during_trial(row)
    others = Operation.objects.filter(cluster=row, state__in=OPEN_STATES)
    # The new engine's start goes on by itself, and it may be waiting for this very disk space.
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
