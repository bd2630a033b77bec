"""What the control plane asks of a node, in either kind of region, and its answers put into sentences.

Only codes that are named here get any further. No text of the node's own does: it might hold workflow data.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from http import HTTPStatus

from common.errors import Permanent, Temporary
from provisioning.backends.engine.door import Door, Limits
from provisioning.spec import BackupRef, DesiredData, Work

# A node answers within milliseconds, also under load.
LIMITS = Limits(connect=1.0, read=2.0)

DAMAGED_EXIT = 6
DAMAGE = "The engine cannot read its data: files of it are damaged or missing on the region's disk."
# A node's exit status, the code that ends its last line, and the cause.
EXITS = {
    2: ("invalid_setting", "its certificate, the region's token keys or another setting cannot be used"),
    3: ("folder_in_use", "another process uses its data"),
    4: ("folder_not_writable", "it cannot write to its folder"),
    5: ("newer_format", "a later release wrote its data"),
    DAMAGED_EXIT: ("data_damaged", "its data is damaged"),
    7: ("address_not_available", "its port was taken"),
    8: ("log_server_failed", "its log server could not be started"),
    9: ("disk_full", "the disk was full"),
    10: ("store_unavailable", "the backup store does not answer it, or refuses it"),
    11: ("backup_unusable", "the backup is missing from the store, damaged, or of a later release"),
    12: ("data_not_kept", "it has later data than is asked for, and the earlier data is not kept"),
}
_RESTORE_EXITS = frozenset({10, 11, 12})

_RESTART = "Suspend the cluster and resume it, then try again."
_TRANSFER_FAILURES = {
    "no_store": f"The engine was started before its region had a backup store. {_RESTART}",
    "store_unreachable": "The backup store does not answer the engine. Try again when an operator has checked it.",
    "store_refused": (
        "The backup store refuses the engine. An operator has to check its keys and its bucket; an engine learns new "
        "ones when its cluster is suspended and resumed."
    ),
    "backup_missing": "The backup store does not have this backup any more. Choose another one.",
    "backup_damaged": "The backup is damaged in the store: it does not match its checksums. Choose another one.",
    "newer_format": "A later release took this backup. Upgrade the cluster first, or choose an earlier backup.",
    "data_not_kept": "The engine has later data than is asked for, and the earlier data is gone. It goes on as it is.",
    "disk_full": "The engine's disk has no room for the backup. Try again when an operator has freed space.",
    "timed_out": "The backup was not copied within 15 minutes. Try again when an operator has checked the store.",
}
_OTHER_FAILURE = "The engine could not copy the backup. Its log says why."


class NodeStatus(StrEnum):
    """How a node is."""

    SERVING = "serving"
    STARTING = "starting"
    STOPPING = "stopping"
    DISK_LOW = "disk_low"
    DISK_FULL = "disk_full"
    MEMORY_LOW = "memory_low"
    MEMORY_FULL = "memory_full"
    LOG_SERVER_FAILED = "log_server_failed"
    NO_ANSWER = "no_answer"
    UNKNOWN = "unknown"

    @property
    def sentence(self) -> str:
        """Say why the node is not healthy; "" when it is."""
        return _SENTENCES[self]


_SENTENCES = {
    NodeStatus.SERVING: "",
    NodeStatus.STARTING: "The engine is reading its data.",
    NodeStatus.STOPPING: "The engine is stopping.",
    NodeStatus.DISK_LOW: (
        "The engine's disk is nearly full. Running instances go on, but it takes no new instances, messages or "
        "deployments until an operator frees space."
    ),
    NodeStatus.DISK_FULL: "The engine's disk is full. Nothing is lost, and it goes on when an operator frees space.",
    NodeStatus.MEMORY_LOW: (
        "The engine's memory is nearly full, so it takes no new instances, messages or deployments. Complete or cancel "
        "instances, or choose a larger size."
    ),
    NodeStatus.MEMORY_FULL: (
        "The engine's memory is full, so nothing new begins and timers wait. Complete or cancel instances, or choose a "
        "larger size."
    ),
    NodeStatus.LOG_SERVER_FAILED: "The engine cannot write its log, so it takes no commands. It keeps trying.",
    NodeStatus.NO_ANSWER: "The engine's process runs, and does not answer yet.",
    NodeStatus.UNKNOWN: "The engine reports a problem that this release of Flowplane does not know.",
}


@dataclass(frozen=True, slots=True)
class Report:
    """How a node is, and whether it keeps data from before a restore or an upgrade."""

    status: NodeStatus
    keeps_previous: bool = False


@dataclass(frozen=True, slots=True)
class Node:
    """A running node. Each method makes one request, and may run twice.

    Those that begin something raise `Temporary` when the node cannot now, and `Permanent` when it never can.
    """

    door: Door

    def status(self) -> NodeStatus:
        """Ask how it is."""
        return self.report().status

    def report(self) -> Report:
        """Ask how it is, and what it keeps."""
        answer = self.door.ask("GET", "status", limits=LIMITS)
        if answer is None:
            return Report(NodeStatus.NO_ANSWER)
        try:
            told = answer.content
            return Report(NodeStatus(told["reason"] or told["state"]), told.get("keeps_previous") is True)
        except (ValueError, LookupError, TypeError):
            return Report(NodeStatus.UNKNOWN)

    def back_up(self, backup: BackupRef) -> None:
        """Have it begin a backup. One that a restart cut off is taken anew, under the same number."""
        self._command(f"backup?number={backup.number}")

    def backup_state(self, backup: BackupRef) -> tuple[Work, str]:
        """Return how far a backup is, with a sentence."""
        return self._progress(f"backup?number={backup.number}", "The engine writes the backup.") or (Work.ABSENT, "")

    def restore(self, data: DesiredData) -> None:
        """Have it fetch a backup beside the data that it serves."""
        self._command(_restore_path(data))

    def restore_state(self, data: DesiredData, *, is_serving: bool = False) -> tuple[Work, str]:
        """Return whether the node can be restarted on this data (DONE), or how far fetching it is.

        One that neither answers nor serves may be restarted, and then fetches the data before it starts.
        """
        unanswered = (Work.RUNNING, "The engine is slow to answer.") if is_serving else (Work.DONE, "")
        return self._progress(_restore_path(data), "The engine fetches the backup.") or unanswered

    def delete_previous(self) -> None:
        """Have it delete what it keeps for going back."""
        self._command("previous/delete")

    def _command(self, path: str) -> None:
        answer = self.door.ask("POST", path, limits=LIMITS)
        if answer is not None and answer.status == HTTPStatus.NOT_FOUND:
            raise Permanent(f"The engine was started before Flowplane's engines took backups. {_RESTART}")
        if answer is None or answer.status != HTTPStatus.OK:
            raise Temporary("The engine does not answer, or is not ready.")

    def _progress(self, path: str, while_running: str) -> tuple[Work, str] | None:
        answer = self.door.ask("GET", path, limits=LIMITS)
        if answer is None:
            return None
        try:
            work = Work(answer.content["state"])
            failure = _TRANSFER_FAILURES.get(answer.content["reason"], _OTHER_FAILURE)
        except (ValueError, LookupError, TypeError):
            return Work.ABSENT, ""
        if answer.content["reason"] == "number_taken":
            # We use a number once, so this very backup was completed, and we asked again before we heard of it.
            return Work.DONE, ""
        return work, {Work.RUNNING: while_running, Work.FAILED: failure}.get(work, "")


def restore_from(data: DesiredData) -> str:
    """Return the node's name for the backup that this data begins with, "" for a cluster's own data."""
    return f"{data.source.cluster_id}/{data.source.number}" if data.source else ""


def explain_exit(status: int) -> str:
    """Return why a node ends with this status, as a clause; "" when that is not known."""
    return EXITS.get(status, ("", ""))[1]


def explain_failed_restore(status: int) -> str:
    """Return a sentence if a node ends with this status because it cannot get its data; else ""."""
    return f"The engine could not restore the backup: {explain_exit(status)}." if status in _RESTORE_EXITS else ""


def _restore_path(data: DesiredData) -> str:
    return f"restore?epoch={data.epoch}&from={restore_from(data)}"
