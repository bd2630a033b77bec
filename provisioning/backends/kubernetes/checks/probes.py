"""The parts of a region's self-test that only Kubernetes has."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from uuid import UUID

from common.errors import Permanent, Temporary
from provisioning.backends.kubernetes import fence
from provisioning.backends.kubernetes.charts import Charts
from provisioning.backends.kubernetes.checks.image_checks import apply_check, build_check
from provisioning.backends.kubernetes.checks.preflight import check_management_port, check_region
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.namespaces import extra_metadata
from provisioning.backends.kubernetes.objects.kinds import EVENT, NETWORK_POLICY, VOLUME, Object, name_in
from provisioning.backends.kubernetes.objects.names import CLUSTER, MANAGEMENT_PORT, namespace_of
from provisioning.backends.kubernetes.objects.pods import Pod, format_message
from provisioning.backends.kubernetes.objects.values import value_at
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.workload import read_workload
from provisioning.domain.spec import DesiredCluster

_CLIENT_PORT = 26500
_ISOLATED_EXIT = 40
_EXPOSED_EXIT = 41
_NO_ROUTE_EXIT = 42
# A failed connection proves nothing if the pod has no network, so the pod must also reach a port that is open to it.
# The exit status has the result, because Flowplane may read only the logs of engines.
_PROGRAM = f"""
import socket, sys, time

def connects(port, attempts):
    for _ in range(attempts):
        try:
            socket.create_connection((sys.argv[1], port), 2).close()
            return True
        except OSError:
            time.sleep(1)
    return False

has_route = connects({_CLIENT_PORT}, 20)
if connects({MANAGEMENT_PORT}, 3):
    sys.exit({_EXPOSED_EXIT})
sys.exit({_ISOLATED_EXIT} if has_route and connects({_CLIENT_PORT}, 1) else {_NO_ROUTE_EXIT})
"""


@dataclass(frozen=True, slots=True)
class KubernetesProbes:
    """The `RegionProbes` of a Kubernetes region."""

    api: Api
    settings: KubernetesSettings
    charts: Callable[[], Charts]

    def check_values(self) -> list[str]:
        """See `RegionProbes`."""
        self.settings.require_image()
        return list(check_region(self.api, self.charts(), self.settings))

    def check_running_engines(self) -> list[str]:
        """Return warnings; raise `Permanent` if a ready engine cannot be managed."""
        return list(check_management_port(self.api))

    def find_exposure(self, desired: DesiredCluster, neighbor_id: UUID, *, fencing_token: int) -> str:
        """See `RegionProbes`. The second namespace has a cluster's labels, but no policy that holds its pod back."""
        namespace = namespace_of(desired.cluster_id)
        # This comes first, because the policy that admits the neighbor would itself close all other ports.
        if "default-deny" not in map(name_in, self.api.find(NETWORK_POLICY, namespace).items):
            return "The engine’s namespace has no NetworkPolicy that denies traffic by default."
        engine = read_workload(self.api, desired.cluster_id).pods.get(0, Pod({}))
        if not engine.is_ready:
            raise Temporary("The engine is not ready.")
        if fence.acquire(self.api, neighbor_id, fencing_token) is None:
            extra = extra_metadata(self.settings.values, neighbor_id)
            fence.create_namespace(self.api, replace(desired, cluster_id=neighbor_id), fencing_token, extra)
        self.api.apply(NETWORK_POLICY, namespace, self._build_policy(neighbor_id))
        command = ["python3", "-c", _PROGRAM, value_at(engine.raw, "status.podIP")]
        wanted = build_check(self.charts(), desired.release.version, {"command": command})
        _, pods = apply_check(self.api, self.settings, namespace_of(neighbor_id), wanted)
        return self._read_result(next(iter(pods), Pod({})), namespace_of(neighbor_id))

    def discard_volumes(self, test_id: UUID) -> None:
        """See `RegionProbes`."""
        for volume in self.api.scan(VOLUME):
            claim = value_at(volume, "spec.claimRef") or {}
            is_retained = value_at(volume, "spec.persistentVolumeReclaimPolicy") == "Retain"
            # A driver names a new volume after its claim. Any other volume is a disk that the operator has provided.
            if is_retained and claim.get("namespace") == namespace_of(test_id) and _is_named_after(volume, claim):
                self.api.merge(VOLUME, "", name_in(volume), {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})

    def _read_result(self, pod: Pod, namespace: str) -> str:
        status = pod.last_termination.get("exitCode")
        if status == _ISOLATED_EXIT:
            return ""
        if status == _EXPOSED_EXIT:
            return "A pod in another namespace has reached the engine’s management port, which has no authentication."
        if status == _NO_ROUTE_EXIT:
            raise Permanent("The pod in the second namespace cannot even reach a port that was opened for it.")
        if status is not None:
            raise Permanent(f"The pod in the second namespace has failed with the exit status {status}.")
        events = self.api.find(EVENT, namespace, fields="type=Warning").items
        warnings = [format_message(str(event.get("message", ""))) for event in events[-1:]]
        raise Temporary(" ".join(["The pod in the second namespace has not finished.", *warnings]))

    def _build_policy(self, neighbor_id: UUID) -> Object:
        """Return a policy that opens the clients' port to the neighbor. Without Flowplane's labels, it is no drift."""
        peer = {"namespaceSelector": {"matchLabels": {CLUSTER: str(neighbor_id)}}}
        rule = {"from": [peer], "ports": [{"port": _CLIENT_PORT, "protocol": "TCP"}]}
        return {
            "apiVersion": NETWORK_POLICY.group_version,
            "kind": NETWORK_POLICY.name,
            "metadata": {"name": "self-test", **extra_metadata(self.settings.values, neighbor_id)},
            "spec": {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [rule]},
        }


def _is_named_after(volume: Object, claim: Object) -> bool:
    return "uid" in claim and name_in(volume).endswith(claim["uid"])
