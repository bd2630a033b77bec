"""Read from Kubernetes' events what the status of a pod does not show. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from uuid import UUID

from provisioning.backends.kubernetes.objects.kinds import POD, Object, meta
from provisioning.backends.kubernetes.objects.names import ENGINE, cluster_of_namespace
from provisioning.backends.kubernetes.objects.pods import STARTING_MESSAGE, Pod, format_message, parse_time
from provisioning.domain.operator_notes import with_note

ENGINE_WARNINGS = f"type=Warning,involvedObject.fieldPath=spec.containers{{{ENGINE}}}"
# A kubelet records 25 events about a pod, and after that one in five minutes. Not all of the 25 are about the engine.
_RECENT = timedelta(minutes=7)
_MANY_WARNINGS = 10
_CAUSES = {
    "FailedAttachVolume": "The engine's volume cannot be attached. If this lasts, an operator must act.",
    "FailedMount": "A volume of the engine cannot be mounted. If this lasts, an operator must act.",
    "FailedCreatePodSandBox": "The region cannot set up the engine's pod. If this lasts, an operator must act.",
}


def find_warned_clusters(warnings: Sequence[Object], now: datetime) -> set[UUID]:
    """Return the clusters in which a readiness probe has recently warned of a shortage.

    A pod with many other warnings counts too, because its kubelet may be holding that one back.
    """
    counts: Counter[str] = Counter()
    for event in warnings:
        counts[_subject_of(event).get("uid", "")] += int(event.get("count") or 1)
    warned = set()
    for event in warnings:
        cluster_id = cluster_of_namespace(str(meta(event).get("namespace")))
        if cluster_id is None or not _time_of(event) or now - parse_time(_time_of(event)) > _RECENT:
            continue
        if event.get("reason") == "ProbeWarning" or counts[_subject_of(event).get("uid", "")] >= _MANY_WARNINGS:
            warned.add(cluster_id)
    return warned


def explain_missing_pod(warnings: Iterable[Object]) -> str:
    """Return why a node has no pod. The warnings about other nodes' pods cannot tell."""
    return _explain_latest(_without_pods(warnings), "The engine is not running.")


def is_refused_by_quota(warnings: Iterable[Object]) -> bool:
    """Return whether a missing pod exceeds a quota of the platform. Flowplane's own quota is repaired by a start."""
    latest: Object = max(_without_pods(warnings), key=_time_of, default={})
    message = str(latest.get("message", ""))
    return "exceeded quota" in message and f"quota: {ENGINE}," not in message


def _without_pods(warnings: Iterable[Object]) -> list[Object]:
    return [event for event in warnings if _subject_of(event).get("kind") != POD.name]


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
