"""The preconditions that concern a former engine. They work as those of `provisioning.policy`."""

from __future__ import annotations

from collections.abc import Callable

from common.errors import ControlPlaneError
from provisioning.domain.enums import FormerState, OperationKind
from provisioning.domain.situation import Situation
from provisioning.errors import (
    FormerEngineRunning,
    NoFormerEngine,
    OperationInProgress,
    TemporaryCluster,
)
from provisioning.policy import Change
from provisioning.policy.rules import able_to_archive, unprotected


def refusal(change: Change, situation: Situation) -> ControlPlaneError | None:
    """Return why a former engine, or the lack of one, prevents this change. The other rules are asked afterwards."""
    return next(filter(None, (rule(situation) for rule in _RULES.get(change, ()))), None)


def is_relevant(change: Change, situation: Situation) -> bool:
    """Return False for a change of the former engine that makes no sense for this cluster."""
    former = situation.former_engine
    is_idle_with_data = former is not None and former.has_data and former.is_running is False
    relevance: dict[Change, bool] = {
        OperationKind.START_NEW_ENGINE: not situation.is_managed and not situation.is_temporary,
        OperationKind.STOP_FORMER: situation.is_observe_only and (former is None or former.is_running is not False),
        OperationKind.DELETE_FORMER: is_idle_with_data and not _is_former_data_deleted(situation),
    }
    return relevance.get(change, True)


def _former_engine_not_stopping(situation: Situation) -> OperationInProgress | None:
    if situation.former_state is FormerState.STOPPING:
        return OperationInProgress(
            "The former engine may still be serving. Complete the start on the new engine first."
        )
    return None


def _has_former_engine(situation: Situation) -> NoFormerEngine | None:
    if situation.former_engine is None:
        return NoFormerEngine("This cluster has always run on Flowplane’s own engine, so it has no former one.")
    return None


def _movable(situation: Situation) -> ControlPlaneError | None:
    if situation.is_managed:
        return None
    if situation.is_temporary:
        return TemporaryCluster("This is a temporary copy from a restore test. It can only be stopped or deleted.")
    if situation.former_state is FormerState.DELETING:
        return OperationInProgress("The former engine’s data is being deleted. Wait until that is completed.")
    return None


def _former_data_deletable(situation: Situation) -> ControlPlaneError | None:
    former = situation.former_engine
    if former is None or _is_former_data_deleted(situation):
        return None
    if former.is_running is not False or former.state is FormerState.STOPPING:
        return FormerEngineRunning("The former engine may still be running. Stop it, then delete its data.")
    if not situation.is_managed:
        return unprotected(situation)
    # The new engine keeps starting regardless, and may be waiting for the disk space that this frees.
    is_busy = situation.operation not in (None, OperationKind.START_NEW_ENGINE)
    busy = OperationInProgress("The cluster is being changed. Wait until that is completed, then delete the old data.")
    return unprotected(situation) or (busy if is_busy else None)


def _is_former_data_deleted(situation: Situation) -> bool:
    return situation.former_state in (FormerState.DELETING, FormerState.DELETED)


_RULES: dict[Change, tuple[Callable[[Situation], ControlPlaneError | None], ...]] = {
    OperationKind.SUSPEND: (_former_engine_not_stopping,),
    # Waiting does not help a cluster that cannot archive, so that refusal comes first.
    OperationKind.SET_ARCHIVE: (able_to_archive, _former_engine_not_stopping),
    OperationKind.START_NEW_ENGINE: (_has_former_engine, _movable),
    OperationKind.STOP_FORMER: (_has_former_engine,),
    OperationKind.DELETE_FORMER: (_has_former_engine, _former_data_deletable),
}
