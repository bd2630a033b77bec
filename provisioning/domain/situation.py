"""The facts on which `policy` decides, as immutable values. Pure; `selectors.situations` reads them from rows."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum, auto

from provisioning.domain.data_loss import DataLoss
from provisioning.domain.enums import (
    OPEN_STATES,
    BackupState,
    FormerState,
    OperationKind,
    OperationState,
    PauseReason,
    StepKind,
)
from provisioning.domain.health import Health
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import Lifecycle
from provisioning.domain.start_backoff import StartBackoff


def is_observe_only(release: str, former_state: FormerState) -> bool:
    """Return whether a cluster is on a former engine for which its owner has requested nothing."""
    return not is_managed(release) and former_state is FormerState.UNTOUCHED


class Deletion(Enum):
    """How far a cluster's deletion has come."""

    NONE = auto()
    UNDOABLE = auto()
    FINAL = auto()
    # Requested before Flowplane had its own engine. The owner confirms or undoes it.
    PAUSED = auto()


@dataclass(frozen=True, slots=True)
class Rollout:
    """An upgrade, downgrade or restore that has not finished.

    Attributes:
        previous_release: the release before an upgrade or downgrade; "" for a restore.
        is_committed: the engine was healthy, and its rollback data is being deleted.
        has_failed_irreversibly: an upgrade failed and cannot be rolled back. Only a restore depends on this, and it
            costs two queries, so only `selectors.load_situation` sets it.
        has_restarted: a node has started with the new release or data.
    """

    previous_release: str = ""
    is_committed: bool = False
    has_failed_irreversibly: bool = False
    has_restarted: bool = False


@dataclass(frozen=True, slots=True)
class PendingResize:
    """A new size with which the cluster has not been healthy yet. `previous` names the size to go back to."""

    previous: str
    added_memory_mib: int


@dataclass(frozen=True, slots=True)
class RegionStatus:
    """Whether a region carries out changes."""

    name: str = ""
    maintenance_since: datetime | None = None
    maintenance_note: str = ""
    unreachable_since: datetime | None = None
    is_lost: bool = False


@dataclass(frozen=True, slots=True)
class FormerEngineStatus:
    """The owner's request for a former engine, and what was last observed. `is_running` is None before that."""

    state: FormerState = FormerState.UNTOUCHED
    is_running: bool | None = None
    has_data: bool = False


@dataclass(frozen=True, slots=True)
class Situation:
    """Everything about one cluster that decides whether something may be done to it now.

    Attributes:
        is_temporary: the cluster is a restore test's copy.
        is_archiving: its point-in-time recovery is on.
        is_growing: a resize that adds partitions or replicas may still go back.
        has_pending_backup: a backup is known to be in progress, which may belong to a change or run beside it.
        is_recovering: it has not served yet in the region to which it was recovered.
        has_switched: its latest change is a move that has made the target its region.
        has_store: the installation has a backup store.
        operation: the kind of the open change, or else of an operation that could run beside one.
        former_engine: None if the cluster has always run on Flowplane's own engine.
    """

    release: str
    lifecycle: Lifecycle = Lifecycle.RUNNING
    deletion: Deletion = Deletion.NONE
    rollout: Rollout | None = None
    pause_reason: PauseReason = PauseReason.NONE
    region: RegionStatus = RegionStatus()
    health: Health = field(default_factory=Health)
    is_protected: bool = False
    is_suspended_by_operator: bool = False
    is_temporary: bool = False
    is_archiving: bool = False
    is_growing: bool = False
    has_pending_backup: bool = False
    is_recovering: bool = False
    has_switched: bool = False
    has_store: bool = True
    operation: OperationKind | None = None
    former_engine: FormerEngineStatus | None = None
    data_loss: DataLoss | None = None

    @property
    def is_managed(self) -> bool:
        """Whether the cluster is on Flowplane's own engine."""
        return is_managed(self.release)

    @property
    def former_state(self) -> FormerState:
        """The progress of the owner's request for the former engine."""
        return self.former_engine.state if self.former_engine else FormerState.UNTOUCHED

    @property
    def is_observe_only(self) -> bool:
        """Whether workers only observe the cluster."""
        return is_observe_only(self.release, self.former_state)


@dataclass(frozen=True, slots=True)
class OperationSituation:
    """An operation's progress.

    Attributes:
        is_latest: no later change has superseded it.
        error_code: why it failed or waits for its next attempt; "" if neither.
        started_steps: the steps that may have had an effect.
        is_final: it is a move that has switched regions, or a resize that has changed the layout of the data for good
            or is taking such a change back.
    """

    kind: OperationKind
    state: OperationState = OperationState.RUNNING
    is_latest: bool = True
    error_code: str = ""
    started_steps: frozenset[StepKind] = frozenset()
    is_final: bool = False

    @property
    def is_open(self) -> bool:
        """Whether it is pending or running."""
        return self.state in OPEN_STATES

    @property
    def is_failing(self) -> bool:
        """Whether it has failed, or waits for its next attempt after an error."""
        return self.state is OperationState.FAILED or (self.is_open and bool(self.error_code))


@dataclass(frozen=True, slots=True)
class BackupSituation:
    """A backup's state, and who is using it.

    Attributes:
        release: the engine release that wrote it.
        is_being_read: a cluster is still restoring its data.
        is_being_tested: a restore test's copy of it exists.
        is_another_being_tested: the organization has a restore test of another backup.
        is_suspended_by_operator: its cluster is.
    """

    release: str
    state: BackupState = BackupState.COMPLETED
    region: RegionStatus = RegionStatus()
    is_being_read: bool = False
    is_being_tested: bool = False
    is_another_being_tested: bool = False
    is_suspended_by_operator: bool = False


@dataclass(frozen=True, slots=True)
class Attempts:
    """What the reconciler has tried on a cluster so far. `now` is the database's time.

    Attributes:
        tried_steps: the steps that the open operation has started at least once.
        failures: the reconciliations in a row that ended with an error.
        starts: the most starts of any cell since it was last steady.
        backoff: when each cell may start again.
        rollout_deadline: when the rollout must be healthy; None until its engine has started.
        failing_since: since when a known fault has kept the clients of the rollout or resize waiting, or None.
    """

    now: datetime
    tried_steps: frozenset[StepKind] = frozenset()
    failures: int = 0
    starts: int = 0
    backoff: StartBackoff = field(default_factory=StartBackoff)
    rollout_deadline: datetime | None = None
    failing_since: datetime | None = None
