"""What a pod says of its node. Pure.

Only the exit status of a container is read. Its log and its last message may hold workflow data.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from provisioning.backends.engine.node import explain_exit, restore_from
from provisioning.backends.kubernetes.kinds import Object, meta, notes_in
from provisioning.backends.kubernetes.names import DATA_EPOCH, DIGEST, ENGINE, RELEASE, RESTORE_FROM
from provisioning.spec import DesiredData

_IMAGE_REASONS = frozenset({"ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"})
# What a scheduler's sentence has in it when it is about the volume.
_VOLUME_WORDS = ("persistentvolumeclaim", "storageclass", "volume node affinity")
_START_REASONS = frozenset({"CreateContainerConfigError", "CreateContainerError", "RunContainerError"})
# Exit statuses that are no failure of the node's own.
_CAUSES = {0: "its process was asked to stop", 137: "its process was killed", 143: "its process was asked to stop"}
MAX_WORDS = 300
BEING_STARTED = "The engine is being started."


@dataclass(frozen=True, slots=True)
class Pod:
    """An engine's pod, or the template for one."""

    found: Object

    @property
    def uid(self) -> str:
        return str(meta(self.found).get("uid", ""))

    @property
    def digest(self) -> str:
        return notes_in(self.found).get(DIGEST, "")

    @property
    def release(self) -> str:
        return notes_in(self.found).get(RELEASE, "")

    def has_data(self, data: DesiredData) -> bool:
        """Return whether it was started with this data epoch and source."""
        notes = notes_in(self.found)
        return (notes.get(DATA_EPOCH, "0"), notes.get(RESTORE_FROM, "")) == (str(data.epoch), restore_from(data))

    @property
    def requires_data(self) -> bool:
        """Whether its node refuses an empty volume."""
        containers = (self.found.get("spec") or {}).get("containers") or ()
        return any(one["name"] == "FLOWPLANE_ENGINE_REQUIRE_DATA" for each in containers for one in each.get("env", ()))

    @property
    def is_finished(self) -> bool:
        return self._status.get("phase") in {"Succeeded", "Failed"}

    @property
    def is_ready(self) -> bool:
        return self._condition("Ready").get("status") == "True" and not self.is_stopping

    def ready_seconds(self, now: datetime) -> float:
        """Return for how long it has been ready, 0 when it is not."""
        since = self._condition("Ready").get("lastTransitionTime")
        return (now - parse_time(str(since))).total_seconds() if self.is_ready and since else 0.0

    @property
    def is_stopping(self) -> bool:
        return bool(meta(self.found).get("deletionTimestamp"))

    def stopping_seconds(self, now: datetime) -> float:
        """Return how long ago it was told to stop: the time it has is counted from then on."""
        until = meta(self.found).get("deletionTimestamp")
        if not until:
            return 0.0
        grace = float(meta(self.found).get("deletionGracePeriodSeconds") or 0)
        return max(0.0, (now - parse_time(str(until))).total_seconds() + grace)

    @property
    def engine(self) -> Mapping[str, Any]:
        """The engine's container, {} before there is one."""
        return next((one for one in self._status.get("containerStatuses") or () if one.get("name") == ENGINE), {})

    @property
    def is_engine_up(self) -> bool:
        """Whether the engine's process runs."""
        return "running" in (self.engine.get("state") or {})

    @property
    def restarts(self) -> int:
        return int(self.engine.get("restartCount", 0))

    @property
    def last_end(self) -> Mapping[str, Any]:
        """How the engine's process ended last in this pod, {} when it has not."""
        for state in (self.engine.get("state") or {}, self.engine.get("lastState") or {}):
            if "terminated" in state:
                return dict(state["terminated"])
        return {}

    @property
    def exit_status(self) -> int:
        """The status with which the node has ended; 0 while it runs again, or once the pod is told to stop."""
        return 0 if self.is_engine_up or self.is_stopping else int(self.last_end.get("exitCode", 0))

    def explain_end(self) -> str:
        """Return why it ended without being told to, "" when it has not."""
        if self._status.get("phase") == "Failed" and self._status.get("reason"):
            return f"The engine was ended by the region: {self._status['reason']}."
        end = self.last_end
        if not end or self.is_stopping:
            return ""
        code = int(end.get("exitCode", 0))
        cause = "it ran out of memory" if end.get("reason") == "OOMKilled" else _CAUSES.get(code) or explain_exit(code)
        return f"The engine ended without being told to: {cause or f'it gave up (exit code {code})'}."

    def explain_wait(self) -> str:
        """Return why the node's process does not run yet."""
        scheduled = self._condition("PodScheduled")
        if scheduled.get("status") == "False":
            why = str(scheduled.get("message", ""))
            if any(word in why.lower() for word in _VOLUME_WORDS):
                return f"The engine waits for its volume: {sentence(why)}"
            return f"The engine finds no node with room for it: {sentence(why)}"
        waiting = (self.engine.get("state") or {}).get("waiting") or {}
        if waiting.get("reason") in _IMAGE_REASONS:
            return f"The engine waits for its image, which the region cannot fetch: {self.engine.get('image')}."
        if waiting.get("reason") in _START_REASONS:
            return f"The engine cannot be started: {sentence(str(waiting.get('message', '')))}"
        if end := self.explain_end():
            return f"{end} The region starts it again after a while."
        return BEING_STARTED

    @property
    def _status(self) -> Mapping[str, Any]:
        return self.found.get("status") or {}

    def _condition(self, kind: str) -> Mapping[str, Any]:
        return next((one for one in self._status.get("conditions") or () if one.get("type") == kind), {})


def sentence(words: str) -> str:
    """Return words of the region's as one sentence of bearable length."""
    short = " ".join(words.split())[:MAX_WORDS]
    return short if short.endswith((".", "!", "?")) else f"{short}."


def parse_time(text: str) -> datetime:
    return datetime.fromisoformat(text.replace("Z", "+00:00"))
