"""Reconcile a cluster that is on its way to another region.

The source is the engine in the old region, and the target is the engine in the new one. The switch is the step that
makes the new region the cluster's own. A recovery is a move away from a lost region, so it works without the source.

The ordinary reconciliation keeps the source running, freezes it and backs it up. This module adds the other steps.

Design: docs/design/backups.md#the-control-planes-part
"""

from __future__ import annotations

import copy
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import timedelta

from django.db.models.functions import Now

from common.errors import Permanent, Temporary
from provisioning import executor, planner, policy, services
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.backends.engine.stores.archive import LogArchive, RestorePoint
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.copying import copy_backup, copy_cluster
from provisioning.backends.engine.stores.store import RECONCILE_TIMEOUT, StoreClient, require_store
from provisioning.domain.availability import MAX_KNOWN_FAULT
from provisioning.domain.enums import OrphanKind, OrphanState, StepKind
from provisioning.domain.health import DOWN_SECONDS, NodeState, assess, describe_missing
from provisioning.domain.operator_notes import as_final, with_note, word_error
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster, ReleaseState, TaskState
from provisioning.errors import Fenced, InMaintenance, MoveFailed, MoveTargetSilent, NoCapacity
from provisioning.models import Backup, Cluster, Move, Orphan
from provisioning.models.stores import FolderRole
from provisioning.policy.actions import MAX_ROLLOUT_STARTS
from provisioning.policy.kinds import MOVE_KINDS
from provisioning.policy.moves import recoverable
from provisioning.reconciler import delays, metering, results
from provisioning.selectors.moves import (
    RecoverySource,
    bucket_of,
    changes_dns,
    find_recovery_source,
    shares_store,
    target_refusal,
)
from provisioning.services import ReconcileResult
from provisioning.services.cluster.points_in_time import choose_pinned_number
from provisioning.services.moves import address, progress
from provisioning.services.store_folders import is_changing_store
from tenants.db_time import database_now

# How long a recovery waits for the old engine to learn that it is replaced. An engine asks its store about that every
# 10 s. While the store answers, the engine asks Flowplane only once a minute, so the recovery waits longer if it could
# not write to the store.
FENCE_TIME = timedelta(seconds=30)
EXTRA_TIME_WITHOUT_STORE = timedelta(seconds=45)
# How long one reconciliation copies backups. Most of the lease is left over, in case the store is slow.
COPY_SECONDS = 5.0

_FROZEN_STEPS = (StepKind.FREEZE, StepKind.FINAL_BACKUP, StepKind.CATCH_UP)
# A target that restarts does not respond either, so a silent target gets more time than one that reports a fault.
MIN_SILENCE_TIMEOUT = timedelta(seconds=30)
_COPYING = "The backups are being copied."

Reconcile = Callable[[read.ReconcileInput], ReconcileResult]


def find_move(inputs: read.ReconcileInput) -> Move | None:
    """Return the move of the open operation. For another kind of operation, return None without a query."""
    if inputs.situation.operation not in MOVE_KINDS:
        return None
    return Move.objects.select_related("target", "backup", "operation").get(pk=inputs.open_operation_id)


def reconcile_move(inputs: read.ReconcileInput, move: Move, reconcile: Reconcile) -> ReconcileResult:
    """Do what the move's step needs. `reconcile` is the ordinary reconciliation."""
    if move.switched_at is not None:
        return _finish(inputs, move, reconcile)
    step = StepKind(move.step)
    if move.is_recovery:
        source = ReconcileResult(None, None)
    else:
        source = reconcile(_for_source(inputs, move))
    # The final backup has everything, so the last step goes on without the source.
    is_source_ready = step is StepKind.CATCH_UP or (source.action is None and not source.error_code)
    result = replace(source, action=source.action or planner.Wait(step), step=step)
    if not is_source_ready and (fault := _describe_lasting_fault(inputs, source.observed)):
        return give_up(move, replace(result, error_message=fault))
    if is_source_ready and source.error_code != Fenced.code:
        result = _run_step(_Steps(inputs, move, source.observed))
    if step in _FROZEN_STEPS:
        if move.step == step and not result.error_code:
            result = _with_known_fault(inputs, step, result)
        result = replace(result, due_in_seconds=min(result.due_in_seconds or 0.0, delays.WAITING_SECONDS))
    if move.step == step and _must_give_up(inputs, move, result):
        return give_up(move, result)
    return result


def _describe_lasting_fault(inputs: read.ReconcileInput, source: ObservedCluster | None) -> str:
    """Return why the source will not be healthy soon, or "". A move that waited would block backups and the cure."""
    if source is None:
        return ""
    health = inputs.assess(source)
    if down := set(health.down_nodes).intersection(health.missing_nodes):
        return f"{describe_missing(down)} {source.waits_for}".rstrip()
    if source.data_loss is not None or any(
        node.unhealthy_seconds >= DOWN_SECONDS for node in health.nodes if node.state is NodeState.SHORT
    ):
        return source.waits_for
    return ""


def _must_give_up(inputs: read.ReconcileInput, move: Move, result: ReconcileResult) -> bool:
    """Return whether a move whose step has not completed must be rolled back now."""
    step = StepKind(move.step)
    if step in _FROZEN_STEPS:
        is_failing_too_long = _keeps_clients_waiting(inputs, move, result)
        if is_failing_too_long or result.error_code == InMaintenance.code:
            return True
    started_at = min(move.sealed_since or move.step_since, move.step_since)
    limit = inputs.declared.steps[step]
    # A recovery has no engine to return to. But while it only waits for its target to be free, another region may do.
    may_be_late = not move.is_recovery or (step is StepKind.CHECK_TARGET and not result.error_code)
    is_late = may_be_late and limit is not None and inputs.now >= started_at + limit
    return result.is_permanent or is_late


def _with_known_fault(inputs: read.ReconcileInput, step: StepKind, result: ReconcileResult) -> ReconcileResult:
    """Turn a wait into an error if one of the source's nodes has failed, or if the backup store has."""
    source = result.observed
    if step is not StepKind.CATCH_UP and source is not None and _has_failed_node(inputs, source):
        cause = source.waits_for or source.last_exit or "A node is not healthy."
        return replace(result, error_code=Temporary.code, error_message=cause)
    if step is StepKind.FREEZE or result.executed:
        return result
    try:
        # An engine waits for minutes before it reports a store that hangs.
        _probe_store(bucket_of(inputs.row.region), inputs.row)
    except Temporary as error:
        return replace(results.temporary_failure(inputs, source, result.action, error), step=step)
    return result


def _has_failed_node(inputs: read.ReconcileInput, source: ObservedCluster) -> bool:
    if inputs.desired.size.nodes == 1:
        # Ending the move would not bring back a restarting node any sooner.
        return source.node(0).has_fault
    return not all(source.node(node_id).healthy for node_id in inputs.desired.node_ids)


def _probe_store(bucket: Bucket, row: Cluster) -> None:
    """Raise `Temporary` unless the store answers. The object need not exist."""
    bucket.read(f"{row.pk}/owner", max_bytes=1)


def _keeps_clients_waiting(inputs: read.ReconcileInput, move: Move, result: ReconcileResult) -> bool:
    """Record since when a frozen step has been failing, and return whether that is too long."""
    # Only the next observation shows whether an action, such as another start, has ended the error.
    if move.failing_since and not result.error_code and not result.executed:
        with suppress(Fenced):
            progress.record_failing_since(inputs.row, move, None)
    if result.error_code in ("", Fenced.code) or inputs.desired.lifecycle is not Lifecycle.RUNNING:
        return False
    if move.step == StepKind.FREEZE and result.observed is not None and not result.observed.frozen_for:
        return False
    if move.failing_since is None:
        # Without the lease, this reconciliation's result is discarded anyway.
        with suppress(Fenced):
            progress.record_failing_since(inputs.row, move, inputs.now)
    limit = MAX_KNOWN_FAULT
    if result.is_target_silent:
        limit = _silence_timeout(move)
    # A request that has timed out may have used up the time by itself.
    return database_now() - (move.failing_since or inputs.now) >= limit


def _silence_timeout(move: Move) -> timedelta:
    """Return how long the target may stay silent.

    An engine does not respond while it loads a snapshot. The duration of the earlier steps shows how long this
    cluster's data may take to load.
    """
    preparation = (move.sealed_since or move.step_since) - move.operation.created_at
    return max(MIN_SILENCE_TIMEOUT, 2 * preparation)


def give_up(move: Move, result: ReconcileResult) -> ReconcileResult:
    """Turn a failure before the switch into a rollback. The ordinary reconciliation then lets the source serve."""
    if move.switched_at is not None:
        return result
    cause = as_final(result.error_message) or f"This step took too long. {result.waits_for}".strip()
    source = result.observed or ObservedCluster()
    if move.is_recovery or source.damage or source.data_loss:
        message = f"{cause} The cluster stays in its region."
    else:
        message = f"{cause} The cluster stays in its region, with all its data."
    return replace(result, error_code=MoveFailed.code, error_message=message, is_permanent=False, is_rolled_back=True)


def _for_source(inputs: read.ReconcileInput, move: Move) -> read.ReconcileInput:
    """Return the inputs for reconciling the source. A suspended cluster runs too for its backups, but stays frozen."""
    is_suspended = inputs.desired.lifecycle is not Lifecycle.RUNNING
    frozen_for = 0
    if is_suspended or move.step in _FROZEN_STEPS:
        frozen_for = move.number
    placement = replace(inputs.desired.placement, frozen_for=frozen_for, starts_frozen=is_suspended)
    return replace(inputs, desired=replace(inputs.desired, lifecycle=Lifecycle.RUNNING, placement=placement))


def _run_step(steps: _Steps) -> ReconcileResult:
    inputs = steps.inputs
    observed = steps.source
    waiting = planner.Wait(StepKind(steps.move.step))
    try:
        policy.enforce(policy.pause_refusal(inputs.situation))
        services.record_action()
        waits_for = steps.run()
    except (NoCapacity, Permanent) as error:
        message = word_error(error.code, error.message)
        return ReconcileResult(observed, waiting, error_code=error.code, error_message=message, is_permanent=True)
    except Temporary as error:
        result = results.temporary_failure(inputs, observed, waiting, error)
        return replace(
            result,
            due_in_seconds=min(result.due_in_seconds or 0.0, delays.UNWATCHED_SECONDS),
            is_target_silent=isinstance(error, MoveTargetSilent),
        )
    step = StepKind(steps.move.step)
    if not waits_for:
        seconds = 0.0
    elif step is StepKind.FENCE:
        seconds = (steps.move.step_since + FENCE_TIME - inputs.now).total_seconds()
    elif step is StepKind.CHECK_TARGET:
        age = (inputs.now - steps.move.step_since).total_seconds()
        seconds = max(delays.WAITING_SECONDS, min(delays.POLL_SHARE_OF_AGE * age, delays.MAX_OPERATION_POLL_SECONDS))
    else:
        seconds = delays.WAITING_SECONDS
    return ReconcileResult(observed, planner.Wait(step), waits_for=waits_for, due_in_seconds=seconds)


def _finish(inputs: read.ReconcileInput, move: Move, reconcile: Reconcile) -> ReconcileResult:
    """Publish the DNS record after the switch. If that fails, the engine serves, but the operation stays open."""
    try:
        if move.published_name is None and not inputs.row.pause_reason:
            address.publish_address(move.cluster_id)
    except (Temporary, Permanent) as error:
        result = reconcile(inputs)
        if not result.is_complete:
            return result
        waiting = planner.Wait(StepKind.SWITCH_REGION)
        return results.temporary_failure(inputs, result.observed, waiting, Temporary(error.message))
    return reconcile(inputs)


@dataclass(frozen=True, slots=True)
class _Steps:
    """The steps before the switch. Each is idempotent, and begins the next or returns what it waits for."""

    inputs: read.ReconcileInput
    move: Move
    source: ObservedCluster | None

    def run(self) -> str:
        if self.move.is_recovery and recoverable(self.inputs.situation):
            raise MoveFailed("The region responds again, so the recovery was ended before it could lose anything.")
        steps: dict[str, Callable[[], str | None]] = {
            StepKind.CHECK_TARGET: self._check_target,
            StepKind.FENCE: self._choose_source,
            StepKind.TAKE_BACKUP: lambda: progress.complete_backup(self._row, self.move, StepKind.COPY_BACKUPS),
            StepKind.COPY_BACKUPS: self._copy_backups,
            StepKind.START_TARGET: self._start_target,
            StepKind.FREEZE: self._begin_final_backup,
            StepKind.FINAL_BACKUP: self._end_final_backup,
            StepKind.CATCH_UP: self._catch_up,
        }
        return steps[self.move.step]() or ""

    @property
    def _row(self) -> Cluster:
        return self.inputs.row

    @property
    def _backend(self) -> ClusterBackend:
        return executor.backend_of(self.move.target_id, self.move.target.backend)

    @property
    def _first_backup(self) -> Backup:
        assert self.move.backup is not None, "an earlier step has chosen it"
        return self.move.backup

    @property
    def _final_number(self) -> int:
        return self._first_backup.number + 1

    @property
    def _target(self) -> DesiredCluster:
        """The desired state after the switch, for an engine that has no data yet."""
        row = copy.copy(self._row)
        final = Backup(cluster=self._row, number=self._final_number)
        for name, value in progress.fields_in_target(self._row, self.move, final).items():
            setattr(row, name, value)
        desired = read.desired_of(row, lifecycle=Lifecycle.RUNNING)
        placement = replace(desired.placement, prefetch=self._first_backup.number)
        return replace(desired, requires_data=False, placement=placement)

    def _check_target(self) -> str | None:
        row = self._row
        move = self.move
        if self._is_blocked():
            return "An earlier move, or a change of the backup store, is still being cleared up."
        removals = Orphan.objects.filter(cluster_id=row.pk, kind=OrphanKind.CLUSTER, state=OrphanState.REMOVING)
        if removals.filter(region=move.target).exists() or self._backend.observe(self.inputs.desired).exists:
            raise Permanent(f"The region “{move.target_id}” has an orphan of this cluster. Adopt or delete that first.")
        if changes_dns(row, move.target):
            executor.dns_records().check()
        if not move.is_recovery:
            progress.begin_first_backup(row, move)
            return None
        # An engine that may still be serving is stopped only once something can replace it.
        self._require_source()
        progress.raise_placement(row, move)
        extra_time = timedelta()
        if not self._write_owners():
            extra_time = EXTRA_TIME_WITHOUT_STORE
        progress.advance(row, move, StepKind.FENCE, step_since=Now() + extra_time)
        return None

    def _write_owners(self) -> bool:
        """Record in each store of the old engine that the engine is replaced. Return whether all have answered."""
        row = self._row
        previous = executor.previous_store_of(self._row.region_id)
        stores: list[Callable[[], Bucket]] = [lambda: bucket_of(row.region)]
        if previous and Cluster.objects.filter(is_changing_store(), pk=row.pk):
            stores.append(lambda: StoreClient(previous, RECONCILE_TIMEOUT))
        answers = 0
        for connect in stores:
            with suppress(Temporary):
                address.write_owner(connect(), row.pk, self.move.number)
                answers += 1
        return answers == len(stores)

    def _is_blocked(self) -> bool:
        """Return whether a cleanup may still delete in the target region, or the source's store still lacks backups."""
        row = self._row
        move = self.move
        earlier = row.moves.exclude(pk=move.pk)
        store = require_store(executor.store_of(move.target_id))
        surplus = row.folders.filter(role=FolderRole.SURPLUS, location=store.location)
        if earlier.filter(has_old_engine=True, old_region=move.target) or surplus.filter(claimed_until__gt=Now()):
            return True
        if move.is_recovery:
            return False
        # The engine that a recovery left behind may have written restore points there. They must not join the archive.
        if earlier.filter(reads_second_site=True, old_region=move.target) and surplus.exclude(due_at=None):
            raise MoveFailed("That region’s store still has data from before the recovery. Try again in an hour.")
        return bool(earlier.filter(needs_copy=True) or Cluster.objects.filter(is_changing_store(), pk=row.pk))

    def _require_source(self) -> RecoverySource:
        if source := find_recovery_source(self._row, self.move.target_id):
            return source
        raise MoveFailed("The backup store has no data of this cluster.")

    def _choose_source(self) -> str | None:
        """Choose the backup or restore point for a recovery, once the old engine has had time to stop."""
        row = self._row
        move = self.move
        if self.inputs.now < move.step_since + FENCE_TIME:
            return "An old engine that still runs gets time to stop."
        source = self._require_source()
        number = choose_pinned_number(row)
        bucket = bucket_of(row.region, is_second_site=source.is_second_site)
        if not source.is_second_site:
            address.write_owner(bucket, row.pk, move.number)
        if isinstance(source.data, RestorePoint):
            LogArchive(bucket, row.pk).pin(source.data, number)
        progress.choose_source(row, move, source, number)
        return None

    def _copy(self, backup: Backup) -> bool:
        if shares_store(self._row.region_id, self.move.target_id):
            return True
        source = bucket_of(self._row.region, is_second_site=self.move.reads_second_site)
        return copy_backup(source, self._backend.bucket(), read.ref_of(backup), seconds=COPY_SECONDS)

    def _copy_backups(self) -> str | None:
        if self.move.is_recovery:
            return self._copy_and_switch()
        return self._copy_all()

    def _copy_and_switch(self) -> str | None:
        """Copy only the backup that a recovery restores. The other backups follow once the cluster serves."""
        if not self._copy(self._first_backup):
            return _COPYING
        self._delete_abandoned_points()
        progress.switch_region(self._row, self.move, self._first_backup)
        return None

    def _delete_abandoned_points(self) -> None:
        """Delete the restore points that an engine wrote in the target region after a recovery had replaced it.

        A move waits until the periodic cleanup has deleted them, but a recovery cannot wait.
        """
        row = self._row
        target = self.move.target_id
        last_move = row.moves.filter(old_region=target).exclude(switched_at=None).order_by("switched_at").last()
        if last_move and last_move.reads_second_site and last_move.backup and not shares_store(row.region_id, target):
            with suppress(Permanent):  # Object Lock must not keep the cluster down
                LogArchive(self._backend.bucket(), row.pk).delete_points_after(last_move.backup.taken_at)

    def _copy_all(self) -> str | None:
        row = self._row
        is_shared = shares_store(row.region_id, self.move.target_id)
        if not (is_shared or copy_cluster(bucket_of(row.region), self._backend.bucket(), row.pk, seconds=COPY_SECONDS)):
            return _COPYING
        progress.advance(row, self.move, StepKind.START_TARGET)
        return None

    def _start_target(self) -> str | None:
        row = self._row
        target = self._target
        if reason := target_refusal(row, self.move.target):
            raise MoveFailed(f"The cluster cannot go to “{self.move.target_id}” any more: {reason}.")
        observed = self._keep_running(target)
        log_nodes = range(target.size.cells * target.size.replication_factor)
        if not all(observed.node(node_id).awaits_backup for node_id in log_nodes):
            return observed.waits_for or "The engine is starting."
        if observed.endpoint is None or observed.endpoint.grpc != row.endpoint_grpc:
            raise MoveFailed("The new region would give the cluster another port.")
        # A store that has failed since the first backup must show now, while clients are still served.
        _probe_store(bucket_of(row.region), row)
        _probe_store(self._backend.bucket(), row)
        progress.advance(row, self.move, StepKind.FREEZE, sealed_since=Now())
        return None

    def _begin_final_backup(self) -> None:
        progress.begin_final_backup(self._row, self.move, self._final_number)

    def _end_final_backup(self) -> None:
        assert self.source is not None, "the source is ready"
        backend = executor.backend_of(self._row.region_id, self._row.region.backend)
        metering.read_before(planner.RemoveCluster(), self.inputs, backend, self.source)
        progress.complete_backup(self._row, self.move, StepKind.CATCH_UP)

    def _catch_up(self) -> str | None:
        """Give the target the final backup, and switch regions once the target has loaded it.

        The target refuses the backup unless each partition's log ends with the record that froze it for this move.
        """
        final = self._row.backups.get(number=self._final_number)
        target = self._target
        if not self._copy(final):
            return _COPYING
        observed = self._keep_running(target)
        note = f"See the region “{self.move.target_id}”."
        if observed.failed_starts or any(node.has_fault for node in observed.nodes):
            cause = f"The engine fails in the new region. {observed.waits_for}"
            raise Temporary(with_note(cause, note))
        if any(node.running and not node.responds for node in observed.nodes):
            raise MoveTargetSilent(with_note("The engine does not respond in the new region.", note))
        if not (assess(target, observed).is_whole and observed.is_frozen_for(self.move.number)):
            return observed.waits_for or "The engine is reading its data."
        progress.switch_region(self._row, self.move, final)
        return None

    def _keep_running(self, target: DesiredCluster) -> ObservedCluster:
        observed = self._backend.observe(target)
        if observed.data is TaskState.FAILED or observed.damage:
            raise MoveFailed(observed.damage or observed.data_detail)
        if observed.restarts > MAX_ROLLOUT_STARTS:
            raise MoveFailed(f"The engine keeps exiting in the new region. {observed.last_exit}".strip())
        if observed.release is not ReleaseState.READY:
            self._backend.prepare(target.release)
            return observed
        absent = [node_id for node_id in target.node_ids if not observed.node(node_id).running]
        if absent:
            self._backend.start(target, absent, fencing_token=self._row.fencing_token)
        return observed
