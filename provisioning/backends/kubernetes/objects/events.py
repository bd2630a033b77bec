"""Read from Kubernetes' events what the status of a pod does not show. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from provisioning.backends.kubernetes.objects.kinds import POD, Object
from provisioning.backends.kubernetes.objects.pods import STARTING_MESSAGE, Pod, format_message
from provisioning.domain.operator_notes import with_note

_CAUSES = {
    "FailedAttachVolume": "The region cannot attach the engine's volume. If this lasts, an operator must act.",
    "FailedMount": "The region cannot mount a volume of the engine. If this lasts, an operator must act.",
    "FailedCreatePodSandBox": "The region cannot set up the engine's pod. If this lasts, an operator must act.",
}


def explain_missing_pod(warnings: Iterable[Object]) -> str:
    """Return why a node has no pod. The warnings about other nodes' pods cannot tell."""
    others = [event for event in warnings if _subject_of(event).get("kind") != POD.name]
    return _explain_latest(others, "The engine is not running.")


def explain_waiting_pod(warnings: Iterable[Object], pod: Pod) -> str:
    """Return why a pod's container has not started."""
    own = [event for event in warnings if _subject_of(event).get("uid") == pod.uid]
    return _explain_latest(own, STARTING_MESSAGE)


def _explain_latest(warnings: list[Object], default: str) -> str:
    if not warnings:
        return default
    latest = max(warnings, key=_time_of)
    note = format_message(str(latest.get("message", "")))
    if "exceeded quota" in note:
        return with_note("The region's quota does not allow the engine's pods.", note)
    return with_note(_CAUSES.get(str(latest.get("reason")), default), note)


def _subject_of(event: Object) -> Object:
    return event.get("involvedObject") or {}


def _time_of(event: Object) -> str:
    return str(event.get("lastTimestamp") or event.get("eventTime") or "")
