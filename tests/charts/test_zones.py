"""Where the real scheduler puts the log servers, on simulated machines.

The testbed's own machines have a zone each, so pods that avoid each other land in three zones by accident. Here one
zone has a machine for every log server, and the scheduler prefers those machines because they have more room.
"""

from __future__ import annotations

import json
import re
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

import pytest
import yaml

from embedded.setup import CHECKOUT
from provisioning.domain.catalogue import SIZES
from tests.charts.cases import Values, merged
from tests.charts.customized import ZONES
from tests.charts.installations import Installation, prepare_installation
from tests.kubernetes import Kubernetes, eventually
from tests.provisioning.backends.tokens import Issuer
from tools.testbed.simulated import SCHEDULING, ZONE_LABEL, build_node

pytestmark = pytest.mark.kubernetes

LOG_SERVERS = ("engine-0", "engine-1", "engine-2")
LARGE = {"cpu": "64", "memory": "512Gi", "pods": "100"}
SMALL = {"cpu": "2", "memory": "8Gi", "pods": "100"}
# Each machine's name begins with its zone.
UNEVEN = {"a1": LARGE, "a2": LARGE, "a3": LARGE, "b1": SMALL, "c1": SMALL}


@dataclass(frozen=True)
class Pool:
    """Simulated machines that only this test uses."""

    kubernetes: Kubernetes
    helm: str
    name: str

    @contextmanager
    def install(self, size: str, scheduling: Values, *, nodes: int = 0, cells: int = 1) -> Iterator[Installation]:
        """Yield a cluster with cells of this size from the catalogue. `nodes` overrides its number of nodes."""
        (entry,) = (entry for entry in SIZES if entry.slug == size)
        values = {
            "size": {
                "cells": cells,
                "brokers": nodes or cells * entry.nodes,
                "partitions": cells * entry.partitions,
                "replicationFactor": entry.replication_factor,
            },
            "scheduling": merged(SCHEDULING, {"nodeSelector": {"type": self.name}, **scheduling}),
        }
        with prepare_installation(self.kubernetes, self.helm, Issuer()) as installation:
            installation.apply(**values)
            yield installation

    def find_machines(self, installation: Installation) -> dict[str, str]:
        """Wait until all pods are scheduled, and return the machine of each."""
        namespace, machines = installation.namespace, {}
        count = sum(found["spec"]["replicas"] for found in namespace.get("statefulsets")["items"])

        def are_scheduled() -> bool:
            pods = [pod for pod in namespace.get("pods")["items"] if "nodeName" in pod["spec"]]
            machines.update({pod["metadata"]["name"]: pod["spec"]["nodeName"].rpartition("-")[2] for pod in pods})
            return len(pods) == count

        assert eventually(are_scheduled, seconds=60), namespace.kubectl("get", "events")
        return machines

    def find_log_zones(self, installation: Installation) -> list[str]:
        machines = self.find_machines(installation)
        return sorted(machines[pod][0] for pod in LOG_SERVERS)

    def cordon(self, *machines: str, verb: str = "cordon") -> None:
        self.kubernetes.kubectl(verb, *(f"{self.name}-{machine}" for machine in machines))


@contextmanager
def create_pool(
    kubernetes: Kubernetes, helm: str, machines: Mapping[str, Mapping[str, str]], *, has_zones: bool = True
) -> Iterator[Pool]:
    name = f"pool-{uuid.uuid4().hex[:8]}"
    nodes = [
        build_node(f"{name}-{machine}", {"type": name} | ({ZONE_LABEL: machine[0]} if has_zones else {}), size)
        for machine, size in machines.items()
    ]
    try:
        kubernetes.apply(json.dumps({"apiVersion": "v1", "kind": "List", "items": nodes}))
        # A new machine has a taint until it is ready.
        assert eventually(
            lambda: all(
                len(node["spec"]["taints"]) == 1 for node in kubernetes.get("nodes", "-l", f"type={name}")["items"]
            )
        )
        yield Pool(kubernetes, helm, name)
    finally:
        kubernetes.kubectl("delete", "nodes", "-l", f"type={name}", "--wait=false")


@pytest.fixture
def pool(kubernetes: Kubernetes, helm: str) -> Iterator[Pool]:
    with create_pool(kubernetes, helm, UNEVEN) as created:
        yield created


@pytest.mark.parametrize("size", [pytest.param("resilient", marks=pytest.mark.chaos), "resilient-plus"])
def test_log_servers_land_in_three_zones(pool: Pool, size: str) -> None:
    with pool.install(size, {}) as cluster:
        assert pool.find_log_zones(cluster) == ["a", "b", "c"]


def test_each_cell_lands_in_three_zones_although_there_are_more_nodes_than_machines(pool: Pool) -> None:
    with pool.install("resilient", {"antiAffinity": "required"}, cells=2) as cluster:
        machines = pool.find_machines(cluster)
        assert sorted(machines[f"engine-cell2-{node_id}"][0] for node_id in (3, 4, 5)) == ["a", "b", "c"]
        assert pool.find_log_zones(cluster) == ["a", "b", "c"]


def test_log_servers_share_a_zone_without_the_constraint(pool: Pool) -> None:
    """Shows that the other tests do not pass by accident. A given constraint for the zone replaces the chart's."""
    ineffective = ZONES | {"labelSelector": {"matchLabels": {"nobody": "here"}}}
    with pool.install("resilient", {"topologySpreadConstraints": [ineffective]}) as cluster:
        assert pool.find_log_zones(cluster) == ["a", "a", "a"]


def test_machines_without_zones_get_one_pod_each(kubernetes: Kubernetes, helm: str) -> None:
    machines = {"a1": LARGE, "b1": SMALL, "c1": SMALL}
    with create_pool(kubernetes, helm, machines, has_zones=False) as pool, pool.install("resilient", {}) as cluster:
        assert sorted(pool.find_machines(cluster).values()) == sorted(machines)


@pytest.mark.chaos
def test_required_zones_hold_when_a_log_server_is_replaced(kubernetes: Kubernetes, helm: str) -> None:
    """Of five pods, each zone but one has two. An even spread of all five would let a log server move to that one."""
    machines = {f"{zone}{number}": SMALL for zone in "abc" for number in (1, 2)}
    with (
        create_pool(kubernetes, helm, machines) as pool,
        pool.install("resilient-plus", {"topologySpreadConstraints": [ZONES]}) as cluster,
    ):
        assert pool.find_log_zones(cluster) == ["a", "b", "c"]
        before = pool.find_machines(cluster)
        zones = [machine[0] for machine in before.values()]
        pod = max(LOG_SERVERS, key=lambda name: zones.count(before[name][0]))
        own_zone = [machine for machine in machines if machine[0] == before[pod][0]]

        pool.cordon(*own_zone)
        cluster.namespace.kubectl("delete", f"pvc/data-{pod}", f"pod/{pod}")

        def read_status() -> str:
            return cluster.namespace.kubectl("get", f"pod/{pod}", "-o", "jsonpath={.spec.nodeName}{.status.conditions}")

        assert eventually(lambda: bool(re.search(f"{pool.name}|topology spread", read_status())), seconds=60)
        pool.cordon(*own_zone, verb="uncordon")
        assert pool.find_log_zones(cluster) == ["a", "b", "c"]


@pytest.mark.chaos
def test_documented_spread_of_different_engines_keeps_log_servers_apart(pool: Pool) -> None:
    """The zone with the fewest engines, such as a new one, must not attract all log servers of a cluster."""
    section = (CHECKOUT / "docs/admin/kubernetes-platforms.md").read_text().partition("## Zones")[2]
    documented = yaml.safe_load(section.partition("```yaml")[2].partition("```")[0])["scheduling"]
    pool.cordon("a1", "a2", "a3")
    with pool.install("resilient", documented, nodes=8) as first:
        pool.find_machines(first)
        pool.cordon("a1", "a2", "a3", verb="uncordon")

        with pool.install("resilient", documented) as second:
            assert pool.find_log_zones(second) == ["a", "b", "c"]
