"""The preconditions that concern a former engine. They work as those of `rules`."""

from __future__ import annotations

from common.errors import ControlPlaneError
from provisioning.domain.enums import FormerState, OperationKind
from provisioning.domain.situation import Situation
from provisioning.errors import (
    FormerEngineRunning,
    NoFormerEngine,
    OperationInProgress,
    TemporaryCluster,
)
from provisioning.policy.rules import no_rollout, unprotected


def former_engine_not_stopping(situation: Situation) -> OperationInProgress | None:
    if situation.former_state is FormerState.STOPPING:
        return OperationInProgress(
            "The former engine may still be serving. Complete the start on the new engine first."
        )
    return None


def has_former_engine(situation: Situation) -> NoFormerEngine | None:
    if situation.former_engine is None:
        return NoFormerEngine("This cluster has always run on Flowplane’s own engine, so it has no former one.")
    return None


def movable(situation: Situation) -> ControlPlaneError | None:
    if situation.is_managed:
        return None
    if situation.is_temporary:
        return TemporaryCluster("This is a temporary copy from a restore test. It can only be stopped or deleted.")
    if situation.former_state is FormerState.DELETING:
        return OperationInProgress("The former engine’s data is being deleted. Wait until that is completed.")
    return None


def former_data_deletable(situation: Situation) -> ControlPlaneError | None:
    former = situation.former_engine
    if former is None or is_former_data_deleted(situation):
        return None
    if former.is_running is not False or former.state is FormerState.STOPPING:
        return FormerEngineRunning("The former engine may still be running. Stop it, then delete its data.")
    if not situation.is_managed:
        return unprotected(situation)
    # The new engine keeps starting regardless, and may be waiting for the disk space that this frees.
    is_busy = situation.operation not in (None, OperationKind.START_NEW_ENGINE)
    busy = OperationInProgress("The cluster is being changed. Wait until that is completed, then delete the old data.")
    return unprotected(situation) or no_rollout(situation) or (busy if is_busy else None)


def is_former_data_deleted(situation: Situation) -> bool:
    return situation.former_state in (FormerState.DELETING, FormerState.DELETED)
