from __future__ import annotations

import pytest

from provisioning.conditions import derive
from provisioning.domain.enums import OperationKind, Phase, summarize
from provisioning.domain.spec import Lifecycle, ObservedCluster
from provisioning.planner import next_action
from provisioning.policy.kinds import declaration_of
from tests.provisioning.snapshots import HEALTHY, NOTHING, STOPPED, desired


def phase(
    lifecycle: Lifecycle, observed: ObservedCluster, *, was_healthy: bool = True, operation: OperationKind | None = None
) -> Phase:
    target = desired(lifecycle)
    conditions = derive(target, observed, next_action(target, observed), deletion_requested=False)
    return summarize(
        conditions, lifecycle=lifecycle, was_healthy=was_healthy, during=operation and declaration_of(operation).phase
    )


@pytest.mark.parametrize(
    ("observed", "was_healthy", "operation", "expected"),
    [
        (NOTHING, False, OperationKind.CREATE, Phase.CREATING),
        (HEALTHY, False, OperationKind.CREATE, Phase.HEALTHY),
        (HEALTHY, True, None, Phase.HEALTHY),
        (STOPPED, True, None, Phase.UNHEALTHY),
        (STOPPED, True, OperationKind.RESUME, Phase.RESUMING),
        (STOPPED, True, OperationKind.REVOKE_ACCESS, Phase.UPDATING),
        (STOPPED, False, None, Phase.CREATING),
    ],
)
def test_phase_of_a_running_cluster(
    observed: ObservedCluster, was_healthy: bool, operation: OperationKind | None, expected: Phase
) -> None:
    assert phase(Lifecycle.RUNNING, observed, was_healthy=was_healthy, operation=operation) is expected


def test_phase_of_a_suspended_cluster() -> None:
    assert phase(Lifecycle.SUSPENDED, HEALTHY) is Phase.SUSPENDING
    assert phase(Lifecycle.SUSPENDED, STOPPED) is Phase.SUSPENDED


def test_conditions_of_an_older_generation_do_not_count_as_converged() -> None:
    for lifecycle, observed, operation, expected in [
        (Lifecycle.SUSPENDED, HEALTHY, OperationKind.SUSPEND, Phase.SUSPENDING),
        (Lifecycle.RUNNING, HEALTHY, OperationKind.REVOKE_ACCESS, Phase.UPDATING),
        (Lifecycle.RUNNING, STOPPED, OperationKind.RESUME, Phase.RESUMING),
    ]:
        older = desired(Lifecycle.SUSPENDED if observed is STOPPED else Lifecycle.RUNNING)
        conditions = derive(older, observed, next_action(older, observed), deletion_requested=False)
        phase = summarize(
            conditions,
            lifecycle=lifecycle,
            was_healthy=True,
            during=operation and declaration_of(operation).phase,
            is_observed=False,
        )
        assert phase is expected


def test_phase_of_a_deletion() -> None:
    common = {"lifecycle": Lifecycle.DELETED, "was_healthy": True, "during": Phase.UPDATING}
    assert summarize((), **common, undo_window_open=True) is Phase.DELETION_SCHEDULED  # type: ignore[arg-type]
    assert summarize((), **common) is Phase.DELETING  # type: ignore[arg-type]
    assert summarize((), **common, is_deleted=True) is Phase.DELETED  # type: ignore[arg-type]
