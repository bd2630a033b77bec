"""Read what one look at a cluster needs: as little as the moment asks for.

A cluster that is to go costs one request. One that is coming up costs four, and one more once its node can be asked. A
steady one is also compared with the chart, at one request for each kind of object.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from uuid import UUID

from provisioning.backends.engine.node import Node, NodeStatus
from provisioning.backends.engine.tls import Authority, is_good
from provisioning.backends.kubernetes import apply, copies, fence, system
from provisioning.backends.kubernetes.api import Api
from provisioning.backends.kubernetes.charts import Charts, Identity
from provisioning.backends.kubernetes.door import ProxyDoor
from provisioning.backends.kubernetes.drift import Key, first_difference, key_of
from provisioning.backends.kubernetes.errors import explaining_unserved
from provisioning.backends.kubernetes.holdings import read_holdings
from provisioning.backends.kubernetes.kinds import (
    CONFIG_MAP,
    EVENT,
    NAMESPACE,
    SECRET,
    SERVICE,
    Kind,
    Object,
    kind_of,
    labels,
    meta,
    name_in,
    notes_in,
)
from provisioning.backends.kubernetes.names import (
    GATEWAY,
    KEYS_DIGEST,
    MANAGED_BY,
    MANAGER,
    TLS,
    TOKEN_KEYS,
    namespace_of,
    selector_of,
)
from provisioning.backends.kubernetes.namespaces import extra_metadata
from provisioning.backends.kubernetes.observe import SERVICE_EDGES, Observation, Scene
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.spec import DesiredCluster, Lifecycle, ObservedCluster

# A cluster that does not come up is looked at every second; all its objects, a dozen requests, need not be, and the
# less the longer it lasts: whatever has become of a node, its engines are late together.
COMPARE_LATE_SECONDS = 10.0
MAX_COMPARE_LATE_SECONDS = 300.0


@dataclass(frozen=True, slots=True)
class Lookout:
    """Looks at clusters of one region; for any number of threads."""

    api: Api
    charts: Charts
    settings: KubernetesSettings
    authority: Callable[[], Authority]
    _compares: dict[UUID, tuple[float, float]] = field(default_factory=dict)

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        """Return what is to be seen of one cluster.

        Raises:
            Temporary: the region does not answer; that never reads as absent.
            Permanent: a namespace with its name is somebody else's.
        """
        name = namespace_of(desired.cluster_id)
        namespace = self.api.get(NAMESPACE, "", name)
        if namespace is None:
            return Observation(desired, Scene(), self.settings).report()
        fence.require_ours(namespace, desired.cluster_id)
        if desired.lifecycle is Lifecycle.DELETED:
            # Whatever is in it goes with it.
            return Observation(desired, Scene(namespace=namespace), self.settings).report()
        scene = Scene(
            namespace=namespace,
            held=read_holdings(self.api, desired.cluster_id),
            service=self._service(name) if self.settings.edge in SERVICE_EDGES else None,
            now=self.api.now,
        )
        return Observation(desired, self._look_closer(desired, scene), self.settings).report()

    def _look_closer(self, desired: DesiredCluster, scene: Scene) -> Scene:
        """Read what the first look gives reason for."""
        first = Observation(desired, scene, self.settings)
        namespace = scene.namespace
        assert namespace is not None
        name = name_in(namespace)
        if first.needs_warnings:
            scene = replace(scene, warnings=self.api.find(EVENT, name, fields="type=Warning").items)
        scene = _ask_node(ProxyDoor(self.api, name), desired, scene)
        is_going = bool(meta(namespace).get("deletionTimestamp"))
        if desired.lifecycle is Lifecycle.RUNNING and not is_going and self._is_to_be_compared(desired, first):
            scene = replace(scene, drift=self._drift(desired, scene, name))
        return scene

    def _service(self, namespace: str) -> Object | None:
        """Return where clients go; the product's own account may list Services, not get one."""
        return next(iter(self.api.find(SERVICE, namespace, fields=f"metadata.name={GATEWAY}").items), None)

    def _is_to_be_compared(self, desired: DesiredCluster, first: Observation) -> bool:
        if first.is_as_wished or not first.is_late:
            self._compares.pop(desired.cluster_id, None)
            return first.is_as_wished
        now = time.monotonic()
        soon = now + random.uniform(0, COMPARE_LATE_SECONDS)  # noqa: S311 - spreads load, hides nothing
        due_at, pause = self._compares.setdefault(desired.cluster_id, (soon, COMPARE_LATE_SECONDS))
        if now < due_at:
            return False
        self._compares[desired.cluster_id] = (now + pause, min(2 * pause, MAX_COMPARE_LATE_SECONDS))
        return True

    def _drift(self, desired: DesiredCluster, scene: Scene, namespace: str) -> str:
        """Return which object is not as it would be rendered now, "" when all are."""
        assert scene.namespace is not None
        self.settings.require_image()
        held = scene.held
        wish = held.wish(desired)
        # Who the cluster is does not matter for which kinds of objects it has.
        kinds = {kind_of(one) for one in self.charts.kinds(wish)}
        extra = extra_metadata(self.settings.values, desired.cluster_id)
        is_annotated = extra["annotations"].items() <= notes_in(scene.namespace).items()
        if fence.lacks(desired.cluster_id, scene.namespace, extra["labels"]) or not is_annotated:
            return "the namespace lacks labels or annotations"
        found = {key: one for kind in kinds for key, one in self._owned(kind, namespace, desired).items()}
        secret, keys = found.get((SECRET.name, TLS)), found.get((CONFIG_MAP.name, TOKEN_KEYS))
        pair = apply.pair_in(secret)
        if not is_good(pair, self.authority(), apply.names_in_certificate(desired)):
            return "the certificate is not good any more"
        document = str(((keys or {}).get("data") or {}).get("certs", ""))
        if keys is None or notes_in(keys).get(KEYS_DIGEST) != system.digest_of(document):
            return "the token keys are not those that were published"
        rendered = self.charts.render(wish, Identity(pair, document))
        finished = apply.finish(rendered, held, starts=held.starts)
        copied = copies.read_copies(self.api, self.settings, desired.cluster_id, rendered)
        return first_difference((*copied, *map(apply.without_version, finished)), found)

    def _owned(self, kind: Kind, namespace: str, desired: DesiredCluster) -> dict[Key, Object]:
        """Return the objects of a kind that are this cluster's and ours, not those that Kubernetes made of them."""
        with explaining_unserved(kind):
            items = self.api.find(kind, namespace, selector=selector_of(desired.cluster_id)).items
        return {
            key_of(one, kind.name): one
            for one in items
            if labels(one).get(MANAGED_BY) == MANAGER and not meta(one).get("ownerReferences")
        }


def _ask_node(door: ProxyDoor, desired: DesiredCluster, scene: Scene) -> Scene:
    """Add what the node says, if its process runs."""
    pod = scene.held.live_pod
    if pod is None or pod.is_stopping or not pod.is_engine_up:
        return scene
    report = Node(door).report()
    scene = replace(scene, status=report.status, keeps_previous=report.keeps_previous)
    if not pod.is_ready and report.status in {NodeStatus.NO_ANSWER, NodeStatus.STARTING}:
        # It serves nobody, and may be about to end again. Its successor fetches the wished data by itself.
        return scene
    if not pod.has_data(desired.data):
        # A lost answer must not get a serving node stopped before the backup is known to be good.
        node = Node(replace(door, must_answer=pod.is_ready))
        scene = replace(scene, fetch=node.restore_state(desired.data))
    if desired.backup is not None:
        scene = replace(scene, backup=Node(door).backup_state(desired.backup))
    return scene
