"""The result of one reconciliation, which the reconciler builds and `reconcile_results` records."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from provisioning import planner
from provisioning import selectors as read
from provisioning.domain.deadlines import Deadline
from provisioning.domain.enums import (
    StepKind,
)
from provisioning.domain.spec import ObservedCluster, RestoreFault
from provisioning.errors import (
    FormerEngineRestarted,
    RestoreFailed,
)
from provisioning.models import Operation


@dataclass(frozen=True, slots=True)
class ReconcileResult:
    """The result of one reconciliation.

    Attributes:
        observed: the observed state; None if the region did not respond.
        action: the next action; None if the cluster has converged.
        executed: whether this reconciliation executed `action`.
        error_code, error_message: the failure; "" if there was none.
        is_permanent: the failure needs manual intervention.
        is_stall: the cluster is not reconciled further without that intervention.
        finishes_deletion: the region confirmed during this reconciliation that no resources remain.
        is_rolled_back: the failure ends the current operation and reverts the desired state.
        reverts_size: the failure brings back the size from before a resize.
        waits_for: a user-facing description of what the operation is waiting for, or "".
        due_in_seconds: the delay until the next reconciliation; None means not until something changes.
        extra_fields: further cluster fields to write with the result.
        step: the operation's current step, if `action` does not tell it.
        is_target_silent: the failure is that a move's new engine runs but does not respond.
        restore_fault: the known cause if the failure is that of a restore, otherwise None.
        is_lasting: waiting does not end the failure, even if it is retried because no change is open.
        is_settled: the operation is complete on the nodes that are left. The action and the error concern the others.
        deadline: the operation's deadline from now on.
        pauses_deadline: a side operation waits only for a change that keeps its own deadline, so no time counts.
        late_message: the operation has missed its deadline, and shows this. It is no failure of the cluster.
        fails_late: that ends the operation.
        side_results: the results of the operations that run beside the change.
    """

    observed: ObservedCluster | None
    action: planner.Action | None
    executed: bool = False
    error_code: str = ""
    error_message: str = ""
    is_permanent: bool = False
    is_rolled_back: bool = False
    reverts_size: bool = False
    waits_for: str = ""
    due_in_seconds: float | None = None
    extra_fields: Mapping[str, Any] = field(default_factory=dict)
    step: StepKind | None = None
    is_target_silent: bool = False
    is_lasting: bool = False
    is_settled: bool = False
    deadline: Deadline = field(default_factory=Deadline)
    pauses_deadline: bool = False
    late_message: str = ""
    fails_late: bool = False
    side_results: Mapping[Operation, ReconcileResult] = field(default_factory=dict)

    @property
    def has_failed(self) -> bool:
        """Whether the operation ends with a failure."""
        return self.is_permanent or self.is_rolled_back or self.fails_late

    @property
    def is_complete(self) -> bool:
        """Whether the operation has nothing left to do. Even one without steps must wait for this."""
        return self.finishes_deletion or self.is_settled or (not self.error_code and self.action is None)

    @property
    def open_side_results(self) -> list[ReconcileResult]:
        """The results of the side operations that stay open."""
        return [result for result in self.side_results.values() if not result.is_complete and not result.has_failed]

    def restarts_next_node(self, inputs: read.ReconcileInput) -> bool:
        """Return whether a rolling restart has gone on to another node, which then gets the full time."""
        is_stop = self.executed and isinstance(self.action, planner.StopEngine)
        return is_stop and inputs.desired.size.replication_factor > 1 and inputs.assess(self.observed).can_spare_node

    def passes_restore_test(self, inputs: read.ReconcileInput) -> bool:
        """Return whether recording this result would end a restore test with a success."""
        is_test = inputs.row.drill_of_id is not None and inputs.declared.creates_cluster
        return is_test and self.is_complete

    def as_failed_restore(self, message: str, fault: RestoreFault | None = None) -> ReconcileResult:
        """Return this result with a failure of its restore. One that was complete is not tried again."""
        return replace(
            self,
            observed=self.observed and replace(self.observed, restore_fault=fault),
            error_code=RestoreFailed.code,
            error_message=message,
            is_permanent=self.is_permanent or self.is_complete,
            is_settled=False,
        )

    @property
    def restore_fault(self) -> RestoreFault | None:
        if self.observed is None or self.error_code != RestoreFailed.code:
            return None
        return self.observed.restore_fault

    @property
    def is_stall(self) -> bool:
        if self.error_code == FormerEngineRestarted.code:
            return False
        return self.is_permanent

    @property
    def finishes_deletion(self) -> bool:
        return isinstance(self.action, planner.FinishDeletion) and not self.error_code
