"""A sleeper is a StatefulSet with no replicas and a wake time, which lets the region's waker start it."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable
from datetime import datetime

from common.errors import Temporary
from flowplane_shared.sleep import SleepPhase
from provisioning.backends.engine.node import Node
from provisioning.backends.kubernetes import apply
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.fence import FencedNamespace
from provisioning.backends.kubernetes.objects.events import is_refused_by_quota
from provisioning.backends.kubernetes.objects.kinds import DEPLOYMENT, STATEFUL_SET, Object, meta
from provisioning.backends.kubernetes.objects.names import (
    ENGINE,
    SLEPT_WITH_WEBHOOKS,
    WAKE_AT,
    WAKE_RETRIED,
    WAKER,
)
from provisioning.backends.kubernetes.objects.pods import parse_time
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.sleep import MAX_WAKE_SECONDS
from provisioning.domain.spec import DesiredCluster, Lifecycle

logger = logging.getLogger(__name__)

# A node keeps its port closed for a minute. After that it may take new timers, and its wake time would be too late.
_PROMISE_SECONDS = 30.0


def find_phase(desired: DesiredCluster, workload: Workload, now: datetime) -> SleepPhase | None:
    """Return whether a cluster is asleep or waking. None if it is awake, stopped, or late and therefore down."""
    pod = workload.live_pods.get(0)
    if workload.wake_at is None or (workload.replicas and pod and pod.is_ready):
        return None
    phase = SleepPhase.WAKING if workload.replicas else SleepPhase.ASLEEP
    if desired.lifecycle is not Lifecycle.RUNNING:
        # However late it is, it can still wake, so the planner must stop it.
        return phase
    if 0 not in workload.node_claims or (pod and pod.is_stuck(now)):
        return None
    if not workload.replicas:
        return phase if now.timestamp() < workload.wake_at + MAX_WAKE_SECONDS else None
    if pod is None:
        return phase if _is_pod_coming(workload) else None
    age = now - parse_time(str(meta(pod.raw)["creationTimestamp"]))
    is_starting = age.total_seconds() < MAX_WAKE_SECONDS and not pod.last_termination
    return phase if pod.is_stopping or is_starting else None


def lacks_room_to_wake(desired: DesiredCluster, workload: Workload, warnings: Iterable[Object]) -> bool:
    """Return whether the machines or a quota are too full for a wake's pod. An outdated one is replaced first."""
    pod = workload.live_pods.get(0)
    if workload.wake_at is None:
        return False
    if pod is None:
        return is_refused_by_quota(warnings) and workload.template.is_current(desired)
    return pod.lacks_room and pod.digest == desired.digest and pod.has_data(desired.data)


def _is_pod_coming(workload: Workload) -> bool:
    """Return whether the controller has yet to see that the pod is missing. Otherwise its creation was refused."""
    status = (workload.stateful_set or {}).get("status") or {}
    return bool(status.get("replicas")) or workload.is_change_unseen


def put_to_sleep(api: Api, fenced: FencedNamespace, workload: Workload, node: Node, *, with_webhooks: bool) -> bool:
    """Remove the pod of a node that agrees. Return whether it has."""
    if workload.stateful_set is None or workload.replicas != 1:
        return False
    asked_at = time.monotonic()
    wake_at = node.sleep()
    if wake_at is None:
        return False

    def write(version: str) -> None:
        if time.monotonic() - asked_at > _PROMISE_SECONDS:
            raise Temporary("The region was too slow to put the cluster to sleep.")
        annotations = {WAKE_AT: str(wake_at), SLEPT_WITH_WEBHOOKS: "true" if with_webhooks else None}
        metadata = {"resourceVersion": version, "annotations": annotations}
        api.merge(STATEFUL_SET, fenced.namespace, ENGINE, {"metadata": metadata, "spec": {"replicas": 0}})

    apply.retry_on_conflict(api, fenced, workload.stateful_set, write)
    return True


def wake(api: Api, fenced: FencedNamespace, workload: Workload) -> None:
    """Do what the waker would, or have Kubernetes try a refused pod again."""
    if workload.wake_at is None:
        return
    if not workload.replicas:
        apply.patch_stateful_set(api, fenced, workload, {}, replicas=1)
    elif not workload.pods and not _is_pod_coming(workload):
        # The controller's own pauses grow to a quarter of an hour, but it acts on any change at once.
        apply.patch_stateful_set(api, fenced, workload, {WAKE_RETRIED: f"{api.now:%Y-%m-%dT%H:%MZ}"}, replicas=1)


def has_ready_waker(api: Api, namespace: str) -> bool:
    """Return whether a sleeper could be woken now."""
    found = api.find(DEPLOYMENT, namespace, fields=f"metadata.name={WAKER}").items
    is_ready = any((it.get("status") or {}).get("readyReplicas") for it in found)
    if not is_ready:
        logger.warning("no cluster falls asleep, because the namespace %s has no ready waker", namespace)
    return is_ready
