"""Management requests to a node in any kind of region, and the messages for its responses.

Only the codes listed here are passed on. Text from the node never is, because it might contain workflow data.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from enum import StrEnum
from http import HTTPStatus
from typing import Any

from common.errors import Permanent, Temporary
from flowplane_shared.sleep import SleepPhase
from provisioning.backends.engine.client import NodeClient, RequestTimeouts
from provisioning.backends.engine.losses import read_damaged_backups, read_history
from provisioning.domain.client_limits import NodeClients
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.history_losses import HistoryState
from provisioning.domain.operator_notes import with_note
from provisioning.domain.sleep import ObservedSleep
from provisioning.domain.spec import (
    BackupRef,
    DesiredCluster,
    DesiredData,
    DesiredPlacement,
    ObservedNode,
    RestoreFault,
    TaskState,
)

# A node responds within milliseconds, even under load.
TIMEOUTS = RequestTimeouts(connect=1.0, read=2.0)

# The largest number that the database stores.
_MAX_ATTENTION = 2**63 - 1
# Flowplane adopts a higher token version from a node, and must be able to store many more.
_MAX_TOKEN_VERSION = 10**9

STORE_EXIT = 10
NEWER_FORMAT_EXIT = 5
DAMAGED_EXIT = 6
# Flowplane asks for this exit, so it is no crash.
CONTINUING_EXIT = 16
DAMAGE_MESSAGE = "The engine cannot read its data: files on the region's disk are damaged or missing."
# Exit status -> (the code at the end of the node's last log line, the cause).
EXITS = {
    2: ("invalid_setting", "its certificate, the region's token keys or another setting cannot be used"),
    3: ("folder_in_use", "another process uses its data"),
    4: ("folder_not_writable", "it cannot write to its folder"),
    NEWER_FORMAT_EXIT: ("newer_format", "a later release wrote its data"),
    DAMAGED_EXIT: ("data_damaged", "its data is damaged"),
    7: ("address_not_available", "its port was taken"),
    8: ("log_server_failed", "its log server could not be started"),
    9: ("disk_full", "the disk was full"),
    STORE_EXIT: ("store_unavailable", "the backup store is unreachable or denies access"),
    11: ("backup_unusable", "the backup is missing from the store, damaged, or from a later release"),
    12: ("data_not_kept", "its data is newer than requested, and the earlier data was not kept"),
    13: ("out_of_memory", "its data does not fit into its memory"),
    14: ("partitions_added", "the cluster has more partitions, which the node runs from its next start"),
    15: ("replaced", "the cluster now runs in another region"),
    CONTINUING_EXIT: ("continuing", "it continues without the lost data from its next start"),
    17: ("lacks_resources", "it could not get enough open files, processes or memory"),
}
# The exit statuses of a node whose restore has failed.
_RESTORE_EXITS = {STORE_EXIT: RestoreFault.STORE_UNAVAILABLE, 11: RestoreFault.BACKUP_UNUSABLE, 12: None}

_RESTART_HINT = "Suspend the cluster and resume it, then try again."
_TRANSFER_FAILURES = {
    "no_store": (
        "The engine was started before its region had a backup store. Flowplane restarts a replicated cluster by "
        "itself, without downtime: try again after that. Suspend and resume a cluster with a single node."
    ),
    "store_unreachable": "The engine cannot reach the backup store. Try again when an operator has checked it.",
    "store_busy": "The backup store throttles requests, or times them out. Try again later.",
    "store_refused": with_note(
        "The backup store denies the engine access. Try again when an operator has checked it.",
        "Check the store's keys and bucket. The cluster needs a restart to apply new ones.",
    ),
    "backup_missing": "The backup store does not have this backup any more. Choose another one.",
    "erasures_locked": "No sealing key opens the erasures of this backup. An operator must add the earlier key.",
    "backup_damaged": "The backup is damaged in the store: it does not match its checksums. Choose another one.",
    "newer_format": "This backup is from a later release. Upgrade the cluster first, or choose an earlier backup.",
    "data_not_kept": (
        "The engine's data is newer than requested, and the earlier data is gone. The engine keeps running on its "
        "current data."
    ),
    "disk_full": "The engine's disk has no space for the backup. Try again when an operator has freed some.",
    "cell_unavailable": "A cell of the cluster is not available, and a backup needs all cells. Try again later.",
    "other_cells": "This backup has more cells than the cluster, or other partitions in them. Choose another one.",
    "timed_out": "The backup was not copied within 15 minutes. Try again when an operator has checked the store.",
}
_TRANSFER_FAULTS = {"backup_missing": RestoreFault.BACKUP_UNUSABLE, "backup_damaged": RestoreFault.BACKUP_UNUSABLE}
_ARCHIVE_FAILURES = {
    "store_unreachable": "The engine cannot reach the backup store.",
    "store_busy": "The backup store throttles requests, or times them out.",
    "store_refused": "The backup store denies the engine access.",
    "disk_full": "The engine's disk is full.",
    "cell_unavailable": "A cell of the cluster is not available, and a restore point needs all cells.",
    "timed_out": "The backup store is too slow.",
}
_OTHER_ARCHIVE_FAILURE = with_note("The cause is unknown.", "The engine's log names the cause.")
_OTHER_FAILURE = with_note("The engine could not copy the backup.", "See its log for the cause.")


class NodeStatus(StrEnum):
    """A node's health status."""

    SERVING = "serving"
    STARTING = "starting"
    AWAITING_BACKUP = "awaiting_backup"
    STOPPING = "stopping"
    DISK_LOW = "disk_low"
    DISK_FULL = "disk_full"
    MEMORY_LOW = "memory_low"
    MEMORY_FULL = "memory_full"
    DATA_DAMAGED = "data_damaged"
    REBUILDING = "rebuilding"
    OUT_OF_MEMORY = "out_of_memory"
    LACKS_RESOURCES = "lacks_resources"
    FOLDER_NOT_WRITABLE = "folder_not_writable"
    LOG_SERVER_FAILED = "log_server_failed"
    LOG_UNAVAILABLE = "log_unavailable"
    LOG_LOST_RECORDS = "log_lost_records"
    MAJORITY_LOST = "majority_lost"
    NO_RESPONSE = "no_answer"
    UNKNOWN = "unknown"

    @property
    def lacks_memory(self) -> bool:
        return self in (NodeStatus.MEMORY_LOW, NodeStatus.MEMORY_FULL)

    @property
    def is_shortage(self) -> bool:
        """Whether the node rejects new work, but continues running instances and forwards calls to other nodes."""
        return self is NodeStatus.DISK_LOW or self.lacks_memory

    @property
    def is_fault(self) -> bool:
        """Whether the node has a problem of its own, and does not just start, stop or wait for other nodes."""
        return self not in _ORDINARY_STATUSES

    @property
    def message(self) -> str:
        """Why the node is unhealthy, or "" if it is healthy."""
        return _STATUS_MESSAGES[self]


# A node passes through these in any start, stop or failover.
_ORDINARY_STATUSES = frozenset(
    {
        NodeStatus.SERVING,
        NodeStatus.STARTING,
        NodeStatus.REBUILDING,
        NodeStatus.AWAITING_BACKUP,
        NodeStatus.STOPPING,
        NodeStatus.LOG_UNAVAILABLE,
        NodeStatus.NO_RESPONSE,
    }
)
_STATUS_MESSAGES = {
    NodeStatus.SERVING: "",
    NodeStatus.STARTING: "The engine is reading its data.",
    NodeStatus.AWAITING_BACKUP: "The engine is waiting for the last changes from the previous region.",
    NodeStatus.STOPPING: "The engine is stopping.",
    NodeStatus.DISK_LOW: (
        "The engine's disk is nearly full. Running instances continue, but new work is rejected until you expand "
        "the disk or an operator frees space."
    ),
    NodeStatus.DISK_FULL: (
        "The engine's disk is full. Running instances are kept. Work resumes when an operator frees space."
    ),
    NodeStatus.MEMORY_LOW: (
        "The engine's memory is nearly full, so it rejects new work. Running instances, buffered messages and deployed "
        "models use it: see the cluster's alerts, and free memory or choose a larger size."
    ),
    NodeStatus.MEMORY_FULL: (
        "The engine's memory is full, so no new work starts and timers wait. See the cluster's alerts, and free memory "
        "or choose a larger size."
    ),
    NodeStatus.DATA_DAMAGED: with_note(
        "Its data is damaged. It rebuilds the data by itself once all other replicas serve. If this lasts, an operator "
        "must act.",
        "The node's log says what it waits for. Follow the runbook: “A node has lost its data”.",
    ),
    NodeStatus.REBUILDING: "Its data was damaged, and it is copying the data of the other nodes.",
    NodeStatus.OUT_OF_MEMORY: "The engine gets too little memory to open its files. It keeps retrying.",
    NodeStatus.LACKS_RESOURCES: with_note(
        "The engine cannot open its files for lack of system resources. It keeps retrying.",
        "Check the machine's limits for open files and processes.",
    ),
    NodeStatus.FOLDER_NOT_WRITABLE: with_note(
        "The engine is not allowed to use some of its files. Work resumes when an operator has corrected that.",
        "Check the owner and the modes in its data folder, and that the disk is not read-only.",
    ),
    NodeStatus.LOG_SERVER_FAILED: "The engine cannot write its log, so it rejects commands. It keeps retrying.",
    NodeStatus.LOG_UNAVAILABLE: with_note(
        "A node cannot reach a majority of the cluster's log servers. It resumes when they are back with their data. "
        "If that lasts, an operator must act.",
        "Follow the runbook: “The log is unavailable”.",
    ),
    NodeStatus.LOG_LOST_RECORDS: with_note(
        "The engine's log has lost acknowledged records, so the engine has stopped the affected partitions and keeps "
        "what it knows of them. An operator must act.",
        "Follow the runbook: “The log has lost records”.",
    ),
    NodeStatus.MAJORITY_LOST: "Most nodes have lost their data, so the cluster has stopped. An operator must act.",
    NodeStatus.NO_RESPONSE: "The engine's process is running but is not responding.",
    NodeStatus.UNKNOWN: "The engine reports a problem that this release of Flowplane does not know.",
}


@dataclass(frozen=True, slots=True)
class NodeReport:
    """What a node says about itself and its cluster.

    Attributes:
        keeps_previous: it keeps rollback data from a restore or an upgrade.
        healthy_partitions: how many of its cell's partitions accept commands, as far as this node can see.
        archive_failure: why its last attempt to archive the log failed, as a sentence; otherwise "".
        attention: as in `ObservedCluster`. Before release 1.7.0, only node 0 reports it.
        history, damaged_backups, has_monitors: as in `ObservedCluster`.
        partitions, open_partitions: how many it runs, and how many take instances in all cells; 0 if unknown.
        has_caught_up: as in `ObservedNode`.
        sealed_for, is_sealed: `frozen_for` and `is_frozen` of `ObservedNode`. These fields keep the spelling of the
            node's status, because a local region saves reports under the names of their fields.
    """

    status: NodeStatus
    keeps_previous: bool = False
    healthy_partitions: int = 0
    archive_failure: str = ""
    attention: int | None = None
    partitions: int = 0
    open_partitions: int = 0
    has_caught_up: bool = False
    sealed_for: int = 0
    is_sealed: bool = False
    revoked_through: int | None = None
    revoked_below_version: int | None = None
    unaudited_changes: int = 0
    history: tuple[str, str] = ("", "")
    damaged_backups: tuple[tuple[int, int], ...] = ()
    data_loss: DataLoss | None = None
    unreachable_cells: tuple[int, ...] = ()
    has_monitors: bool | None = None
    data_format: int = 0
    history_limit_mib: int | None = None
    sleep: ObservedSleep = field(default_factory=ObservedSleep)
    clients: NodeClients = field(default_factory=NodeClients)

    def add_to(self, node: ObservedNode) -> ObservedNode:
        """Return an observed node with its fault, its part in a move, its revocations and its changes."""
        has_lost_records = self.status in (NodeStatus.LOG_LOST_RECORDS, NodeStatus.MAJORITY_LOST)
        node = replace(node, has_fault=self.status.is_fault, may_hold_only_copy=has_lost_records)
        node = replace(node, revoked_through=self.revoked_through, unaudited_changes=self.unaudited_changes)
        node = replace(node, revoked_below_version=self.revoked_below_version, data_format=self.data_format)
        node = replace(node, history_limit_mib=self.history_limit_mib)
        awaits_backup = self.status is NodeStatus.AWAITING_BACKUP
        return replace(node, frozen_for=self.sealed_for, is_frozen=self.is_sealed, awaits_backup=awaits_backup)

    def has_all_leaders(self, desired_partitions: int) -> bool:
        """Return whether all its partitions accept commands. While a cluster grows, it may run fewer than desired."""
        return self.healthy_partitions >= (self.partitions or desired_partitions)


@dataclass(frozen=True, slots=True)
class Transfer:
    """A node's progress in downloading or uploading a backup. The default means that nothing is left to transfer."""

    state: TaskState = TaskState.DONE
    message: str = ""
    fault: RestoreFault | None = None


@dataclass(frozen=True, slots=True)
class Node:
    """A running node. Each method sends one request and is idempotent.

    Commands raise `Temporary` if the node is not ready, and `Permanent` if it does not support them.
    """

    client: NodeClient

    def status(self) -> NodeStatus:
        return self.report().status

    def report(self) -> NodeReport:
        """Return the node's status and whether it keeps rollback data."""
        response = self.client.request("GET", "status", timeouts=TIMEOUTS)
        if response is None:
            return NodeReport(NodeStatus.NO_RESPONSE)
        try:
            body = response.content
            status = NodeStatus(body["reason"] or body["state"])
            # Release 1.0 has one partition, and does not count it.
            healthy_partitions = int(body.get("healthy_partitions", status is NodeStatus.SERVING))
            code = body.get("archive_failure")
            archive_failure = _ARCHIVE_FAILURES.get(code, _OTHER_ARCHIVE_FAILURE) if code else ""
            number = body.get("attention")
            attention = number if type(number) is int and 0 <= number <= _MAX_ATTENTION else None
            keeps_previous = body.get("keeps_previous") is True
            return NodeReport(
                status,
                keeps_previous,
                healthy_partitions,
                archive_failure,
                attention,
                partitions=len(body.get("partitions", ())),
                open_partitions=int(body.get("open_partitions", 0)),
                has_caught_up=body["state"] == NodeStatus.SERVING,
                sealed_for=int(body.get("sealed_for", 0)),
                is_sealed=body.get("is_sealed") is True,
                revoked_through=int(body["revoked_through"]) if "revoked_through" in body else None,
                revoked_below_version=_read_revoked_version(body),
                unaudited_changes=int(body.get("unaudited_changes", 0)),
                data_format=int(body.get("format") or 0),
                history=read_history(body),
                history_limit_mib=int(body["history_limit_bytes"]) // 2**20 if "history_limit_bytes" in body else None,
                sleep=read_sleep(body),
                clients=NodeClients.from_status(body),
                damaged_backups=read_damaged_backups(body),
                data_loss=DataLoss.from_json(body["data_loss"]) if body.get("data_loss") else None,
                has_monitors=None if body.get("has_monitors") is None else body["has_monitors"] is True,
                unreachable_cells=tuple(map(int, body.get("unreachable_cells", ()))),
            )
        except ValueError, LookupError, TypeError:
            return NodeReport(NodeStatus.UNKNOWN)

    def back_up(self, backup: BackupRef) -> None:
        """Start a backup. A backup interrupted by a restart is retaken under the same number."""
        self._command(f"backup?number={backup.number}")

    def backup_state(self, backup: BackupRef) -> tuple[TaskState, str]:
        """Return a backup's state and a message."""
        progress = self._progress(f"backup?number={backup.number}", "The engine is writing the backup.")
        if progress is None:
            return TaskState.ABSENT, ""
        return progress.state, progress.message

    def restore(self, data: DesiredData) -> None:
        """Start fetching a backup while the node keeps serving its current data."""
        self._command(_restore_path(data))

    def restore_state(self, data: DesiredData, *, is_serving: bool = False) -> Transfer:
        """Return a restore's progress. DONE means that the node can be restarted on this data.

        A node that neither responds nor serves can also be restarted: it fetches the data at startup.
        """
        progress = self._progress(_restore_path(data), "The engine is fetching the backup.")
        if progress is not None:
            return progress
        if is_serving:
            return Transfer(TaskState.RUNNING, "The engine is slow to respond.")
        return Transfer(TaskState.DONE)

    def set_freeze(self, placement: DesiredPlacement, number: int) -> None:
        """See `ClusterBackend`."""
        if placement.frozen_for == number:
            self._command(f"seal?for={number}")
        else:
            self._command(f"unseal?for={number}")

    def continue_after_loss(self, desired: DesiredCluster) -> None:
        """See `ClusterBackend`. A node refuses if the loss has changed, which the next observation shows."""
        self._command("continue?without_erasures=yes" if desired.continues_without_erasures else "continue")

    def set_history_limit(self, mib: int) -> None:
        """Give the history its share of a disk that has grown."""
        self._command(f"history-limit?megabytes={mib}")

    def allow_dozing(self, after_seconds: int) -> None:
        """Let a single node doze after this long without work, or never with 0. It remembers that."""
        self._command(f"doze?after={after_seconds}")

    def sleep(self) -> int | None:
        """Ask the node to sleep. Return when it must wake, in seconds since 1970, or None unless it has agreed.

        That time derives from workflow state, so only the region may keep it.
        """
        response = self.client.request("POST", "sleep", timeouts=TIMEOUTS)
        if response is None or not isinstance(body := response.content, dict):
            return None
        wake_at = body.get("wake_at")
        return wake_at if type(wake_at) is int else None

    def delete_previous(self) -> None:
        """Delete the node's rollback data."""
        self._command("previous/delete")

    def _command(self, path: str) -> None:
        response = self.client.request("POST", path, timeouts=TIMEOUTS)
        if response is not None and response.status == HTTPStatus.NOT_FOUND:
            raise Permanent(
                with_note(f"This engine was started before backups were supported. {_RESTART_HINT}", "Restart it.")
            )
        if response is None or response.status != HTTPStatus.OK:
            raise Temporary("The engine is not responding or is not ready.")

    def _progress(self, path: str, running_message: str) -> Transfer | None:
        response = self.client.request("GET", path, timeouts=TIMEOUTS)
        if response is None:
            return None
        try:
            state = TaskState(response.content["state"])
            reason = response.content["reason"]
            failure = _TRANSFER_FAILURES.get(reason, _OTHER_FAILURE)
        except ValueError, LookupError, TypeError:
            return Transfer(TaskState.ABSENT)
        if reason == "number_taken":
            # Numbers are never reused, so this same backup completed before the request was repeated.
            return Transfer(TaskState.DONE)
        if state is TaskState.FAILED:
            return Transfer(state, failure, _TRANSFER_FAULTS.get(reason))
        if state is TaskState.RUNNING:
            return Transfer(state, running_message)
        return Transfer(state)


def report_of_sleeper(phase: SleepPhase, *, has_senders: bool = False) -> NodeReport:
    """Return what stands for the report of a node that sleeps or wakes. Only a healthy one falls asleep."""
    return NodeReport(
        NodeStatus.SERVING,
        has_caught_up=True,
        history=(HistoryState.UNKNOWN, ""),
        sleep=ObservedSleep(phase, has_senders=has_senders),
    )


def read_sleep(status: dict[str, Any]) -> ObservedSleep:
    """Return what a node's status says about its rest."""
    if status.get("sleep") not in list(SleepPhase):
        return ObservedSleep()
    used_since = status.get("used_since")
    return ObservedSleep(
        SleepPhase(status["sleep"]),
        is_used=status.get("is_used") is True,
        is_unneeded=status.get("is_unneeded") is True,
        has_senders=status.get("has_senders") is True,
        used_since=used_since if type(used_since) is int else 0,
    )


def restore_from(data: DesiredData) -> str:
    """Return the node's name for the data's source backup, or "" if the data was not restored."""
    return f"{data.source.cluster_id}/{data.source.number}" if data.source else ""


def explain_exit(status: int) -> str:
    """Return the cause of an exit status as a clause, or "" if it is unknown."""
    return EXITS.get(status, ("", ""))[1]


def find_restore_failure(status: int, desired: DesiredCluster) -> Transfer | None:
    """Return the failed download if this cluster's node has exited because of it, otherwise None."""
    if status == STORE_EXIT and desired.requires_data and desired.size.replication_factor > 1:
        # Such a node loads no backup. It continues without lost data, and needs the store for its erasures.
        return None
    return explain_failed_restore(status)


def explain_failed_restore(status: int) -> Transfer | None:
    """Return the failed download if the exit status means a failed restore, otherwise None."""
    if status not in _RESTORE_EXITS:
        return None
    message = f"The engine could not restore the backup: {explain_exit(status)}."
    return Transfer(TaskState.FAILED, message, _RESTORE_EXITS[status])


def _read_revoked_version(status: dict[str, object]) -> int | None:
    version = status.get("revoked_below_version")
    return version if type(version) is int and 0 <= version <= _MAX_TOKEN_VERSION else None


def _restore_path(data: DesiredData) -> str:
    return f"restore?epoch={data.timeline}&from={restore_from(data)}"
