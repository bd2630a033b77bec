"""Faults that keep one real engine's pod down until the block ends."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.kubernetes import Namespace, eventually


def find_volume(namespace: Namespace, node_id: int) -> Any:
    return namespace.cluster.get("pv", namespace.get(f"pvc/data-engine-{node_id}")["spec"]["volumeName"])


def volume_folder(namespace: Namespace, node_id: int) -> Path:
    """Return a node's volume on the testbed's disk."""
    return Path(find_volume(namespace, node_id)["spec"]["hostPath"]["path"])


@contextmanager
def unmountable_volume(namespace: Namespace, node_id: int) -> Iterator[None]:
    """Replace a node's pod with one whose volume cannot be mounted."""
    folder = volume_folder(namespace, node_id)
    hidden = folder.rename(folder.with_suffix(".hidden"))
    try:
        namespace.delete_pod(f"engine-{node_id}")
        yield
    finally:
        hidden.rename(folder)


@contextmanager
def crash_loop(namespace: Namespace, node_id: int) -> Iterator[None]:
    """Replace a node's pod with one that exits at each start, because it may not open its volume."""
    folder = volume_folder(namespace, node_id)
    mode = folder.stat().st_mode
    folder.chmod(0)
    try:
        namespace.delete_pod(f"engine-{node_id}")
        yield
    finally:
        folder.chmod(mode)


@contextmanager
def unscheduled_pod(namespace: Namespace, node_id: int) -> Iterator[None]:
    """Replace a node's pod with one that no machine takes, as if its volume's zone were lost. Once for each volume."""
    cluster, label, pod = namespace.cluster, namespace.name, f"engine-{node_id}"
    real_machine = namespace.get(f"pod/{pod}")["spec"]["nodeName"]
    term = {"matchExpressions": [{"key": label, "operator": "Exists"}]}
    affinity = {"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}}
    cluster.kubectl("patch", "pv", find_volume(namespace, node_id)["metadata"]["name"], "-p", json.dumps(affinity))
    try:
        namespace.delete_pod(pod)
        assert eventually(lambda: bool(namespace.get(f"pod/{pod}")))
        yield
    finally:
        cluster.kubectl("label", "node", real_machine, f"{label}=true")


@contextmanager
def lost_machine(namespace: Namespace, node_id: int) -> Iterator[None]:
    """Move a node's pod to a machine that reports it ready once, and then falls silent.

    Kubernetes notices that after about a minute. The machine has no kubelet, so a deleted pod never ends.
    """
    cluster, name, pod = namespace.cluster, namespace.name, f"engine-{node_id}"
    ready = {"type": "Ready", "status": "True"}
    metadata = {"name": name, "labels": {"type": "simulated"}}
    cluster.api.request("POST", "/api/v1/nodes", {"metadata": metadata, "status": {"conditions": [ready]}})
    try:
        with unscheduled_pod(namespace, node_id):
            binding = {"metadata": {"name": pod}, "target": {"kind": "Node", "name": name}}
            cluster.api.request("POST", f"/api/v1/namespaces/{name}/pods/{pod}/binding", binding)
            status = {
                "phase": "Running",
                "conditions": [ready, {"type": "ContainersReady", "status": "True"}],
                "containerStatuses": [{"name": "engine", "ready": True, "state": {"running": {}}}],
            }
            namespace.kubectl("patch", "pod", pod, "--subresource=status", "-p", json.dumps({"status": status}))
            yield
    finally:
        cluster.kubectl("delete", "node", name)
