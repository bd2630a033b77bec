"""Simulated nodes, whose pods are ready immediately and run nothing, so hundreds of clusters fit on one machine.

On the management port, each pod responds like a serving engine (`engines.py`). The reconciler therefore finds nothing
to do, as with healthy real engines.
"""

from __future__ import annotations

import ipaddress
import json
from typing import TYPE_CHECKING

from embedded.processes import run
from tools.testbed.plane import SIMULATED_NETWORK, format_flags
from tools.testbed.steps import step

if TYPE_CHECKING:
    from collections.abc import Mapping

    from tools.testbed.plane import Plane

# A pod must select this label and tolerate the taint, so real pods never land on a simulated node by accident.
LABEL = {"type": "simulated"}
TAINT = "kwok.x-k8s.io/node"
# Pod spec fields that schedule a pod on a simulated node.
SCHEDULING = {"nodeSelector": LABEL, "tolerations": [{"key": TAINT, "operator": "Exists"}]}
NETWORK = str(ipaddress.ip_interface(SIMULATED_NETWORK).network)
ZONES = 3
ZONE_LABEL = "topology.kubernetes.io/zone"
SIZE = {"cpu": "64", "memory": "512Gi", "pods": "1000"}


def start(plane: Plane, nodes: int) -> None:
    """Start the simulator and ensure that this many nodes exist. Takes about 1 s."""
    with step(f"{nodes} simulated nodes"):
        if plane.programs.is_packaged:
            plane.start("stand-in", plane.server, str(plane.pki), SIMULATED_NETWORK)
        else:
            _start_kwok(plane)
        plane.start("engines", SIMULATED_NETWORK)
        # Make the whole network local, so that requests to any simulated pod reach the one fake server.
        route = ["ip", "route", "replace", "local", NETWORK, "dev", "lo"]
        run(route, purpose="Routing simulated pod addresses", cwd=plane.folder)
        names = [f"simulated-{number}" for number in range(nodes)]
        objects = [
            build_node(name, {**LABEL, ZONE_LABEL: f"zone-{number % ZONES}"}) for number, name in enumerate(names)
        ]
        plane.apply(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        ready = ("wait", "--for=condition=Ready", "--timeout=5s", *(f"node/{name}" for name in names))
        plane.wait_for("the simulated nodes are ready", *ready, seconds=60)


def _start_kwok(plane: Plane) -> None:
    plane.start(
        "kwok",
        *format_flags(
            kubeconfig=str(plane.kubeconfig),
            config=str(plane.programs.stages),
            manage_all_nodes="false",
            manage_nodes_with_annotation_selector=f"{TAINT}=fake",
            cidr=SIMULATED_NETWORK,
            node_ip=SIMULATED_NETWORK.partition("/")[0],
            node_lease_duration_seconds="40",
            server_address=f"127.0.0.1:{plane.port(5)}",
        ),
    )


def build_node(name: str, labels: Mapping[str, str], size: Mapping[str, str] = SIZE) -> dict[str, object]:
    """Return a Node that the simulator takes over."""
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "annotations": {TAINT: "fake", "node.alpha.kubernetes.io/ttl": "0"},
            "labels": {
                **labels,
                "kubernetes.io/arch": "amd64",
                "kubernetes.io/os": "linux",
                "kubernetes.io/hostname": name,
            },
        },
        "spec": {"taints": [{"key": TAINT, "value": "fake", "effect": "NoSchedule"}]},
        "status": {"allocatable": size, "capacity": size},
    }
