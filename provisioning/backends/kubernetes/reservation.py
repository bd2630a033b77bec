"""Placeholder pods, which prove that a node's replacement can start, and hold its room, while the node still serves.

Only the scheduler knows whether a pod fits, and only a kubelet whether an image can be pulled. The first placeholder
asks for the additional memory beside the node. If that does not fit, a second one asks for the whole size wherever the
node's volume can go. Further ones stand for the nodes that come with more partitions or replicas. All have
StatefulSets, because Flowplane may not create pods.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from hashlib import sha256

from provisioning.backends.kubernetes import apply
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.fence import FencedNamespace, require_held
from provisioning.backends.kubernetes.objects.kinds import (
    EVENT,
    LIMITS,
    POD,
    QUOTA,
    STATEFUL_SET,
    Object,
    labels,
    meta,
    name_in,
)
from provisioning.backends.kubernetes.objects.names import CLAIM_PREFIX, COMPONENT, ENGINE, PLACEHOLDER, labels_of
from provisioning.backends.kubernetes.objects.pods import Pod, format_message, parse_time
from provisioning.backends.kubernetes.workload import requested_by
from provisioning.errors import NoCapacity, ReleaseUnavailable, ResizeFailed

# An autoscaler needs a few minutes to add a machine.
WAIT_SECONDS = 300.0
SCHEDULING_SECONDS = 20.0
# The kubelet tries a failed pull again after 10, 20 and 40 s.
PULL_SECONDS = 90.0
# A slow pull looks the same as a machine that never starts the pod.
START_SECONDS = 600.0
_COMPONENT = "reservation"
_SELECTOR = f"{COMPONENT}={_COMPONENT}"
# Enough for the container runtime to start a process.
_MIN_MEMORY_MIB = 16
_POD_QUOTAS = ("pods", "requests.cpu", "requests.memory", "limits.memory")
# A quota names only what is exceeded. Other refusals, such as a pod count or a minimum, concern only the placeholder.
_REFUSES_GROWTH = re.compile(r"requested: \S*(memory|(?<!limits\.)cpu)=|maximum (memory|cpu) usage")


@dataclass(frozen=True, slots=True)
class Replacement:
    """A pod or an empty one, the cluster's desired objects by kind, and how many further nodes must find room.

    The StatefulSet in `rendered` is that of the pod's cell, and `last_cell` is the one of the further nodes.
    """

    current: Pod
    rendered: Mapping[str, Object]
    added_nodes: int = 0
    last_cell: Object | None = None

    @property
    def template(self) -> Pod:
        return Pod(self.rendered[STATEFUL_SET.name]["spec"]["template"])

    @property
    def growth(self) -> tuple[int, int]:
        """The additional millicores and MiB."""
        (cpu, memory), (used_cpu, used_memory) = requested_by(self.template), requested_by(self.current)
        return max(0, cpu - used_cpu), max(0, memory - used_memory)

    @property
    def needs_placeholder(self) -> bool:
        """Whether it needs anything that the serving pod does not leave behind."""
        has_changed = self.current.raw and (any(self.growth) or self.template.release != self.current.release)
        return bool(self.added_nodes or has_changed)

    def name(self, *, is_beside: bool) -> str:
        """Return a placeholder's name, which no other change has."""
        key = f"{self.current.uid} {self.template.digest} {is_beside}"
        return f"{_COMPONENT}-{sha256(key.encode()).hexdigest()[:10]}"


def reserve(api: Api, fenced: FencedNamespace, replacement: Replacement) -> str:
    """Return "" once a placeholder has started, and until then what it waits for.

    Raises:
        NoCapacity: no machine had room in time.
        ReleaseUnavailable: the image cannot be pulled.
        ResizeFailed: a placeholder for a larger node got a machine, but did not start.
    """
    if not replacement.current.raw:
        _lift_limits(api, fenced, replacement)
        return _reserve_added_nodes(api, fenced, replacement)
    waits_for = _reserve_own_room(api, fenced, replacement)
    return waits_for or (_reserve_added_nodes(api, fenced, replacement) if replacement.added_nodes else "")


def _reserve_own_room(api: Api, fenced: FencedNamespace, replacement: Replacement) -> str:
    beside, elsewhere = names = replacement.name(is_beside=True), replacement.name(is_beside=False)
    sets = {name_in(found): found for found in api.find(STATEFUL_SET, fenced.namespace, selector=_SELECTOR).items}
    if beside not in sets:
        delete_placeholders(api, fenced)
        _lift_limits(api, fenced, replacement)
        sets = {beside: api.create(STATEFUL_SET, fenced.namespace, _placeholder(fenced, replacement, is_beside=True))}
    listed = {name_in(found): Pod(found) for found in api.find(POD, fenced.namespace, selector=_SELECTOR).items}
    pods = [listed[f"{name}-0"] for name in names if f"{name}-0" in listed]
    if any(pod.is_engine_up or pod.last_termination for pod in pods):
        return ""
    if elsewhere not in sets and any(pod.is_unschedulable for pod in pods):
        api.create(STATEFUL_SET, fenced.namespace, _placeholder(fenced, replacement, is_beside=False))
    seconds = (api.now - parse_time(str(meta(sets[beside])["creationTimestamp"]))).total_seconds()
    if scheduled := [pod for pod in pods if pod.machine]:
        return judge_start(replacement, scheduled, api.now)
    refusal = ""
    podless = next((sets[name] for name in names if name in sets and f"{name}-0" not in listed), None)
    if podless and seconds >= SCHEDULING_SECONDS:
        events = api.find(EVENT, fenced.namespace, fields="type=Warning").items
        refusal = find_refusal(events, podless, own_quota=name_in(replacement.rendered[QUOTA.name]))
    return judge_scheduling(replacement, pods, seconds, refusal)


def _reserve_added_nodes(api: Api, fenced: FencedNamespace, replacement: Replacement) -> str:
    name, count = f"{replacement.name(is_beside=False)}-added", replacement.added_nodes
    # A new cell has scheduling rules of its own. Those of an existing cell would keep it off that cell's machines.
    rendered = {
        **replacement.rendered,
        STATEFUL_SET.name: replacement.last_cell or replacement.rendered[STATEFUL_SET.name],
    }
    spec = {**_pod_spec(replace(replacement, rendered=rendered), is_beside=False), "volumes": []}
    placeholders = api.get(STATEFUL_SET, fenced.namespace, name) or api.create(
        STATEFUL_SET, fenced.namespace, _stateful_set(fenced, replacement, name, spec, count)
    )
    pods = [Pod(found) for found in api.find(POD, fenced.namespace, selector=f"{PLACEHOLDER}={name}").items]
    if sum(bool(pod.machine) for pod in pods) == count:
        return ""
    seconds, refusal = (api.now - parse_time(str(meta(placeholders)["creationTimestamp"]))).total_seconds(), ""
    if len(pods) < count and seconds >= SCHEDULING_SECONDS:
        events = api.find(EVENT, fenced.namespace, fields="type=Warning").items
        refusal = find_refusal(events, placeholders, own_quota=name_in(replacement.rendered[QUOTA.name]))
    if refusal and not _REFUSES_GROWTH.search(refusal):
        return ""
    if seconds < WAIT_SECONDS:
        return "The cluster stays as it is while the region finds room for the added nodes."
    raise NoCapacity(
        f"The region has no room for the added nodes, with {requested_by(replacement.template)[1]} MiB each.",
        resource="quota" if refusal else "memory",
        internal=refusal or " ".join(pod.explain_wait() for pod in pods),
    )


def find_refusal(events: Iterable[Object], placeholder: Object, *, own_quota: str) -> str:
    """Return why the platform last refused a placeholder's pod, or "". Flowplane's own quota lifts with a delay."""
    for event in sorted(events, key=lambda event: str(event.get("lastTimestamp") or ""), reverse=True):
        reason = str(event.get("message", "")).partition("is forbidden: ")[2]
        if reason and (event.get("involvedObject") or {}).get("uid") == meta(placeholder)["uid"]:
            return "" if f"quota: {own_quota}," in reason else reason
    return ""


def judge_start(replacement: Replacement, pods: list[Pod], now: datetime) -> str:
    """Judge placeholders that have a machine and have not started. Returns and raises like `reserve`."""
    if any(pod.lacks_image and pod.started_seconds(now) >= PULL_SECONDS for pod in pods):
        raise ReleaseUnavailable(
            f"The region cannot pull the image of release {replacement.template.release}. An operator must provide it."
        )
    if any(pod.started_seconds(now) < START_SECONDS for pod in pods):
        return "The engine keeps serving while the region pulls its image."
    if not any(replacement.growth):
        return ""
    raise ResizeFailed(
        "The region found room for the new size, but did not start a pod there in time. An operator must investigate.",
        internal=" ".join(pod.explain_wait() for pod in pods),
    )


def judge_scheduling(replacement: Replacement, pods: list[Pod], seconds: float, refusal: str) -> str:
    """Judge placeholders that have no machine, or no pod. Returns and raises like `reserve`."""
    if refusal and not pods and not _REFUSES_GROWTH.search(refusal):
        return ""  # no placeholder can prove anything here, and a resize that fails still goes back
    if seconds < (WAIT_SECONDS if any(replacement.growth) else SCHEDULING_SECONDS):
        return "The engine keeps serving while the region finds room for its restart."
    if not any(replacement.growth):
        return ""  # the region is too full for a placeholder, but the node fits into its own room
    if refusal:
        raise NoCapacity(
            f"The region does not allow the pod that reserves room for the new size: {format_message(refusal)}",
            resource="quota",
        )
    if not pods:
        raise NoCapacity("The region did not create the pod that reserves room for the new size.", resource="quota")
    raise NoCapacity(
        f"The region’s machines have no room for a node with {requested_by(replacement.template)[1]} MiB.",
        resource="memory",
        internal=" ".join(pod.explain_wait() for pod in pods),
    )


def delete_placeholders(api: Api, fenced: FencedNamespace) -> None:
    """Free the placeholders' room. The next start or repair restores the namespace's limits."""
    # The pods too, because the garbage collector may be slow, and the engine's pod is about to need their room.
    for kind in (STATEFUL_SET, POD):
        for found in api.find(kind, fenced.namespace, selector=_SELECTOR, is_metadata_only=True).items:
            require_held(api, fenced)
            api.delete(kind, fenced.namespace, name_in(found), uid=str(meta(found)["uid"]))


def _lift_limits(api: Api, fenced: FencedNamespace, replacement: Replacement) -> None:
    """Flowplane's own quota fits exactly the nodes. Other quotas in the namespace still apply."""
    quota = replacement.rendered[QUOTA.name]
    hard = {name: value for name, value in quota["spec"]["hard"].items() if name not in _POD_QUOTAS}
    apply.apply_objects(api, fenced, [{**quota, "spec": {"hard": hard}}, replacement.rendered[LIMITS.name]])


def _placeholder(fenced: FencedNamespace, replacement: Replacement, *, is_beside: bool) -> Object:
    name = replacement.name(is_beside=is_beside)
    return _stateful_set(fenced, replacement, name, _pod_spec(replacement, is_beside=is_beside), 1)


def _stateful_set(fenced: FencedNamespace, replacement: Replacement, name: str, spec: Object, count: int) -> Object:
    own = {**labels_of(fenced.cluster_id, _COMPONENT), PLACEHOLDER: name}
    # A platform's admission rules may require the labels and annotations from the region's values.
    metadata = {**meta(replacement.template.raw), "labels": {**labels(replacement.template.raw), **own}}
    return {
        "apiVersion": STATEFUL_SET.group_version,
        "kind": STATEFUL_SET.name,
        "metadata": {**metadata, "name": name},
        "spec": {
            "serviceName": _COMPONENT,
            "replicas": count,
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": own},
            "template": {"metadata": metadata, "spec": spec},
        },
    }


def build_idle_container(engine: Object, resources: Object) -> Object:
    """Return a container of the engine's image that exits at once. Its pod holds the room anyway."""
    container = {name: engine[name] for name in ("name", "image", "imagePullPolicy", "securityContext")}
    if "livenessProbe" in engine:
        # The region's values ask for probes, so its admission rules may refuse a pod without them.
        container |= {name: engine[name] for name in ("livenessProbe", "readinessProbe", "ports")}
    return container | {"args": ["--version"], "resources": resources}


def _pod_spec(replacement: Replacement, *, is_beside: bool) -> Object:
    spec = dict(replacement.template.raw["spec"])
    engine = next(container for container in spec["containers"] if container["name"] == ENGINE)
    cpu, memory = replacement.growth if is_beside else requested_by(replacement.template)
    limit = {"memory": f"{max(memory, _MIN_MEMORY_MIB)}Mi"}
    resources = {"requests": {"cpu": f"{cpu}m", **limit}, "limits": {**engine["resources"]["limits"], **limit}}
    container = build_idle_container(engine, resources)
    spec |= {"containers": [container], "terminationGracePeriodSeconds": 0, "topologySpreadConstraints": []}
    if is_beside:
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [replacement.current.machine]}]}
        required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        return spec | {"affinity": {"nodeAffinity": required}, "volumes": []}
    # The claim is never mounted. It makes the scheduler choose a machine that the volume can reach.
    claim = {"claimName": f"{CLAIM_PREFIX}{name_in(replacement.current.raw)}"}
    return spec | {"volumes": [{"name": "data", "persistentVolumeClaim": claim}]}
