"""Isolation between two tenants on one node.

Each forbidden target is probed from the same pod with and without the network policies. It must be reachable without
them, or a failed probe would prove nothing. A test that removes policies waits until they are enforced again.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Set
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import pytest

from tests.charts.cases import EDGE
from tests.charts.installations import POD, Installation, prepare_installation
from tests.kubernetes import KubectlError, Kubernetes, Namespace, eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]

PORTS = (26500, 9600)
# A fake cloud metadata service: link-local and on the node like a real one, but served by this test.
LINK_LOCAL = "169.254.200.1"
# Public by its range, which is that of a sink for stray DNS queries. The node has it, so no packet leaves.
PUBLIC = "192.175.48.200"
PRIVATE = "192.168.200.1"
# Tries all given addresses in parallel and prints those that accept a connection.
PROBE = """
for target; do
  (timeout 2 bash -c "exec 3<>/dev/tcp/${target/:/\\/}" 2>/dev/null && echo "$target") &
done
wait
"""
# An empty gRPC call. The response headers contain its status.
CALL = r"""
printf '\0\0\0\0\0' | curl --silent --insecure --http2 --max-time 60 --data-binary @- --output /dev/null \
  --dump-header - --header 'content-type: application/grpc' --header "authorization: Bearer $2" \
  "https://$1/gateway_protocol.Gateway/Topology"
"""
RESTRICTED = {
    "allowPrivilegeEscalation": False,
    "runAsNonRoot": True,
    "runAsUser": 1001,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}
CONTAINER: dict[str, Any] = {
    "name": "box",
    "image": "localhost/tools:testbed",
    "imagePullPolicy": "Never",
    "command": ["sleep", "infinity"],
    "securityContext": RESTRICTED,
}
CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "more"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
}
UNREADY = {"exec": {"command": ["false"]}}


@dataclass(frozen=True)
class Tenants:
    """Two clusters that share token signing keys, like all clusters of one Flowplane installation."""

    first: Installation
    other: Installation


@contextmanager
def without_policies(installation: Installation) -> Iterator[None]:
    """Remove a tenant's policies temporarily, to simulate a network without NetworkPolicy support."""
    installation.apply(networkPolicy={"enabled": False})
    assert installation.namespace.get("networkpolicy")["items"] == []
    try:
        yield
    finally:
        installation.apply()


@pytest.fixture(scope="module")
def tenants(kubernetes: Kubernetes, helm: str, tenant: Installation) -> Iterator[Tenants]:
    """Two tenants whose engines serve."""
    with prepare_installation(kubernetes, helm, tenant.issuer) as other:
        other.apply()
        other.wait()
        yield Tenants(tenant, other)


@contextmanager
def listening_on_node(installation: Installation, name: str, address: str, *ports: int) -> Iterator[None]:
    """Give the engine's node an address with listeners, in a pod that has the node's network."""
    default = installation.namespace.cluster.inside("default")
    node = installation.namespace.get("pod", POD)["spec"]["nodeName"]
    listeners = "".join(f"nc -lk {address} {port} & " for port in ports)
    container = CONTAINER | {
        "command": ["bash", "-ec", f"ip address replace {address}/32 dev lo; {listeners}wait"],
        "securityContext": {"capabilities": {"add": ["NET_ADMIN"]}},
        "startupProbe": {
            "exec": {"command": ["bash", "-c", f"ip address show dev lo | grep {address}"]},
            "periodSeconds": 1,
            "timeoutSeconds": 30,
            "failureThreshold": 240,
        },
        "lifecycle": {"preStop": {"exec": {"command": ["ip", "address", "del", f"{address}/32", "dev", "lo"]}}},
    }
    default.kubectl("apply", "-f", "-", objects=pod(name, container, hostNetwork=True, nodeName=node))
    try:
        default.kubectl("wait", "--for=condition=Ready", f"pod/{name}", "--timeout=240s")
        yield
    finally:
        default.kubectl("delete", "pod", name, "--wait=true")


@pytest.fixture(scope="module")
def metadata(tenants: Tenants) -> Iterator[str]:
    """A link-local address with a listener."""
    with listening_on_node(tenants.first, "metadata", LINK_LOCAL, 80):
        yield f"{LINK_LOCAL}:80"


@pytest.fixture
def neighbour(tenants: Tenants) -> Iterator[Namespace]:
    """The first tenant's namespace, with an extra pod that has no labels.

    It is never ready: with the engine's labels the gateway's Service would send clients to it.
    """
    namespace = tenants.first.namespace
    # The quota has no room for it. The policies must work even without the quota.
    namespace.kubectl("delete", "resourcequota", "engine")
    manifest = pod("neighbour", CONTAINER | {"readinessProbe": UNREADY})
    assert eventually(lambda: bool(namespace.kubectl("apply", "-f", "-", objects=manifest)))
    try:
        namespace.kubectl("wait", "--for=jsonpath={.status.phase}=Running", "pod/neighbour", "--timeout=240s")
        yield namespace
    finally:
        namespace.kubectl("delete", "pod", "neighbour", "--wait=true")
        tenants.first.apply()
        assert eventually(lambda: quota_used(namespace, "pods") == "1")


def pod(name: str, *containers: dict[str, Any], **spec: Any) -> str:
    """Return an idle pod. By default it satisfies Pod Security "restricted"."""
    pod_spec = {"terminationGracePeriodSeconds": 1, "containers": list(containers) or [CONTAINER], **spec}
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": pod_spec})


def find_reachable(namespace: Namespace, source: str, targets: dict[str, str]) -> set[str]:
    """Return the targets that accept a connection from this pod."""
    found = namespace.in_pod(source, "bash", "-c", PROBE, "probe", *targets.values()).split()
    return {name for name, address in targets.items() if address in found}


def engine_ports(installation: Installation, owner: str) -> dict[str, str]:
    """Return the address of each port of the engine's pod."""
    address = installation.namespace.get("pod", POD)["status"]["podIP"]
    return {f"{owner} {port}": f"{address}:{port}" for port in PORTS}


def name_server(kubernetes: Kubernetes) -> dict[str, str]:
    """Return the DNS server, which every pod may reach."""
    address = kubernetes.get("-n", "kube-system", "service/kube-dns")["spec"]["clusterIP"]
    return {"dns": f"{address}:53"}


def forbidden_targets(tenants: Tenants, metadata: str) -> dict[str, str]:
    """Return the targets that a tenant must not reach: the other tenant, the control plane, the node and the edge."""
    kubernetes = tenants.first.namespace.cluster
    service = kubernetes.get("-n", "default", "service/kubernetes")["spec"]["clusterIP"]
    (slice_,) = kubernetes.get("-n", "default", "endpointslice", "-l", "kubernetes.io/service-name=kubernetes")["items"]
    server = f"{slice_['endpoints'][0]['addresses'][0]}:{slice_['ports'][0]['port']}"
    node = tenants.first.namespace.get("pod", POD)["status"]["hostIP"]
    gateway = tenants.other.namespace.get("service/gateway")["spec"]["clusterIP"]
    edge = kubernetes.get("-n", "flowplane-edge", "service/edge")["spec"]["clusterIP"]
    return {
        **engine_ports(tenants.other, "the other's"),
        "the other's gateway": f"{gateway}:26500",
        "API server by its Service": f"{service}:443",
        "API server by its node": server,
        "kubelet": f"{node}:10250",
        "metadata": metadata,
        "edge": f"{edge}:443",
    }


def reaches(namespace: Namespace, source: str, targets: dict[str, str], expected: Set[str]) -> bool:
    """Return whether exactly the expected targets become reachable. New policies take a moment to apply."""
    return eventually(lambda: find_reachable(namespace, source, targets) == expected, seconds=60)


def assert_enforced(namespace: Namespace, source: str, targets: dict[str, str], allowed: Set[str]) -> None:
    """Assert that established policies allow exactly these targets.

    A forbidden target must fail on the first probe. Allowed targets are retried, because a connection can time out on a
    busy node.
    """
    assert find_reachable(namespace, source, targets) <= allowed
    assert reaches(namespace, source, targets, allowed)


def test_engine_reaches_only_dns(tenants: Tenants, metadata: str) -> None:
    namespace, other = tenants.first.namespace, tenants.other.namespace
    allowed, forbidden = name_server(namespace.cluster), forbidden_targets(tenants, metadata)
    everything = allowed | forbidden
    assert_enforced(namespace, POD, everything, allowed.keys())
    resolved = namespace.in_pod(POD, "getent", "hosts", f"engine-0.engines.{other.name}.svc")
    assert other.get("pod", POD)["status"]["podIP"] in resolved
    with without_policies(tenants.first):
        theirs = {name for name in everything if name.startswith("the other's")}
        assert reaches(namespace, POD, everything, everything.keys() - theirs), (
            "the other tenant's policies still apply"
        )
        with without_policies(tenants.other):
            assert reaches(namespace, POD, everything, everything.keys()), "the probe must succeed without policies"
    assert reaches(namespace, POD, everything, allowed.keys())


def test_node_0_reaches_kafka_and_collectors_only_at_public_addresses(tenant: Installation) -> None:
    allowed = {"Kafka": f"{PUBLIC}:9092", "OTLP": f"{PUBLIC}:4318"}
    everything = allowed | {"mail": f"{PUBLIC}:25", "private Kafka": f"{PRIVATE}:9092"}
    with (
        listening_on_node(tenant, "public", PUBLIC, 9092, 4318, 25),
        listening_on_node(tenant, "private", PRIVATE, 9092),
    ):
        assert_enforced(tenant.namespace, POD, everything, allowed.keys())
        with without_policies(tenant):
            assert reaches(tenant.namespace, POD, everything, everything.keys())
        assert reaches(tenant.namespace, POD, everything, allowed.keys())


def test_another_pod_in_the_namespace_reaches_only_dns(tenants: Tenants, metadata: str, neighbour: Namespace) -> None:
    own = engine_ports(tenants.first, "own")
    allowed, forbidden = name_server(neighbour.cluster), own | forbidden_targets(tenants, metadata)
    everything = allowed | forbidden
    assert reaches(neighbour, "neighbour", everything, allowed.keys())

    # The engine's labels grant no extra access.
    labels = neighbour.get("pod", POD)["metadata"]["labels"]
    chosen = ("app.kubernetes.io/name", "app.kubernetes.io/component", "flowplane.dev/cluster")
    neighbour.kubectl("label", "pod", "neighbour", *(f"{name}={labels[name]}" for name in chosen))
    assert reaches(neighbour, "neighbour", everything, allowed.keys())

    with without_policies(tenants.first), without_policies(tenants.other):
        assert reaches(neighbour, "neighbour", everything, everything.keys()), "the probe must succeed without policies"
    assert reaches(neighbour, "neighbour", everything, allowed.keys())
    # The first tenant's policies already block this pod, so check the other tenant's from the edge.
    edge = neighbour.cluster.inside("flowplane-edge")
    assert reaches(edge, "deployment/edge", engine_ports(tenants.other, "other's"), {"other's 26500"})


def test_edge_reaches_only_the_client_port(tenants: Tenants) -> None:
    edge = tenants.first.namespace.cluster.inside("flowplane-edge")
    targets = engine_ports(tenants.first, "first's") | engine_ports(tenants.other, "other's")
    assert_enforced(edge, "deployment/edge", targets, {"first's 26500", "other's 26500"})


@pytest.fixture
def workers(tenants: Tenants) -> Iterator[Namespace]:
    """A namespace for the first tenant's job workers, listed in its `clientsFrom`."""
    kubernetes, name = tenants.first.namespace.cluster, f"workers-{tenants.first.namespace.name}"
    kubernetes.kubectl("create", "namespace", name)
    namespace = kubernetes.inside(name)
    own = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}}
    tenants.first.apply(networkPolicy={"clientsFrom": [*EDGE, own]})
    try:
        namespace.kubectl("apply", "-f", "-", objects=pod("worker"))
        namespace.kubectl("wait", "--for=condition=Ready", "pod/worker", "--timeout=240s")
        yield namespace
    finally:
        tenants.first.apply()
        kubernetes.kubectl("delete", "namespace", name, "--wait=false")


def test_client_pod_reaches_only_its_own_gateway(tenants: Tenants, workers: Namespace) -> None:
    first, other = tenants.first, tenants.other
    targets = engine_ports(first, "own") | engine_ports(other, "the other's")
    assert reaches(workers, "worker", targets, {"own 26500"})

    def call(token: str) -> str:
        return workers.in_pod("worker", "bash", "-c", CALL, "call", f"gateway.{first.namespace.name}.svc:26500", token)

    assert eventually(lambda: "grpc-status: 0" in call(first.token), seconds=60)
    assert "grpc-status: 16" in call(other.token), "UNAUTHENTICATED"


def test_node_network_reaches_every_port(tenants: Tenants, metadata: str) -> None:
    """The kubelet must reach port 9600 for the readiness probe, so no pod may use the host network."""
    kubernetes = tenants.first.namespace.cluster
    own = engine_ports(tenants.first, "own")
    assert reaches(kubernetes.inside("default"), "metadata", own, own.keys())
    assert tenants.first.manage("/readyz") == {"ready": True}


def test_token_is_valid_only_for_its_own_cluster(tenants: Tenants) -> None:
    first, other = tenants.first, tenants.other
    assert first.issuer is other.issuer, "the audience alone must tell them apart"
    for mine, theirs in ((first, other), (other, first)):
        with mine.client() as client:
            assert client.probe(mine.token) == "OK"
            assert client.probe(theirs.token) == "UNAUTHENTICATED"
            assert client.probe(mine.token) == "OK"


@pytest.mark.parametrize(
    ("violation", "container", "spec"),
    [
        ("privileged", {"securityContext": RESTRICTED | {"privileged": True, "allowPrivilegeEscalation": True}}, {}),
        ("hostPath", {}, {"volumes": [{"name": "node", "hostPath": {"path": "/"}}]}),
        ("host namespaces", {}, {"hostNetwork": True}),
        ("host namespaces", {}, {"hostPID": True}),
        ("runAsUser=0", {"securityContext": RESTRICTED | {"runAsUser": 0}}, {}),
        ("runAsNonRoot", {"securityContext": RESTRICTED | {"runAsNonRoot": False}}, {}),
        ("unrestricted capabilities", {"securityContext": RESTRICTED | {"capabilities": {"drop": []}}}, {}),
    ],
)
def test_pod_security_violations_are_rejected(
    tenants: Tenants, violation: str, container: dict[str, Any], spec: dict[str, Any]
) -> None:
    namespace = tenants.first.namespace
    # The quota is checked last, so this pod has passed Pod Security.
    with pytest.raises(KubectlError, match="exceeded quota"):
        dry_run_create(namespace, pod("harmless"))
    with pytest.raises(KubectlError, match=f'violates PodSecurity "restricted.*{violation}'):
        dry_run_create(namespace, pod("harmful", CONTAINER | container, **spec))


def test_quota_rejects_resources_beyond_the_size(tenant: Installation) -> None:
    namespace = tenant.namespace
    with pytest.raises(
        KubectlError, match=r"exceeded quota: engine.*limits\.memory.*pods.*requests\.cpu.*requests\.memory"
    ):
        dry_run_create(namespace, pod("second"))
    with pytest.raises(KubectlError, match="maximum memory usage per Container is 640Mi"):
        dry_run_create(namespace, pod("huge", CONTAINER | {"resources": {"limits": {"memory": "1Gi"}}}))
    with pytest.raises(KubectlError, match=r"exceeded quota: engine.*persistentvolumeclaims.*requests\.storage"):
        dry_run_create(namespace, json.dumps(CLAIM))
    with pytest.raises(KubectlError, match=r"exceeded quota: engine.*services\.nodeports"):
        namespace.kubectl("create", "service", "nodeport", "open", "--tcp=9600", "--dry-run=server")


def dry_run_create(namespace: Namespace, manifest: str) -> None:
    """Create a pod or claim in a server-side dry run. Raise if the API server rejects it."""
    obj = json.loads(manifest)
    path = f"/api/v1/namespaces/{namespace.name}/{obj['kind'].lower()}s?dryRun=All&fieldValidation=Strict"
    namespace.cluster.api.request("POST", path, obj)


def quota_used(namespace: Namespace, resource: str) -> str:
    """Return the quota's current usage of a resource."""
    return str(namespace.get("resourcequota/engine")["status"].get("used", {}).get(resource))


def test_engine_has_no_kubernetes_api_access(tenants: Tenants) -> None:
    namespace = tenants.first.namespace
    default = namespace.cluster.inside("default")
    token_folder = "/var/run/secrets/kubernetes.io"
    find_token = ("bash", "-c", f"test -e {token_folder} || grep -q {token_folder} /proc/mounts")
    default.kubectl("apply", "-f", "-", objects=pod("with-token"))
    try:
        default.kubectl("wait", "--for=condition=Ready", "pod/with-token", "--timeout=240s")
        assert default.can("with-token", *find_token), "pods get a token by default"
    finally:
        default.kubectl("delete", "pod", "with-token", "--wait=false")
    assert namespace.can(POD, "true")
    assert not namespace.can(POD, *find_token)

    account = f"--as=system:serviceaccount:{namespace.name}:engine"
    for permission in (("get", "secrets"), ("list", "pods"), ("create", "pods", "--subresource=exec")):
        can_i = ("-n", namespace.name, "auth", "can-i", *permission)
        assert namespace.cluster.succeeds(*can_i)
        assert not namespace.cluster.succeeds(*can_i, account)
