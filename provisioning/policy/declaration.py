"""What a kind of operation declares about itself (docs/adr/0049). `kinds` has the declarations."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from enum import Enum, IntEnum, auto

from common.errors import ControlPlaneError
from provisioning.domain.enums import BackupReason, OperationKind, Phase, StepKind
from provisioning.domain.situation import Situation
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


@dataclass(frozen=True, slots=True, kw_only=True)
class Declaration:
    """Everything that admission, previews, the reconciler and the console know about a kind of request.

    Attributes:
        participle: completes "The cluster cannot be …" in a refusal.
        way_out: what to do instead while a node is missing.
        may_cure_node: its validator checks `needs`, because its arguments decide whether it helps the missing node.
        rules: further preconditions. The first that objects gives the answer.
        ends_move: it ends a move, whatever its rank.
        despite_suspension: an operator's suspension allows it, because it lets no engine serve and deletes no data.
        steps: the steps that it may take, each with its time limit. None is for a step that waits for a date.
        succeeds_with_majority: a node that is down or short of room does not keep it open.
        fails_when_late: it fails at a deadline. Otherwise it is rolled back if it can be, or else raises an alert.
        undo: how it is cancelled, or None if it cannot be.
        point_of_no_return: the steps after whose start it can no longer be undone.
        is_reversible: a user can undo it after it has completed.
        is_rollout: it keeps the previous release or data until the engine is healthy.
        backup_first: the reason of the backup that it takes first.
        places_engine: it puts an engine into a region, so its success says that the engine is isolated there.
        reads_backup: it loads the cluster's data source, if there is one.
        phase: how the cluster is shown meanwhile.
        pause_notice: why the cluster's workflows may not be readable meanwhile.
    """

    title: str = ""
    permission: Permission = Permission.CLUSTERS_WRITE
    needs: Need = Need.NOTHING
    participle: str = "changed"
    way_out: str = ""
    may_cure_node: bool = False
    rules: tuple[Rule, ...] = ()
    rank: Rank = Rank.CHANGE
    ends_move: bool = False
    despite_suspension: bool = False
    needs_own_engine: bool = True

    steps: Mapping[StepKind, timedelta | None] = field(default_factory=dict)
    succeeds_with_majority: bool = False
    fails_when_late: bool = False

    undo: Undo | OperationKind | None = None
    point_of_no_return: tuple[StepKind, ...] = ()
    is_reversible: bool = True
    how_to_undo: str = ""

    is_rollout: bool = False
    changes_region: bool = False
    backup_first: BackupReason | None = None
    places_engine: bool = False
    reads_backup: bool = False

    phase: Phase = Phase.UPDATING
    pause_notice: str = ""
