"""Admit a new cluster only to room that is free, and never to the room that is kept for wakes.

An engine's pod evicts the waker's placeholders, and a new cluster's pod would do so too. So each of its nodes is first
tried with a *trial pod*, which has the node's size and claim, but evicts nothing. While a trial pod waits, an
autoscaler adds a machine for it. Trial pods have StatefulSets, because Flowplane may not create pods.

Design: docs/design/sleep.md#room-for-wakes
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from hashlib import sha256
from typing import Any

from common.errors import Temporary
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import ObjectChanged
from provisioning.backends.kubernetes.fence import FencedNamespace, require_held
from provisioning.backends.kubernetes.objects.claims import Claim
from provisioning.backends.kubernetes.objects.kinds import (
    CLAIM,
    NAMESPACE,
    POD,
    SERVICE_ACCOUNT,
    STATEFUL_SET,
    Object,
    annotations_in,
    labels,
    meta,
    name_in,
    time_in,
)
from provisioning.backends.kubernetes.objects.names import (
    ADMITTED_AT,
    CLAIM_PREFIX,
    COMPONENT,
    ENGINE,
    FORMER_STOPPED,
    HEADROOM,
    PLACE,
    PLACEHOLDER,
    RESERVED,
    priority_class_of,
)
from provisioning.backends.kubernetes.objects.places import Place, require_terms, terms_outside
from provisioning.backends.kubernetes.objects.pods import Pod, parse_time
from provisioning.backends.kubernetes.reservation import SCHEDULING_SECONDS, build_idle_container
from provisioning.domain.operator_notes import TEAM_TEXTS, with_note
from provisioning.domain.sleep import Room
from provisioning.domain.spec import DesiredCluster
from provisioning.errors import NoCapacity

_COMPONENT = "new-cluster"
_SELECTOR = f"{COMPONENT}={_COMPONENT}"
# The scheduler usually answers within a fifth of a second. Two such waits must fit into a reconciliation's lease.
_WAIT_SECONDS = 4.0
_POLL_SECONDS = 0.15
# After this time, the worker that has admitted a cluster is taken for dead.
_HANDOVER_SECONDS = 20
_POD_NAME = "statefulset.kubernetes.io/pod-name"
_STANDS_FOR = "flowplane.dev/stands-for"
# The scheduler sets this on a claim when it has chosen a machine. The pod gets that machine only once the disk exists.
_SELECTED_MACHINE = "volume.kubernetes.io/selected-node"


@contextmanager
def admitted(
    api: Api,
    waker_namespace: str,
    desired: DesiredCluster,
    fenced: FencedNamespace,
    render: Callable[[], Sequence[Object]],
) -> Iterator[None]:
    """Enter once a cluster that has no StatefulSet may get one. Moves and recoveries may take the room for wakes.

    Raises:
        NoCapacity: the region's free room is too small.
        Temporary: the scheduler has not answered yet, or no machine suits the cluster.
    """
    is_new = not (desired.requires_data or desired.placement.number or FORMER_STOPPED in fenced.annotations)
    if not waker_namespace or not is_new:
        yield
        return
    admission = _Admission(api, fenced, waker_namespace)
    if not admission.list_placeholders():
        if not fenced.is_new:
            delete_trials(api, fenced)
        yield
        return
    trials = admission.await_room(render())
    admission.hand_over(trials)
    try:
        yield
        with suppress(Temporary):
            admission.await_engines(len(trials))
    finally:
        # The next start, or the repair of the cluster's objects, would also delete them.
        with suppress(Temporary):
            delete_trials(api, fenced)


def delete_trials(api: Api, fenced: FencedNamespace, *, kept: Sequence[str] = ()) -> None:
    """Delete the trial pods' StatefulSets. The pods too, because the garbage collector may be slow."""
    for kind in (STATEFUL_SET, POD):
        for found in api.find(kind, fenced.namespace, selector=_SELECTOR, is_metadata_only=True).items:
            if labels(found).get(PLACEHOLDER) not in kept:
                api.delete(kind, fenced.namespace, name_in(found), uid=str(meta(found)["uid"]))


@dataclass(frozen=True, slots=True)
class _Admission:
    api: Api
    fenced: FencedNamespace
    waker_namespace: str

    def list_placeholders(self) -> Sequence[Object]:
        return self.api.find(STATEFUL_SET, self.waker_namespace, selector=f"{COMPONENT}={HEADROOM}").items

    def await_room(self, rendered: Sequence[Object]) -> list[Object]:
        """Return the trial pods' StatefulSets once all have a machine. Raises like `admitted`."""
        cells = [obj for obj in rendered if obj["kind"] == STATEFUL_SET.name]
        closed = self._find_closed_places(cells[0])
        if not all(place.names for place in closed):
            # The trial pods would hold room that a placeholder is waiting for.
            delete_trials(self.api, self.fenced)
            raise _no_room(Room.MEMORY, closed, "")
        nodes = [(cell, pod_name) for cell in cells for pod_name in _list_pod_names(cell)]
        trials = [_build_trial(cell, pod_name, closed, self.waker_namespace) for cell, pod_name in nodes]
        age_seconds = self._create_trials(trials, [_build_claim(*node) for node in nodes], rendered)
        deadline = time.monotonic() + _WAIT_SECONDS
        while time.monotonic() < deadline:
            pods = self._list_pods(_SELECTOR)
            if not pods and age_seconds > SCHEDULING_SECONDS:
                # The platform refuses trial pods. If it refuses the engine's too, their status says why.
                return trials
            _require_schedulable(pods, closed)
            # In this order, a trial pod that has taken the room of a cluster in its handover is never believed.
            placed = self._find_placed(pods)
            if len(placed) == len(trials) and not self._is_other_in_handover():
                is_still_placed = placed == self._find_placed(self._list_pods(_SELECTOR))
                if is_still_placed and self._find_closed_places(cells[0]) <= closed:
                    return trials
            time.sleep(_POLL_SECONDS)
        raise Temporary("The region has not confirmed room for the new cluster yet.", retry_after_seconds=1.0)

    def hand_over(self, trials: Sequence[Object]) -> None:
        """Free the trial pods' room. Their StatefulSets stay, and tell other new clusters that it is taken."""
        require_held(self.api, self.fenced)
        change = {
            "metadata": {"annotations": {ADMITTED_AT: f"{self.api.now.timestamp():.0f}"}},
            "spec": {"replicas": 0},
        }
        for trial in trials:
            self.api.merge(STATEFUL_SET, self.fenced.namespace, name_in(trial), change)
        for pod in self._list_pods(_SELECTOR):
            self.api.delete(POD, self.fenced.namespace, name_in(pod.raw), uid=pod.uid)

    def await_engines(self, count: int) -> None:
        """Wait briefly until the engines' pods have taken their room."""
        deadline = time.monotonic() + _WAIT_SECONDS
        while time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
            if sum(bool(pod.machine) for pod in self._list_pods(f"{COMPONENT}={ENGINE}")) >= count:
                return

    def _find_closed_places(self, cell: Object) -> set[Place]:
        """Return where placeholders wait for machines that the new cluster could use. Free room there is theirs."""
        pending = self.api.find(POD, self.waker_namespace, selector=f"{COMPONENT}={HEADROOM}", fields="spec.nodeName=")
        waiting = {labels(pod).get(PLACEHOLDER) for pod in pending.items if Pod(pod).lacks_room}
        return {
            Place(annotations_in(found).get(PLACE, Place().text))
            for found in self.list_placeholders()
            if (name_in(found) in waiting or not found["spec"]["replicas"]) and _may_share_machines(found, cell)
        }

    def _create_trials(self, trials: Sequence[Object], claims: Sequence[Object], rendered: Sequence[Object]) -> float:
        """Create what is missing, replace what is outdated, and return the age of the youngest StatefulSet."""
        namespace = self.fenced.namespace
        live = {name_in(it): it for it in self.api.find(STATEFUL_SET, namespace, selector=_SELECTOR).items}
        missing = [it for it in trials if name_in(it) not in live or not live[name_in(it)]["spec"]["replicas"]]
        if not missing:
            created_at = max(parse_time(meta(it)["creationTimestamp"]) for it in live.values())
            return (self.api.now - created_at).total_seconds()
        require_held(self.api, self.fenced)
        # If the cluster is suspended before it has started, the end of this reservation deletes the trial pods.
        self.api.merge(NAMESPACE, "", namespace, {"metadata": {"annotations": {RESERVED: "true"}}})
        if live:
            delete_trials(self.api, self.fenced, kept=[name_in(it) for it in trials if it not in missing])
        for account in (obj for obj in rendered if obj["kind"] == SERVICE_ACCOUNT.name):
            self.api.apply(SERVICE_ACCOUNT, namespace, account)
        self._create_claims(claims)
        for trial in missing:
            self.api.apply(STATEFUL_SET, namespace, trial)
        return 0.0

    def _create_claims(self, claims: Sequence[Object]) -> None:
        live = {name_in(claim): claim for claim in self.api.find(CLAIM, self.fenced.namespace).items}
        for claim in claims:
            found = live.get(name_in(claim))
            if found is None:
                with suppress(ObjectChanged):
                    self.api.create(CLAIM, self.fenced.namespace, claim)
            elif meta(found).get("deletionTimestamp") or _is_unbound_in_other_class(found, claim):
                self.api.delete(CLAIM, self.fenced.namespace, name_in(found), uid=str(meta(found)["uid"]))
                raise Temporary("A claim of the new cluster is being replaced.", retry_after_seconds=1.0)

    def _list_pods(self, selector: str) -> list[Pod]:
        pods = map(Pod, self.api.find(POD, self.fenced.namespace, selector=selector).items)
        return [pod for pod in pods if not pod.is_stopping]

    def _find_placed(self, pods: Sequence[Pod]) -> set[str]:
        """Return the UIDs of the trial pods for which the scheduler has chosen a machine."""
        claims = self.api.find(CLAIM, self.fenced.namespace).items
        provisioning = {
            name_in(claim).removeprefix(CLAIM_PREFIX)
            for claim in claims
            if _SELECTED_MACHINE in annotations_in(claim) and not claim["spec"].get("volumeName")
        }
        return {
            pod.uid
            for pod in pods
            if pod.machine or (labels(pod.raw)[_STANDS_FOR] in provisioning and not pod.is_unschedulable)
        }

    def _is_other_in_handover(self) -> bool:
        trials = self.api.find(STATEFUL_SET, selector=_SELECTOR, is_metadata_only=True).items
        since = self.api.now.timestamp() - _HANDOVER_SECONDS
        return any((time_in(trial, ADMITTED_AT) or 0) > since for trial in trials)


def _require_schedulable(pods: Sequence[Pod], closed: set[Place]) -> None:
    for pod in pods:
        if pod.lacks_room or (pod.is_unschedulable and closed):
            raise _no_room(pod.missing_room or Room.MEMORY, closed, pod.explain_obstacle())
        if pod.is_unschedulable:
            raise Temporary(pod.explain_obstacle())


def _no_room(missing: Room, closed: set[Place], internal: str) -> NoCapacity:
    note = "The region’s remaining room is kept for its sleeping clusters."
    if names := sorted(name for place in closed for name in place.names):
        note += f" They lack room in {', '.join(names[:5])}."
    note += " Add a machine, or lower waker.headroomPercent."
    return NoCapacity(with_note(TEAM_TEXTS[NoCapacity.code], note), resource=missing.value, internal=internal)


def _may_share_machines(first: Object, second: Object) -> bool:
    """Return False if the node selectors of two StatefulSets contradict each other."""
    own, other = (it["spec"]["template"]["spec"].get("nodeSelector") or {} for it in (first, second))
    return all(other.get(key, value) == value for key, value in own.items())


def _is_unbound_in_other_class(live: Object, desired: Object) -> bool:
    """The region's values have changed. The StorageClass of a claim cannot, but this claim has no data."""
    return Claim(live).is_blank and Claim(live).lacks_class(desired["spec"].get("storageClassName", ""))


def _list_pod_names(cell: Object) -> list[str]:
    first = int((cell["spec"].get("ordinals") or {}).get("start", 0))
    return [f"{name_in(cell)}-{node_id}" for node_id in range(first, first + cell["spec"]["replicas"])]


def _build_claim(cell: Object, pod_name: str) -> Object:
    """Return the claim that the cell's StatefulSet would create for this pod, and will then use."""
    template = cell["spec"]["volumeClaimTemplates"][0]
    claim_labels = {**labels(template), **cell["spec"]["selector"]["matchLabels"]}
    return {**template, "metadata": {"name": f"{CLAIM_PREFIX}{pod_name}", "labels": claim_labels}}


def _build_trial(cell: Object, pod_name: str, closed: set[Place], waker_namespace: str) -> Object:
    template = cell["spec"]["template"]
    engine = next(container for container in template["spec"]["containers"] if container["name"] == ENGINE)
    spread = {name: template["spec"].get(name) for name in ("affinity", "topologySpreadConstraints")}
    spec = {
        **template["spec"],
        # The claims stay in the zones that the trial pods get, so those must be spread as the nodes would be.
        **{name: _select_trial_pods(rules) for name, rules in spread.items() if rules},
        "priorityClassName": priority_class_of(waker_namespace, _COMPONENT),
        "terminationGracePeriodSeconds": 0,
        "containers": [build_idle_container(engine, engine["resources"])],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": f"{CLAIM_PREFIX}{pod_name}"}}],
    }
    spec = dict(require_terms(spec, terms_outside(closed)))
    name = f"{_COMPONENT}-{sha256(json.dumps([spec, cell['spec']], sort_keys=True).encode()).hexdigest()[:10]}"
    own = {**labels(template), COMPONENT: _COMPONENT, PLACEHOLDER: name, _STANDS_FOR: pod_name}
    metadata = {**meta(template), "labels": own}
    return {
        "apiVersion": STATEFUL_SET.group_version,
        "kind": STATEFUL_SET.name,
        "metadata": {**metadata, "name": name},
        "spec": {
            "serviceName": _COMPONENT,
            "replicas": 1,
            "selector": {"matchLabels": {PLACEHOLDER: name}},
            "template": {"metadata": metadata, "spec": spec},
        },
    }


def _select_trial_pods(rules: Any) -> Any:
    """Return scheduling rules whose selectors choose the cluster's trial pods instead of its nodes."""
    if isinstance(rules, list):
        return [_select_trial_pods(rule) for rule in rules]
    if not isinstance(rules, dict):
        return _STANDS_FOR if rules == _POD_NAME else rules
    if "namespaceSelector" in rules or "namespaces" in rules:
        # This rule is about the engines of other clusters.
        return rules
    if rules.get(COMPONENT) == ENGINE:
        return {**rules, COMPONENT: _COMPONENT}
    return {name: _select_trial_pods(part) for name, part in rules.items()}
