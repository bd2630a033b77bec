"""The engine chart with several nodes or partitions: what it renders, and what Helm refuses to change."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.charts.cases import CHART, REPLICATED, Object, Values, get_object, merged, minimal, render, run_helm
from tests.charts.engine_objects import amount, container_of, pod_of, variables
from tests.charts.installations import Installation, prepare_installation
from tests.kubernetes import KubectlError, Kubernetes, eventually
from tests.provisioning.backends.tokens import Issuer
from tools.testbed.simulated import SCHEDULING

pytestmark = pytest.mark.kubernetes

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
THREE_NODES: Values = {"brokers": 3, "partitions": 3, "replicationFactor": 3}


@pytest.fixture(scope="module")
def objects(helm: str) -> list[Object]:
    """Five nodes with three copies of the log."""
    return render(helm, REPLICATED, namespace="orders")


@pytest.fixture
def installation(kubernetes: Kubernetes, helm: str) -> Iterator[Installation]:
    with prepare_installation(kubernetes, helm, Issuer()) as prepared:
        prepared.values.update(scheduling=SCHEDULING, size=THREE_NODES)
        yield prepared


def sources(objects: list[Object]) -> dict[str, Object]:
    return {entry["name"]: entry["valueFrom"] for entry in container_of(objects)["env"] if "valueFrom" in entry}


def test_a_node_is_told_its_id_and_the_log_servers(objects: list[Object]) -> None:
    env = variables(container_of(objects))
    service = get_object(objects, "Service", "engines")["spec"]

    assert env["PARTITIONS"] == "3"
    assert env["LOG_SERVERS"].split(",") == [f"engine-{node}.engines.orders.svc:4222" for node in range(3)]
    assert env["LOG_ROUTES"] == env["LOG_SERVERS"].replace("4222", "6222")
    assert sources(objects)["FLOWPLANE_ENGINE_NODE_ID"]["fieldRef"]["fieldPath"] == "metadata.name"
    assert (service["clusterIP"], service["publishNotReadyAddresses"]) == ("None", True)
    assert {port["port"] for port in service["ports"]} == {9600, 4222, 6222}


def test_another_number_of_nodes_restarts_no_pod(helm: str, objects: list[Object]) -> None:
    assert pod_of(render(helm, merged(REPLICATED, {"size": THREE_NODES}), namespace="orders")) == pod_of(objects)


def test_one_node_with_partitions_needs_nothing_else(helm: str) -> None:
    plain, partitioned = render(helm, minimal()), render(helm, minimal(size={"partitions": 4}))

    assert variables(container_of(partitioned)) == variables(container_of(plain)) | {"PARTITIONS": "4"}
    assert [obj for obj in partitioned if obj not in plain] == [get_object(partitioned, "StatefulSet", "engine")]


def test_only_the_clusters_own_pods_reach_the_log_ports(objects: list[Object]) -> None:
    pods = {"podSelector": get_object(objects, "StatefulSet", "engine")["spec"]["selector"]}
    ports = [{"port": 4222, "protocol": "TCP"}, {"port": 6222, "protocol": "TCP"}]
    rules = [
        rule
        for obj in objects
        if obj["kind"] == "NetworkPolicy"
        for rule in (*obj["spec"].get("ingress", []), *obj["spec"].get("egress", []))
        if any(port in rule["ports"] for port in ports)
    ]

    assert rules == [{"from": [pods], "ports": ports}, {"to": [pods], "ports": ports}]


@pytest.mark.parametrize(
    ("overrides", "pods", "mebibytes"),
    [
        ({}, 5, 640),
        ({"replicas": 0}, 5, 640),
        ({"replicas": 6}, 6, 640),
        ({"quota": {"inUse": {"memoryMiB": 900}}}, 5, 900),
    ],
)
def test_quota_covers_every_pod(helm: str, overrides: Values, pods: int, mebibytes: int) -> None:
    hard = get_object(render(helm, merged(REPLICATED, overrides)), "ResourceQuota", "engine")["spec"]["hard"]

    assert int(hard["pods"]) == int(hard["persistentvolumeclaims"]) == pods
    assert amount(hard["requests.cpu"]) == pods * amount("200m")
    assert amount(hard["limits.memory"]) == amount(hard["requests.memory"]) == pods * mebibytes * 2**20
    assert amount(hard["requests.storage"]) == pods * amount("2560Mi")


def test_spreading_adds_to_the_given_rules(helm: str) -> None:
    term = {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "noisy"}}}
    zones = {"topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    field = "requiredDuringSchedulingIgnoredDuringExecution"
    given = {"affinity": {"podAntiAffinity": {field: [term]}}, "topologySpreadConstraints": [zones]}

    spec = pod_of(render(helm, merged(REPLICATED, {"scheduling": {**given, "antiAffinity": "required"}})))["spec"]

    assert [rule["topologyKey"] for rule in spec["affinity"]["podAntiAffinity"][field]] == ["rack", HOST]
    assert [rule["whenUnsatisfiable"] for rule in spec["topologySpreadConstraints"]] == ["DoNotSchedule"]
    assert "affinity" not in pod_of(render(helm, merged(REPLICATED, {"scheduling": {"antiAffinity": "none"}})))["spec"]


def test_a_given_zone_constraint_counts_only_log_servers(helm: str, objects: list[Object]) -> None:
    given = [{"topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"} for key in (ZONE, HOST)]
    (own,) = pod_of(objects)["spec"]["topologySpreadConstraints"]

    spec = pod_of(render(helm, merged(REPLICATED, {"scheduling": {"topologySpreadConstraints": given}})))["spec"]

    zones, hosts = (constraint["labelSelector"] for constraint in spec["topologySpreadConstraints"])
    assert zones == own["labelSelector"]
    assert "matchExpressions" not in hosts


def test_an_existing_secret_is_only_referenced(helm: str) -> None:
    objects = render(helm, merged(REPLICATED, {"clusterSecret": {"existingSecret": "mine", "key": "shared"}}))

    assert sources(objects)["FLOWPLANE_ENGINE_CLUSTER_SECRET"] == {"secretKeyRef": {"name": "mine", "key": "shared"}}
    assert "cluster-secret" not in {obj["metadata"]["name"] for obj in objects}


def test_a_short_secret_is_refused_without_repeating_it(helm: str) -> None:
    values = merged(REPLICATED, {"clusterSecret": {"value": "hunter2"}})
    result = run_helm(helm, "template", "x", str(CHART), values=values)

    assert "clusterSecret.value: must have at least 32 characters" in result.stderr
    assert "hunter2" not in result.stderr


def test_upgrades_keep_the_generated_secret_the_layout_and_one_timeline(installation: Installation) -> None:
    namespace, restore = installation.namespace, {"dataEpoch": "1", "restoreFrom": "orders/7"}
    installation.apply()
    secret = namespace.get("secret/cluster-secret")["data"]
    assert eventually(lambda: namespace.get("statefulset/engine")["status"].get("readyReplicas") == 3)

    with pytest.raises(KubectlError, match=r"more need size.messagePartitions=3"):
        installation.apply(size={"partitions": 4})
    with pytest.raises(KubectlError, match="dataEpoch: all nodes must stop"):
        installation.apply(**restore)
    installation.apply(replicas=0)
    assert eventually(lambda: not namespace.get("statefulset/engine")["status"]["replicas"])
    installation.apply(**restore)

    assert namespace.get("secret/cluster-secret")["data"] == secret


@pytest.mark.chaos
def test_a_single_node_grows_only_by_the_documented_steps(installation: Installation) -> None:
    """Without them, the two new pods would form a majority with an empty log, behind the same address."""
    namespace, single = installation.namespace, dict.fromkeys(THREE_NODES, 1)
    converted = {"size": {"messagePartitions": 1}, "requireData": True, "fromSingleNode": True, "replicas": 0}
    installation.apply(size=single)
    assert eventually(lambda: namespace.get("statefulset/engine")["status"]["replicas"])
    for mistake, advice in (
        ({"fromSingleNode": False}, "gets more with fromSingleNode"),
        ({"requireData": False}, "and requireData"),
        ({"release": {"version": "1.6.0"}}, "Upgrade first"),
        ({}, "all nodes must stop"),
    ):
        with pytest.raises(KubectlError, match=advice):
            installation.apply(**converted | mistake)
    installation.apply(size=single, replicas=0)
    assert eventually(lambda: not namespace.get("statefulset/engine")["status"]["replicas"])

    installation.apply(**converted)
    installation.apply(size=single, replicas=0)
    installation.apply(**converted)
    larger = merged(converted, {"size": {"partitions": 6, "diskMiB": 2048}, "keepConnectorJobs": True})
    with pytest.raises(KubectlError, match="under Growing"):
        installation.apply(**larger)
    namespace.kubectl("delete", "statefulset/engine", "--cascade=orphan")
    installation.apply(**larger)

    env = variables(container_of([namespace.get("statefulset/engine")]))
    names = "PARTITIONS", "MESSAGE_PARTITIONS", "FROM_SINGLE_NODE", "CONNECTORS"
    assert [env[name] for name in names] == ["6", "1", "yes", "no"]
