"""What a kind of operation declares about itself. `kinds` has the declarations.

Design: docs/design/operations.md#declared-operations
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from enum import Enum, IntEnum, auto

from common.errors import ControlPlaneError
from provisioning.domain.enums import BackupReason, OperationKind, Phase, StepKind
from provisioning.domain.situation import Situation
from provisioning.policy.hooks import Hook
from provisioning.policy.titles import Changes
from provisioning.policy.undo_advice import UndoAdvice, UndoFacts
from tenants.roles import Permission

Rule = Callable[[Situation], ControlPlaneError | None]


class Need(Enum):
    """The health without which a request is refused."""

    NOTHING = auto()
    MAJORITY = auto()  # the cluster serves
    NO_MISSING_NODE = auto()  # no cell serves without one of its nodes; a cluster that is down has nothing to lose
    FULL_HEALTH = auto()  # the cluster serves, and no node is missing or short of room


class Rank(IntEnum):
    """How a request treats the cluster's open change."""

    BESIDE = auto()  # it leaves that change alone
    CHANGE = auto()  # it supersedes that change, unless that is a rollout or a move
    CURE = auto()  # it also ends a rollout or a move that a fault holds up
    URGENT = auto()  # it ends any change


class Undo(Enum):
    """How an operation is cancelled, unless its declaration names an opposite kind."""

    ABANDON = auto()  # it has changed no desired state, and only stops
    ROLL_BACK = auto()  # the previous desired state comes back, also by itself after a failure


class RollbackData(Enum):
    """Which data a cluster has after a rollback. A copy lacks the work since the engine's restart."""

    CURRENT = auto()
    COPY = auto()
    COPY_ON_SINGLE_NODE = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Declaration:
    """Everything that admission, previews, the reconciler and the console know about a kind of request.

    Attributes:
        refine_title: returns another title for an operation with these changes, or "".
        title_in_restore_test: the title on a restore test's temporary copy, if that differs.
        noun: completes "The … was cancelled", if it can be abandoned.
        participle: completes "The cluster cannot be …" in a refusal.
        way_out: what to do instead while a node is missing.
        may_cure_node: its validator checks `needs`, because its arguments decide whether it helps the missing node.
        rules: further preconditions. The first that objects gives the answer.
        needs_idle_cluster: it is refused while any other operation is open.
        is_relevant: whether it makes sense for a cluster, even if it is refused for now. Only then has it a button.
        ends_move: it ends a move, whatever its rank.
        despite_suspension: an operator's suspension allows it, because it lets no engine serve and deletes no data.
        despite_lost_region: it does not wait for a region that was declared lost.
        despite_costs: it only lowers the costs, so no rule about spending refuses it.
        defers_suspension: a schedule or a budget waits for it, as for every rollout and move.
        completes_at_once: it needs nothing from the region, and leaves a stall and any open operation as they are.
        steps: the steps that it may take, each with its time limit. None is for a step that waits for a date.
        succeeds_with_majority: a node that is down or short of room does not keep it open.
        fails_when_late: it fails at a deadline. Otherwise it is rolled back if it can be, or else raises an alert.
        undo: how it is cancelled, or None if it cannot be.
        point_of_no_return: the steps after whose start it can no longer be undone.
        is_reversible: a user can undo it after it has completed.
        refine_undo: adapts `is_reversible` and `how_to_undo` to one request.
        rollback_data: what its rollback does to the engine's data.
        keeps_smaller_size: a lack of capacity does not take back a pending resize to less memory.
        revokes_tokens: no later change supersedes it, and the engine is told of the revocation meanwhile.
        is_rollout: it keeps the previous release or data until the engine is healthy.
        backup_first: the reason of the backup that it takes first.
        places_engine: it puts an engine into a region, so its success says that the engine is isolated there.
        reads_backup: it loads the cluster's data source, if there is one.
        phase: how the cluster is shown meanwhile.
        pause_notice: why the cluster's workflows may not be readable meanwhile.

    Hooks, each with its arguments:
        advance(inputs, observed, change): one reconciliation of an operation beside the change. Returns its result.
        find_losses(operation, steps): returns what its preview warns of.
        on_accept(cluster): runs in the transaction that opens the operation.
        on_success(inputs, operation): runs in the transaction that completes it.
        check_retry(actor, operation): raises if a failed operation may not be retried.
        request_undo(actor=, cluster_id=): requests the opposite kind that `undo` names.
    """

    title: str = ""
    refine_title: Callable[[Changes], str] = lambda _changes: ""
    title_in_restore_test: str = ""
    noun: str = "operation"
    permission: Permission = Permission.CLUSTERS_WRITE
    needs: Need = Need.NOTHING
    participle: str = "changed"
    way_out: str = ""
    may_cure_node: bool = False
    rules: tuple[Rule, ...] = ()
    needs_idle_cluster: bool = False
    is_relevant: Callable[[Situation], bool] = lambda _situation: True
    rank: Rank = Rank.CHANGE
    ends_move: bool = False
    despite_suspension: bool = False
    despite_lost_region: bool = False
    despite_costs: bool = False
    needs_own_engine: bool = True
    defers_suspension: bool = False

    completes_at_once: bool = False
    steps: Mapping[StepKind, timedelta | None] = field(default_factory=dict)
    succeeds_with_majority: bool = False
    fails_when_late: bool = False

    undo: Undo | OperationKind | None = None
    point_of_no_return: tuple[StepKind, ...] = ()
    is_reversible: bool = True
    how_to_undo: str = ""
    refine_undo: Callable[[UndoAdvice, UndoFacts], UndoAdvice] = lambda advice, _facts: advice
    rollback_data: RollbackData = RollbackData.CURRENT

    creates_cluster: bool = False
    deletes_cluster: bool = False
    undoes_deletion: bool = False
    changes_size: bool = False
    keeps_smaller_size: bool = False
    revokes_tokens: bool = False
    is_rollout: bool = False
    changes_region: bool = False
    backup_first: BackupReason | None = None
    places_engine: bool = False
    reads_backup: bool = False

    phase: Phase = Phase.UPDATING
    pause_notice: str = ""

    advance: Hook | None = None
    find_losses: Hook | None = None
    on_accept: Hook | None = None
    on_success: Hook | None = None
    check_retry: Hook | None = None
    request_undo: Hook | None = None

    @property
    def only_backs_up(self) -> bool:
        """Whether its backup is its purpose, and not the first step of a change."""
        return self.rank is Rank.BESIDE and StepKind.TAKE_BACKUP in self.steps

    @property
    def restores_in_place(self) -> bool:
        """Whether it replaces the data of a cluster that exists, and can go back to the previous data."""
        return self.is_rollout and self.reads_backup

    @property
    def is_planned_move(self) -> bool:
        """Whether it leaves a region whose engine still serves, so that the cluster can stay there."""
        return self.changes_region and self.undo is Undo.ABANDON
