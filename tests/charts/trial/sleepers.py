"""Clusters of a trial that sleep when they are unused."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import requests

from provisioning.backends.engine.sample_client import SampleClient
from provisioning.backends.kubernetes.objects.names import WAKE_AT
from provisioning.backends.kubernetes.objects.quantities import to_mib
from tests.charts.trial.pods import run_sql
from tests.charts.trial.terminal import CONSOLE, WAIT_SECONDS, poll_slowly
from tests.e2e.stack import Customer
from tests.kubernetes import Namespace

# The node derives all its times from the one until it dozes. With this one, a minute takes a second.
SOON_SECONDS = 5
LATE_SECONDS = 3600


@dataclass
class Sleeper:
    """A cluster with one node, and a client that reaches it through the edge."""

    id: str
    owner: Customer
    flowplane: Namespace
    namespace: Namespace
    client: SampleClient

    @property
    def replicas(self) -> Any:
        return self.namespace.get("statefulset/engine")["spec"]["replicas"]

    @property
    def wake_at(self) -> Any:
        return self.namespace.get("statefulset/engine")["metadata"]["annotations"].get(WAKE_AT)

    @property
    def is_ready(self) -> bool:
        return bool(self.namespace.get("statefulset/engine")["status"].get("readyReplicas"))

    @property
    def has_pod(self) -> bool:
        return bool(self.namespace.get("pods")["items"])

    def read(self, path: str) -> Any:
        """Return an answer of the node's management port."""
        return self.namespace.cluster.api.request("GET", f"{self._management}/{path}")

    def count_instances(self) -> int:
        return sum(count for _, count in self.read("usage")["instances_started"])

    def doze_after(self, seconds: int) -> None:
        self.namespace.kubectl("create", "--raw", f"{self._management}/doze?after={seconds}", "-f", "/dev/null")

    def change(self, name: str, body: dict[str, Any] | None = None) -> Any:
        operation = self.owner.api("POST", f"/clusters/{self.id}/{name}", body or {})
        return self.owner.wait_for_operation(operation, seconds=WAIT_SECONDS)["state"]

    @property
    def _management(self) -> str:
        return f"/api/v1/namespaces/{self.namespace.name}/pods/engine-0:9600/proxy"


def create_sleepers(flowplane: Namespace, owner: Customer, count: int, size: str) -> list[Sleeper]:
    """Return healthy clusters, which stay awake until `doze_after` shortens their times."""
    created = [owner.create_cluster(region="trial", plan_type=size, sleeps_when_unused=True) for _ in range(count)]
    for answer in created:
        assert owner.wait_for_operation(answer["operation"], seconds=WAIT_SECONDS)["state"] == "succeeded"
    sleepers = []
    for cluster_id in (answer["cluster"]["id"] for answer in created):
        namespace = flowplane.cluster.inside(f"fp-{cluster_id}")
        sleeper = Sleeper(cluster_id, owner, flowplane, namespace, connect(flowplane, owner, cluster_id))
        sleeper.doze_after(LATE_SECONDS)
        sleepers.append(sleeper)
    return sleepers


def connect(flowplane: Namespace, owner: Customer, cluster_id: str) -> SampleClient:
    """Return a client with a new credential."""
    variables = owner.create_credential(cluster_id)

    def issue_token() -> Any:
        grant = {"grant_type": "client_credentials", "audience": variables["ZEEBE_TOKEN_AUDIENCE"]}
        login = variables["ZEEBE_CLIENT_ID"], variables["ZEEBE_CLIENT_SECRET"]
        return requests.post(f"{CONSOLE}/oauth/token", grant, auth=login, timeout=60).json()["access_token"]

    edge = flowplane.get("service/edge")["spec"]["clusterIP"], 26500
    return SampleClient(variables["ZEEBE_ADDRESS"], owner.page("/api/v1/trust/ca.pem"), issue_token, edge)


def reconcile_now(*sleepers: Sleeper) -> None:
    """Have clusters reconciled sooner than their next reading would."""
    ids = ", ".join(f"'{sleeper.id}'" for sleeper in sleepers)
    run_sql(sleepers[0].flowplane, f"UPDATE provisioning_cluster SET due_at = now() WHERE id IN ({ids})")


def put_to_sleep(*sleepers: Sleeper) -> None:
    """Return once Flowplane has removed the pods of these clusters."""

    def have_no_pod() -> bool:
        if awake := [sleeper for sleeper in sleepers if sleeper.has_pod]:
            reconcile_now(*awake)
        return not awake

    poll_slowly(have_no_pod)


def sum_requests_mib(pods: Any) -> int:
    """Return the memory that the scheduler has reserved for a list of pods."""
    placed = [pod["spec"] for pod in pods["items"] if pod["status"]["phase"] in ("Pending", "Running")]
    containers = [container for spec in placed if spec.get("nodeName") for container in spec["containers"]]
    return sum(to_mib(container["resources"].get("requests", {}).get("memory", "0")) for container in containers)
