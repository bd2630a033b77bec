"""A cluster's objects as Flowplane left them while it ran the former engine. Their pods are simulated."""

from __future__ import annotations

import json
from typing import Any

from provisioning.domain.spec import DesiredCluster
from tests.kubernetes import Namespace, eventually
from tools.testbed.simulated import SCHEDULING

# Larger than the new engine's claim, and than its LimitRange allows.
CLAIM_GIB = 3


def create_former_objects(
    namespace: Namespace, desired: DesiredCluster, *, nodes: int, gateways: int, service_type: str
) -> None:
    """Apply the objects as Flowplane did, and wait until the pods are ready."""
    make = _Objects(desired)
    serving = make.selector("gateway" if gateways else "broker")
    ports = [
        {"name": "grpc", "port": 26500, "targetPort": "grpc"},
        {"name": "rest", "port": 8080, "targetPort": "rest"},
    ]
    headless = {"clusterIP": "None", "selector": make.selector("broker"), "ports": [{"port": 26502}]}
    quota = {"pods": 2 * nodes + gateways, "persistentvolumeclaims": nodes}
    limits = [{"type": "PersistentVolumeClaim", "max": {"storage": f"{CLAIM_GIB}Gi"}}]
    objects = [
        make.namespace(),
        make.build("v1/ServiceAccount", "engine", "account", automountServiceAccountToken=False),
        make.build("v1/ResourceQuota", "engine", "limits", spec={"hard": quota}),
        make.build("v1/LimitRange", "engine", "limits", spec={"limits": limits}),
        make.policy("default-deny", podSelector={}, policyTypes=["Ingress", "Egress"]),
        make.policy("members", podSelector={"matchLabels": make.selector("broker")}),
        make.policy("clients", podSelector={"matchLabels": serving}, ingress=[{"ports": [{"port": 26500}]}]),
        make.build("v1/Secret", "engine-tls", "tls", type="kubernetes.io/tls", data={"tls.crt": "", "tls.key": ""}),
        make.build("v1/ConfigMap", "engine-files", "files", data={"prepare-data.sh": ""}),
        make.build("v1/ConfigMap", "token-keys", "token-keys", data={"certs": '{"keys": []}'}),
        make.build("v1/Service", "brokers", "broker", spec=headless),
        make.build(
            "v1/Service", "gateway", "gateway", spec={"type": service_type, "selector": serving, "ports": ports}
        ),
        make.stateful_set(nodes),
    ]
    if gateways:
        budget = {"maxUnavailable": 1, "selector": {"matchLabels": make.selector("broker")}}
        job = {"template": make.pod("restore", restartPolicy="Never")}
        objects += [
            make.build("apps/v1/Deployment", "gateway", "gateway", spec=make.workload("gateway", gateways)),
            make.build("policy/v1/PodDisruptionBudget", "broker", "broker", spec=budget),
            make.build("batch/v1/Job", "restore-1-0", "restore", spec=job),
        ]
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    namespace.kubectl("apply", "--server-side", "--field-manager=flowplane", "-f", "-", objects=listed)

    def is_up() -> bool:
        statuses = [obj["status"] for obj in namespace.get("statefulsets,deployments,jobs")["items"]]
        done = sum(status.get("availableReplicas", 0) + ("completionTime" in status) for status in statuses)
        return bool(done == nodes + gateways + bool(gateways))

    assert eventually(is_up)


class _Objects:
    def __init__(self, desired: DesiredCluster) -> None:
        self._id = str(desired.cluster_id)

    def selector(self, component: str) -> dict[str, str]:
        return {
            "app.kubernetes.io/name": "engine-cluster",
            "app.kubernetes.io/component": component,
            "flowplane.dev/cluster": self._id,
        }

    def labels(self, component: str) -> dict[str, str]:
        owner = {"app.kubernetes.io/instance": self._id, "app.kubernetes.io/managed-by": "flowplane"}
        return self.selector(component) | owner

    def build(self, kind: str, name: str, component: str, **content: Any) -> dict[str, Any]:
        version, _, kind = kind.rpartition("/")
        metadata = {"name": name, "labels": self.labels(component)}
        return {"apiVersion": version, "kind": kind, "metadata": metadata, **content}

    def namespace(self) -> dict[str, Any]:
        namespace = self.build("v1/Namespace", f"fp-{self._id}", "namespace")
        namespace["metadata"]["labels"] |= {
            f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "audit", "warn")
        }
        namespace["metadata"]["annotations"] = {
            "flowplane.dev/card": '{"release": "8.6.0"}',
            "flowplane.dev/epoch": "1",
        }
        return namespace

    def policy(self, name: str, **spec: Any) -> dict[str, Any]:
        return self.build("networking.k8s.io/v1/NetworkPolicy", name, "network", spec=spec)

    def pod(self, component: str, **more: Any) -> dict[str, Any]:
        security = {
            "allowPrivilegeEscalation": False,
            "runAsNonRoot": True,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        }
        container = {"name": component, "image": "registry.invalid/former:8.6.0", "securityContext": security}
        spec = {"serviceAccountName": "engine", "containers": [container], **SCHEDULING, **more}
        return {"metadata": {"labels": self.labels(component)}, "spec": spec}

    def workload(self, component: str, replicas: int) -> dict[str, Any]:
        return {
            "replicas": replicas,
            "selector": {"matchLabels": self.selector(component)},
            "template": self.pod(component),
        }

    def stateful_set(self, replicas: int) -> dict[str, Any]:
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": f"{CLAIM_GIB}Gi"}}}
        spec = self.workload("broker", replicas) | {
            "serviceName": "brokers",
            "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": "OnDelete"},
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
            "volumeClaimTemplates": [self.build("v1/PersistentVolumeClaim", "data", "broker", spec=claim)],
        }
        return self.build("apps/v1/StatefulSet", "broker", "broker", spec=spec)
