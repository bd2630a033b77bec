"""The declaration of each step of an operation. docs/develop/how-to-add.md says how to add one. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from provisioning.domain.enums import StepKind, label_of


@dataclass(frozen=True, slots=True, kw_only=True)
class StepDeclaration:
    """Everything that progress, previews and cancelling know about a step. Each kind of operation sets its time limit.

    Attributes:
        title: what it does, as a line of an operation's progress.
        usual_seconds: its median and its 95th percentile, until an organization has a history. These are generous
            estimates for a machine with two busy cores. None is for a step that waits for a date.
        repeats: it repeats its action until it completes, so many attempts are no sign of a problem.
        awaits_nodes: it waits for nodes to start or stop, so a node's lasting fault lets it be checked less often.
        interrupts_clients: previews announce downtime for it.
        changes_engine: once it has started, a rollback has steps of its own.
        is_irreversible: an operation with this step cannot be undone after it has completed.
        begins_with_attempt: it has had no effect before its first attempt, although it is in progress.
        keeps_attempts: a retry of its operation does not reset their number.
        may_finish_unseen: it counts as done, and not as skipped, if no reconciliation saw it in progress.
    """

    title: str
    usual_seconds: tuple[float, float] | None
    repeats: bool = False
    awaits_nodes: bool = False
    interrupts_clients: bool = False
    changes_engine: bool = False
    is_irreversible: bool = False
    begins_with_attempt: bool = False
    keeps_attempts: bool = False
    may_finish_unseen: bool = False


STEPS: dict[StepKind, StepDeclaration] = {
    StepKind.TAKE_BACKUP: StepDeclaration(title="Create a backup", usual_seconds=(3, 60)),
    StepKind.PREPARE_RELEASE: StepDeclaration(title="Prepare the engine release", usual_seconds=(40, 180)),
    StepKind.RESTORE_DATA: StepDeclaration(title="Download the backup", usual_seconds=(10, 120)),
    StepKind.STOP_ENGINE: StepDeclaration(
        title="Stop the engine, keeping its data",
        usual_seconds=(1, 10),
        awaits_nodes=True,
        interrupts_clients=True,
        changes_engine=True,
    ),
    StepKind.START_ENGINE: StepDeclaration(
        title="Start the engine", usual_seconds=(1, 5), awaits_nodes=True, changes_engine=True
    ),
    StepKind.ROLLING_RESTART: StepDeclaration(
        title="Restart nodes one at a time, while the others serve",
        usual_seconds=(40, 180),
        repeats=True,
        awaits_nodes=True,
        changes_engine=True,
        begins_with_attempt=True,  # it first waits until all nodes are healthy
        keeps_attempts=True,  # they say whether cancelling has a node to put back
    ),
    StepKind.AWAIT_HEALTHY: StepDeclaration(
        title="Wait until all partitions are healthy", usual_seconds=(1, 30), awaits_nodes=True
    ),
    StepKind.RESCALE: StepDeclaration(title="Redistribute partitions across nodes", usual_seconds=(5, 60)),
    StepKind.RETIRE_NODES: StepDeclaration(
        title="Stop unused nodes and delete their data", usual_seconds=(4, 15), repeats=True, awaits_nodes=True
    ),
    StepKind.REBALANCE: StepDeclaration(title="Rebalance partition leaders", usual_seconds=(0.5, 5)),
    StepKind.DISCARD_PREVIOUS: StepDeclaration(title="Delete rollback data", usual_seconds=(0.5, 5), repeats=True),
    StepKind.UNDO_WINDOW: StepDeclaration(title="Wait until the undo window closes", usual_seconds=None),
    StepKind.REMOVE: StepDeclaration(
        title="Delete the engine and its data", usual_seconds=(2, 10), repeats=True, interrupts_clients=True
    ),
    StepKind.FINISH_DELETION: StepDeclaration(title="Finish deletion", usual_seconds=(0.5, 5)),
    StepKind.STOP_FORMER: StepDeclaration(
        title="Stop the former engine permanently, keeping its data",
        usual_seconds=(5, 35),
        repeats=True,
        interrupts_clients=True,
        is_irreversible=True,
    ),
    StepKind.DELETE_FORMER: StepDeclaration(
        title="Delete the former engine’s data", usual_seconds=(2, 30), repeats=True
    ),
    StepKind.CHECK_TARGET: StepDeclaration(title="Check the new region", usual_seconds=(0.5, 30)),
    StepKind.FENCE: StepDeclaration(
        title="Tell the old engine to stop, and give it time to do so", usual_seconds=(30, 45)
    ),
    StepKind.COPY_BACKUPS: StepDeclaration(title="Copy the backups to the new region", usual_seconds=(2, 600)),
    StepKind.START_TARGET: StepDeclaration(title="Download the data in the new region", usual_seconds=(10, 180)),
    StepKind.FREEZE: StepDeclaration(
        title="Pause the engine", usual_seconds=(1, 10), repeats=True, interrupts_clients=True
    ),
    StepKind.FINAL_BACKUP: StepDeclaration(title="Back up the last changes", usual_seconds=(3, 30)),
    StepKind.CATCH_UP: StepDeclaration(title="Load the data in the new region", usual_seconds=(4, 30)),
    StepKind.SWITCH_REGION: StepDeclaration(title="Switch the address to the new region", usual_seconds=(0.5, 5)),
    StepKind.UNFREEZE: StepDeclaration(title="Serve clients again", usual_seconds=(1, 10), repeats=True),
    StepKind.CONTINUE: StepDeclaration(
        title="Continue from the remaining data", usual_seconds=(10, 120), repeats=True, awaits_nodes=True
    ),
    StepKind.DELIVER_REVOCATION: StepDeclaration(
        title="Tell the nodes to reject earlier tokens",
        usual_seconds=(1, 10),
        may_finish_unseen=True,  # the clock process may deliver it before a worker looks
    ),
    StepKind.EXPAND_DISK: StepDeclaration(
        title="Expand the disks while the nodes serve",
        usual_seconds=(5, 180),
        keeps_attempts=True,  # they say that the disk may still arrive
        may_finish_unseen=True,  # a local disk grows within one reconciliation
    ),
    StepKind.RESTART_HUNG: StepDeclaration(title="Restart a node that has stopped responding", usual_seconds=(35, 60)),
    StepKind.REPAIR_DRIFT: StepDeclaration(title="Repair changed objects", usual_seconds=(0.5, 5)),
}


def declaration_of_step(kind: str) -> StepDeclaration:
    """Return a step's declaration. A step of a later release has the defaults."""
    return STEPS.get(StepKind(kind)) or StepDeclaration(title=label_of(kind), usual_seconds=None)
