"""Shows simulated engines to the Kubernetes backend's own code, as the objects and errors of an API server.

That code then decides which pods have earlier values, which of them are replaced, and what an error of the pod proxy
means. Rendering the charts, comparing objects and writing them need a real API server, so `region.py` imitates those.
"""

import json
from dataclasses import dataclass, replace
from functools import cache
from types import SimpleNamespace

import urllib3

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.connection import ApiConnection
from provisioning.backends.kubernetes.client.node_client import PodProxyClient
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.earlier_values import should_keep_values
from provisioning.backends.kubernetes.failed_starts import FailedStarts
from provisioning.backends.kubernetes.objects.names import SETTINGS_DIGEST, WAKE_AT
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.observation import Observation, ObservedObjects
from provisioning.backends.kubernetes.pod_settings import find_kept_kinds
from provisioning.backends.kubernetes.settings import KubernetesSettings, RequestBudget
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredCluster
from tests.provisioning.backends import kubernetes_objects as objects
from tests.provisioning.simulation.engines import Engine, Node, NodeFault

# The API server's answers to a proxy request: for a pod without an address, and where Flowplane lacks its role.
NO_ADDRESS = {"kind": "Status", "code": 400, "reason": "BadRequest", "message": "address not allowed"}
FORBIDDEN = {"kind": "Status", "code": 403, "reason": "Forbidden", "message": 'pods "engine-0" is forbidden'}
_UNSCHEDULED = [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available."}]
_SILENT = [{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]
_DAY = 86400


@cache
def settings_with(pool: str) -> KubernetesSettings:
    """Return the settings of a region whose engines select this pool of machines."""
    return replace(objects.SETTINGS, values={"scheduling": {"nodeSelector": {"pool": pool}}})


def reach_through_proxy(status: dict) -> PodProxyClient:
    """Return the real client of a node, behind an API server that answers every request with this status."""

    def respond(*_: object, **__: object) -> urllib3.HTTPResponse:
        return urllib3.HTTPResponse(json.dumps(status).encode(), status=status["code"])

    connection = ApiConnection(SimpleNamespace(host="", auth_settings=dict), SimpleNamespace(request=respond))
    return PodProxyClient(Api(lambda: connection, Throttle(RequestBudget())), "simulated", node_id=0, cell=1)


@dataclass
class KubernetesView:
    """One cluster as the Kubernetes backend would find it, in a region that now selects `pool`."""

    engine: Engine
    desired: DesiredCluster
    pool: str

    def observe(self, drift: str) -> Observation:
        """Interpret the cluster's objects. `drift` is what a comparison with the charts would find."""
        found = ObservedObjects(objects.namespace(), self._build_workload(), now=objects.NOW)
        settings = settings_with(self.pool)
        initial = Observation(self.desired, found, settings)
        is_compared = initial.is_steady or initial.is_late
        return Observation(self.desired, replace(found, drift=drift), settings) if is_compared else initial

    def list_failed_nodes(self) -> dict[int, DesiredCluster]:
        """Return the nodes whose pods a repair replaces, each with the state that its new pod gets."""
        failed_starts = FailedStarts(self.desired, self._build_workload(), settings_with(self.pool).start_digest)
        return dict.fromkeys(failed_starts.pods, failed_starts.started_state) if failed_starts.need_repair else {}

    def keeps_template(self) -> bool:
        """Return whether a comparison and a repair leave out the pods' template."""
        kept = find_kept_kinds(self.desired, self._build_workload(), settings_with(self.pool).start_digest)
        return bool(kept.unapplied)

    def keeps_values(self) -> bool:
        """Return whether a start or a restart leaves the template its earlier values."""
        return should_keep_values(self.desired, self._build_workload(), settings_with(self.pool).start_digest)

    def _build_workload(self) -> Workload:
        engine = self.engine
        awake = {node_id: node for node_id, node in engine.nodes.items() if node.is_running and not node.is_asleep}
        stateful_set = objects.workload(replicas=max(awake, default=-1) + 1)
        # No simulated pod is refused.
        stateful_set["status"] = {"replicas": stateful_set["spec"]["replicas"]}
        stateful_set["spec"]["template"] = _with_pool(objects.pod(engine.template), engine.template_pool)
        requires_data = {"name": "FLOWPLANE_ENGINE_REQUIRE_DATA", "value": "true"}
        stateful_set["spec"]["template"]["spec"]["containers"][0]["env"].append(requires_data)
        if any(node.is_asleep or node.is_waking for node in engine.nodes.values()):
            stateful_set["metadata"]["annotations"][WAKE_AT] = str(int(objects.NOW.timestamp()) + _DAY)
        pods = {node_id: Pod(self._build_pod(node_id, node)) for node_id, node in awake.items()}
        claims = tuple(_build_claim(node_id, node) for node_id, node in engine.nodes.items())
        return Workload(stateful_set, pods, claims, read_at=objects.NOW)

    def _build_pod(self, node_id: int, node: Node) -> dict:
        age = self.engine.clock.seconds - node.started_at
        if node.is_unscheduled:
            pod = objects.pod(node.settings, age, phase="Pending", conditions=_UNSCHEDULED)
        elif node.fault is NodeFault.CANNOT_START:
            pod = objects.pod(node.settings, age, phase="Pending")
        elif node.fault is NodeFault.LOST_MACHINE:
            pod = objects.pod(node.settings, age, conditions=_SILENT)
        elif node_id in self.engine.serving_nodes:
            pod = objects.ready(node.settings, since=age)
        else:
            pod = objects.pod(node.settings, age, containerStatuses=[{"name": "engine", "state": {"running": {}}}])
        if node.stopped_at is not None:
            pod["metadata"]["deletionTimestamp"] = objects.stamp(self.engine.clock.seconds - node.stopped_at)
        return _with_pool(pod, node.pool)


def _with_pool(pod: dict, pool: str) -> dict:
    pod["metadata"]["annotations"][SETTINGS_DIGEST] = settings_with(pool).start_digest
    return pod


def _build_claim(node_id: int, node: Node) -> dict:
    resources = {"requests": {"storage": f"{node.disk_mib}Mi"}}
    return {"metadata": {"name": f"data-engine-{node_id}"}, "spec": {"resources": resources}}
