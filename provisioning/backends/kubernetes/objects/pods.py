"""Read an engine node's state from its pod. Pure.

Only the exit status of a container is read. Its log and termination message may contain workflow data.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from provisioning.backends.engine.node import CONTINUING_EXIT, explain_exit, restore_from
from provisioning.backends.kubernetes.objects.kinds import Object, annotations_in, meta
from provisioning.backends.kubernetes.objects.names import (
    DIGEST,
    ENGINE,
    RELEASE,
    RESTORE_FROM,
    SETTINGS_DIGEST,
    TIMELINE,
)
from provisioning.domain.operator_notes import with_note
from provisioning.domain.sleep import Room
from provisioning.domain.spec import STOP_GRACE_SECONDS, BackupRef, DesiredCluster, DesiredData

_IMAGE_REASONS = frozenset({"ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"})
# A scheduler message that contains one of these is about the volume.
_VOLUME_KEYWORDS = ("persistentvolumeclaim", "storageclass")
# Its words for a machine in another zone than the volume, in earlier and in later versions.
_OTHER_ZONE = ("volume node affinity conflict", "didn't match PersistentVolume's node affinity")
NO_FREE_SLOT = "exceed max volume count"
# The scheduler's words for a machine that is full. Each attached disk takes one of a machine's few slots.
_MISSING_ROOM = {
    "Insufficient memory": Room.MEMORY,
    NO_FREE_SLOT: Room.DISK_SLOT,
    "Insufficient cpu": Room.CPU,
    "Too many pods": Room.POD_SLOT,
    "Insufficient": Room.POD_SLOT,
}
_START_REASONS = frozenset({"CreateContainerConfigError", "CreateContainerError", "RunContainerError"})
# Exit statuses caused by something outside the node.
_CAUSES = {0: "its process was asked to stop", 137: "its process was killed", 143: "its process was asked to stop"}
MAX_MESSAGE_LENGTH = 300
STARTING_MESSAGE = "The engine is starting."
# A kubelet kills a pod after the grace period, so one that lasts this long is out of its kubelet's reach.
STUCK_SECONDS = 2 * STOP_GRACE_SECONDS
# A kubelet may report an exit only after it has started the next process. Losing readiness takes three failed probes.
_REPORT_DELAY = timedelta(seconds=3)


@dataclass(frozen=True, slots=True)
class Pod:
    """An engine's pod, or the template for one."""

    raw: Object

    @property
    def uid(self) -> str:
        return str(meta(self.raw).get("uid", ""))

    @property
    def digest(self) -> str:
        return annotations_in(self.raw).get(DIGEST, "")

    @property
    def settings_digest(self) -> str:
        return annotations_in(self.raw).get(SETTINGS_DIGEST, "")

    @property
    def release(self) -> str:
        return annotations_in(self.raw).get(RELEASE, "")

    @property
    def timeline(self) -> int | None:
        """The timeline that it was started on, or None if its annotation is not a number."""
        text = annotations_in(self.raw).get(TIMELINE, "0")
        return int(text) if text.isdecimal() else None

    @property
    def data(self) -> DesiredData | None:
        """The data that it was started on, or None if its annotations do not name any."""
        cluster_id, _, number = annotations_in(self.raw).get(RESTORE_FROM, "").partition("/")
        try:
            source = BackupRef(UUID(cluster_id), int(number)) if cluster_id else None
        except ValueError:
            return None
        return None if self.timeline is None else DesiredData(self.timeline, source)

    def has_data(self, data: DesiredData) -> bool:
        """Return whether the pod was started with this timeline and source backup."""
        annotations = annotations_in(self.raw)
        return (annotations.get(TIMELINE, "0"), annotations.get(RESTORE_FROM, "")) == (
            str(data.timeline),
            restore_from(data),
        )

    def is_current(self, desired: DesiredCluster) -> bool:
        """Return whether the pod was started with the desired configuration and data."""
        return self.digest == desired.digest and self.has_data(desired.data)

    @property
    def requires_data(self) -> bool:
        """Whether its node refuses an empty volume."""
        return self._setting("REQUIRE_DATA") is not None

    @property
    def partitions(self) -> int:
        text = self._setting("PARTITIONS") or ""
        return int(text) if text.isdecimal() else 1

    @property
    def copies(self) -> int:
        """The replication factor that it is started with."""
        return (self._setting("LOG_SERVERS") or "").count(",") // self.cells + 1

    @property
    def cells(self) -> int:
        text = self._setting("CELLS") or ""
        return max(int(text), 1) if text.isdecimal() else 1

    @property
    def is_single(self) -> bool:
        """Whether it is started as its cluster's only node."""
        return bool(self.raw) and self.copies == self.cells == 1

    @property
    def store(self) -> tuple[str | None, str | None]:
        """The endpoint and bucket that it is started with."""
        return self._setting("BACKUP_ENDPOINT"), self._setting("BACKUP_BUCKET")

    @property
    def requests(self) -> Mapping[str, str]:
        """The resources that the engine's container requests."""
        container: Object = next((found for found in self._containers if found.get("name") == ENGINE), {})
        return (container.get("resources") or {}).get("requests") or {}

    @property
    def is_finished(self) -> bool:
        return self._status.get("phase") in {"Succeeded", "Failed"}

    @property
    def is_ready(self) -> bool:
        return self._condition("Ready").get("status") == "True" and not self.is_stopping

    def started_seconds(self, now: datetime) -> float:
        """Return how long a machine has had the pod, or 0 if none has."""
        since = self._status.get("startTime") or self._condition("PodScheduled").get("lastTransitionTime")
        return (now - parse_time(str(since))).total_seconds() if self.machine and since else 0.0

    def starting_seconds(self, now: datetime) -> float:
        """Return how long the engine's process has run without ever being ready, or 0."""
        started_at = ((self.engine.get("state") or {}).get("running") or {}).get("startedAt")
        ready = self._condition("Ready")
        if not started_at or ready.get("status") != "False" or not ready.get("lastTransitionTime"):
            return 0.0
        has_been_ready = parse_time(str(ready["lastTransitionTime"])) > parse_time(str(started_at)) + _REPORT_DELAY
        return 0.0 if has_been_ready else (now - parse_time(str(started_at))).total_seconds()

    def ready_seconds(self, now: datetime) -> float:
        """Return how long the pod has been ready, or 0 if it is not ready."""
        since = self._condition("Ready").get("lastTransitionTime")
        return (now - parse_time(str(since))).total_seconds() if self.is_ready and since else 0.0

    @property
    def is_stopping(self) -> bool:
        return bool(meta(self.raw).get("deletionTimestamp"))

    def stopping_seconds(self, now: datetime) -> float:
        """Return how long the pod has been terminating. `deletionTimestamp` marks the end of the grace period."""
        until = meta(self.raw).get("deletionTimestamp")
        if not until:
            return 0.0
        grace = float(meta(self.raw).get("deletionGracePeriodSeconds") or 0)
        return max(0.0, (now - parse_time(str(until))).total_seconds() + grace)

    def is_stuck(self, now: datetime) -> bool:
        """Return whether the pod was deleted and does not end. It is in no Service, but its process may still run."""
        return self.stopping_seconds(now) >= STUCK_SECONDS

    @property
    def is_machine_silent(self) -> bool:
        """Whether its kubelet has stopped reporting, so that the rest of its status is out of date.

        Kubernetes then withdraws the pod's readiness, but not that of its containers. A kubelet withdraws both.
        """
        ready = self._condition("Ready")
        is_withdrawn = ready.get("status") == "False" and ready.get("reason") != "ReadinessGatesNotReady"
        return is_withdrawn and self._condition("ContainersReady").get("status") == "True"

    @property
    def engine(self) -> Mapping[str, Any]:
        """The engine container's status, or {} if there is none yet."""
        return next(
            (status for status in self._status.get("containerStatuses") or () if status.get("name") == ENGINE), {}
        )

    @property
    def is_engine_up(self) -> bool:
        """Whether the engine's process is known to be running."""
        return "running" in (self.engine.get("state") or {}) and not self.is_machine_silent

    @property
    def run(self) -> str:
        """An id of the engine's running process, or ""."""
        return f"{self.uid}/{self.restarts}" if self.is_engine_up else ""

    @property
    def machine(self) -> str:
        """The name of the machine that the pod is scheduled on, or ""."""
        return str((self.raw.get("spec") or {}).get("nodeName", ""))

    @property
    def is_unschedulable(self) -> bool:
        return self._condition("PodScheduled").get("status") == "False"

    @property
    def lacks_room(self) -> bool:
        """Whether it waits because machines are full, rather than because none suits it."""
        return self.missing_room is not None

    @property
    def missing_room(self) -> Room | None:
        """What the machines that would suit it lack, or None."""
        message = self._condition("PodScheduled").get("message", "") if self.is_unschedulable else ""
        if NO_FREE_SLOT in message and "Insufficient" in message:
            # The scheduler counts the machines of all zones, so either may be the reason in the volume's own.
            return Room.SLOT_BESIDE_ROOM
        return next((room for words, room in _MISSING_ROOM.items() if words in message), None)

    @property
    def lacks_image(self) -> bool:
        return ((self.engine.get("state") or {}).get("waiting") or {}).get("reason") in _IMAGE_REASONS

    @property
    def restarts(self) -> int:
        return int(self.engine.get("restartCount", 0))

    @property
    def last_termination(self) -> Mapping[str, Any]:
        """The engine container's last termination state, or {} if it has never exited or was told to continue."""
        for state in (self.engine.get("state") or {}, self.engine.get("lastState") or {}):
            if "terminated" in state:
                termination = dict(state["terminated"])
                return {} if termination.get("exitCode") == CONTINUING_EXIT else termination
        return {}

    @property
    def last_run(self) -> str:
        """An id of the process that exited last."""
        return f"{self.uid}/{self.last_termination.get('finishedAt', '')}"

    @property
    def exit_status(self) -> int:
        """The node's last exit status, or 0 if it is running again or the pod is terminating."""
        if self.is_engine_up or self.is_stopping or self.is_machine_silent:
            return 0
        return int(self.last_termination.get("exitCode", 0))

    def explain_termination(self) -> str:
        """Return why the engine exited unexpectedly, or "" if it did not."""
        if self._status.get("phase") == "Failed" and self._status.get("reason"):
            return f"The engine was terminated by the region: {self._status['reason']}."
        termination = self.last_termination
        if not termination or self.is_stopping:
            return ""
        code = int(termination.get("exitCode", 0))
        cause = (
            "it ran out of memory"
            if termination.get("reason") == "OOMKilled"
            else _CAUSES.get(code) or explain_exit(code)
        )
        return f"The engine exited unexpectedly: {cause or f'it failed (exit code {code})'}."

    def explain_lost_machine(self, now: datetime) -> str:
        """Return what shows that the pod's machine is out of reach, or ""."""
        if self.is_machine_silent:
            message = "The engine's machine is not responding. If this lasts, an operator must act."
        elif self.is_stuck(now):
            message = "The engine's machine has not confirmed its stop. An operator must act."
        else:
            return ""
        return with_note(
            message,
            f"Check the machine {self.machine}, and follow the runbook: “A pod on a lost machine does not end”.",
        )

    def explain_wait(self) -> str:
        """Return why the node's process is not running yet."""
        return self.explain_obstacle() or STARTING_MESSAGE

    def explain_obstacle(self) -> str:
        """Return what keeps the node's process from starting, or "" if the pod's status shows nothing."""
        scheduled = self._condition("PodScheduled")
        if scheduled.get("status") == "False":
            message = str(scheduled.get("message", ""))
            # The machines in other zones are always refused for the volume, also if those in its own zone are full.
            if not self.lacks_room and any(words in message for words in _OTHER_ZONE):
                return with_note("The engine has no machine in the zone of its volume.", format_message(message))
            if not self.lacks_room and any(word in message.lower() for word in _VOLUME_KEYWORDS):
                return with_note("The engine is waiting for its volume.", format_message(message))
            cause = " The region has no room for it." if self.lacks_room else ""
            return with_note(f"The engine cannot be scheduled.{cause}", format_message(message))
        waiting = (self.engine.get("state") or {}).get("waiting") or {}
        if self.lacks_image:
            return with_note(
                "The engine is waiting for its image, which the region cannot pull.", f"{self.engine.get('image')}."
            )
        if waiting.get("reason") in _START_REASONS:
            return with_note("The engine cannot be started.", format_message(str(waiting.get("message", ""))))
        if termination := self.explain_termination():
            return f"{termination} The region will restart it after a delay."
        return ""

    @property
    def _containers(self) -> Sequence[Object]:
        return (self.raw.get("spec") or {}).get("containers") or ()

    @property
    def _status(self) -> Mapping[str, Any]:
        return self.raw.get("status") or {}

    def _setting(self, name: str) -> str | None:
        variables = (variable for container in self._containers for variable in container.get("env", ()))
        return next((it.get("value", "") for it in variables if it["name"] == f"FLOWPLANE_ENGINE_{name}"), None)

    def _condition(self, kind: str) -> Mapping[str, Any]:
        return next(
            (condition for condition in self._status.get("conditions") or () if condition.get("type") == kind), {}
        )


def format_message(text: str) -> str:
    """Return a Kubernetes message as one truncated line that ends with punctuation."""
    short = " ".join(text.split())[:MAX_MESSAGE_LENGTH]
    return short if short.endswith((".", "!", "?")) else f"{short}."


def parse_time(text: str) -> datetime:
    return datetime.fromisoformat(text.replace("Z", "+00:00"))
