"""Put an unused cluster to sleep, and wake it for anything that Flowplane has to do with it.

Neither is a step of an operation: the cluster stays healthy and up to date meanwhile.

Design: docs/design/sleep.md#dozing-and-sleeping
"""

from __future__ import annotations

import logging
from dataclasses import replace
from datetime import timedelta

from common.errors import Permanent, Temporary
from flowplane_shared.sleep import SleepPhase
from provisioning import planner, policy, services
from provisioning import selectors as read
from provisioning.backends.base import CanSleep, ClusterBackend
from provisioning.backends.engine.node import Node
from provisioning.domain import sleep
from provisioning.domain.enums import StepKind
from provisioning.domain.operator_notes import with_note
from provisioning.domain.spec import Lifecycle, ObservedCluster
from provisioning.errors import NoCapacity
from provisioning.planner import Action, RepairDrift, SleepAction, StopEngine, Wait
from provisioning.reconciler import delays, engine_access, metering
from provisioning.services import ReconcileResult
from provisioning.services.maintenance.waves.members import find_end_of_observation
from provisioning.services.operator.sanctions import use
from provisioning.services.stores import cluster_keys
from tenants.services.revocations import list_revocations

logger = logging.getLogger(__package__)

WAKING = "The cluster is waking up."
# What is missing, and what an operator can do about it.
_MISSING_ROOM = {
    sleep.Room.MEMORY: (
        "memory",
        "Suspend another cluster, or give the region more memory. With zones, do so in that of its volume.",
    ),
    sleep.Room.CPU: ("CPU", "Suspend another cluster, or add a machine, in the zone of its volume."),
    sleep.Room.DISK_SLOT: ("machine that can attach another disk", "Add a machine in the zone of its volume."),
    sleep.Room.SLOT_BESIDE_ROOM: (
        "machine with both enough room and a slot for another disk",
        "Add a machine in the zone of its volume.",
    ),
    sleep.Room.POD_SLOT: ("machine with room for another pod", "Add a machine in the zone of its volume."),
    sleep.Room.QUOTA: ("quota left", "Raise the quota that refuses its pod."),
}
# A fleet upgrade that nobody continues must not keep its members awake for ever.
_WAVE_PATIENCE = timedelta(days=1)


def advance(
    inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster, action: Action | None
) -> ReconcileResult | None:
    """Return the result if this reconciliation ends here, or None if it goes on with `action`."""
    row = inputs.row
    # A revocation is complete only once the node has confirmed it, and not even maintenance delays that.
    lacks_revocation = row.audience.delivery_due_at is not None
    if policy.waiting_reason(inputs.situation) and not lacks_revocation:
        return None
    if observed.sleep.lacks_room and inputs.desired.lifecycle is Lifecycle.RUNNING and isinstance(backend, CanSleep):
        # The node does not hang, and a restart would take memory that the region lacks.
        backend.wake(inputs.desired, fencing_token=row.fencing_token)
        missing, advice = _MISSING_ROOM[observed.sleep.missing_room]
        message = with_note(f"The region has no {missing} to wake this cluster. Flowplane keeps trying.", advice)
        raise NoCapacity(message, resource=observed.sleep.missing_room.value)
    if observed.sleep.lacks_data and inputs.desired.lifecycle is Lifecycle.RUNNING:
        # The next call would get it an empty volume, which would then pass for damaged data.
        services.record_action()
        backend.stop(inputs.desired, (0,), fencing_token=row.fencing_token)
        return None
    is_upkeep = isinstance(action, RepairDrift) and observed.sleep.is_away and observed.repairs_asleep
    has_work = action is not None and not is_upkeep
    is_needed = bool(has_work or inputs.open_operation_id or inputs.side_operations or lacks_revocation)
    is_needed = is_needed or _is_needed_by_wave(inputs, backend, observed)
    match planner.plan_sleep(inputs.desired, observed, is_needed=is_needed):
        case SleepAction.SEND_SETTING:
            _send_setting(inputs, backend)
        case SleepAction.WAKE if isinstance(backend, CanSleep):
            if lacks_revocation:
                engine_access.leave_revocations(row, backend, list_revocations(row.audience_id))
            backend.wake(inputs.desired, fencing_token=row.fencing_token)
            return _wait_for_wake(inputs, observed, action)
        case SleepAction.SLEEP if row.asleep_since and observed.sleep.is_used:
            # The node forgets its use when it sleeps, so the end of its earlier sleep is recorded first.
            return ReconcileResult(observed, None, due_in_seconds=0.0)
        case SleepAction.SLEEP if isinstance(backend, CanSleep):
            _collect(inputs, backend, observed)
            if backend.sleep(inputs.desired, fencing_token=row.fencing_token):
                observed = replace(observed, sleep=sleep.ObservedSleep(SleepPhase.ASLEEP))
            # Look again soon in either case, because a watch misses a sleep that ends between two of its polls.
            return ReconcileResult(observed, None, due_in_seconds=delays.UNWATCHED_SECONDS)
    return None


def _is_needed_by_wave(inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster) -> bool:
    """A fleet upgrade reads a member's figures at the end of its observation. A sleep would reset its failures."""
    is_ready = observed.sleep.phase is SleepPhase.READY and observed.can_sleep
    if not is_ready and not observed.sleep.is_away:
        return False
    end = find_end_of_observation(inputs.row)
    if end is None or inputs.now > end + _WAVE_PATIENCE:
        return False
    return end <= inputs.now or (is_ready and bool(backend.read_figures(inputs.row.pk, 0).failed_commands))


def _send_setting(inputs: read.ReconcileInput, backend: ClusterBackend) -> None:
    seconds = sleep.DOZE_SECONDS if inputs.desired.sleeps_when_unused else 0
    try:
        Node(backend.reach_node(inputs.row.pk, 0)).allow_dozing(seconds)
    except (Temporary, Permanent) as error:
        logger.warning("sending the sleep setting failed: %s", error.message, extra={"cluster_id": inputs.row.pk})


def _wait_for_wake(
    inputs: read.ReconcileInput, observed: ObservedCluster, action: Action | None
) -> ReconcileResult | None:
    if inputs.stall is not None or policy.waiting_reason(inputs.situation):
        return None
    if action is None and inputs.open_operation_id is None:
        return ReconcileResult(observed, None, due_in_seconds=delays.WAITING_SECONDS)
    waiting = Wait(action.step if action else StepKind.AWAIT_HEALTHY)
    return ReconcileResult(observed, waiting, waits_for=WAKING, due_in_seconds=delays.WAITING_SECONDS)


def _collect(inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Read what is read before any stop, because a sleeper may be suspended or deleted without a wake."""
    services.record_action()
    stop = StopEngine((0,))
    engine_access.collect_before(stop, inputs.row, backend, observed)
    metering.read_before(stop, inputs, backend, observed)
    use.observe_before_sleep(inputs.row, inputs.now)
    cluster_keys.check_before_sleep(inputs.row)
