"""Named situations for the policy's tables."""

from dataclasses import replace
from datetime import UTC, datetime

from provisioning.domain.enums import FormerState, OperationKind, PauseReason
from provisioning.domain.health import Health
from provisioning.domain.situation import Deletion, FormerEngineStatus, RegionStatus, Rollout, Situation
from provisioning.domain.spec import Lifecycle

NOW = datetime(2030, 1, 2, 3, 4, tzinfo=UTC)
MAINTENANCE = RegionStatus("North", maintenance_since=NOW, maintenance_note="Until noon.")

HEALTHY = Situation("1.2.1", health=Health(serves=True))
FORMER = Situation("8.7.0", former_engine=FormerEngineStatus(is_running=True, has_data=True))
STOPPED = FormerEngineStatus(FormerState.STOPPED, is_running=False, has_data=True)


def healthy(**fields):
    return replace(HEALTHY, **fields)


SITUATIONS = {
    "healthy": HEALTHY,
    "unhealthy": healthy(health=Health()),
    "suspended": healthy(lifecycle=Lifecycle.SUSPENDED, health=Health()),
    "protected": healthy(is_protected=True),
    "resizing": healthy(operation=OperationKind.RESIZE),
    "upgrading": healthy(rollout=Rollout("1.2.0"), operation=OperationKind.UPGRADE),
    "upgrade failed": healthy(rollout=Rollout("1.2.0", has_failed_irreversibly=True)),
    "restoring": healthy(rollout=Rollout(), operation=OperationKind.RESTORE_BACKUP),
    "paused": healthy(pause_reason=PauseReason.STALE_DATABASE),
    "maintenance": healthy(region=MAINTENANCE),
    "undo window": healthy(lifecycle=Lifecycle.DELETED, deletion=Deletion.UNDOABLE, health=Health()),
    "deleting": healthy(lifecycle=Lifecycle.DELETED, deletion=Deletion.FINAL, health=Health()),
    "temporary": healthy(is_temporary=True),
    "former": FORMER,
    "former stopped": replace(FORMER, lifecycle=Lifecycle.SUSPENDED, former_engine=STOPPED),
    "former deletion": replace(FORMER, lifecycle=Lifecycle.DELETED, deletion=Deletion.PAUSED),
    "moving": healthy(
        health=Health(),
        operation=OperationKind.START_NEW_ENGINE,
        former_engine=FormerEngineStatus(FormerState.STOPPING, is_running=True, has_data=True),
    ),
    "moved": healthy(former_engine=STOPPED),
    "cannot archive": healthy(release="1.1.0"),
    "no store": healthy(has_store=False),
    "store removed": healthy(has_store=False, is_archiving=True),
}


def code_of(refusal):
    return refusal.code if refusal else None
