"""An engine's pod under its network policies, with DNS servers other than kube-dns.

All servers are CoreDNS, placed where the platform has its own. The pod asks each by address, because the kubelet writes
only kube-dns into its resolv.conf.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.charts.cases import Object, Values
from tests.charts.installations import POD, Installation
from tests.kubernetes import Kubernetes, Namespace, eventually
from tools.testbed.images import TOOLS

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]

NODE_LOCAL = "169.254.20.10"
# A node's cache on an address that the defaults do not list.
OTHER_CACHE = "198.51.100.53"
KUBE_DNS = {
    "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}},
    "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}},
}
ZONE = """
.:%d {
    template IN A {
        answer "{{ .Name }} 5 IN A 192.0.2.7"
    }
}
"""
# Asks all given servers in parallel, and prints each server and protocol that gives the answer of ZONE.
QUERY = r"""
import socket, sys
from concurrent.futures import ThreadPoolExecutor

QUESTION = b"\0\1\1\0\0\1\0\0\0\0\0\0\5store\4test\0\0\1\0\1"

def ask(server, protocol):
    host, port = server.split(":")
    with socket.socket(type=socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM) as connection:
        connection.settimeout(1.5)
        try:
            connection.connect((host, int(port)))
            connection.send(len(QUESTION).to_bytes(2) + QUESTION if protocol == "tcp" else QUESTION)
            return f"{server}/{protocol}" if connection.recv(512).endswith(socket.inet_aton("192.0.2.7")) else ""
        except OSError:
            return ""

with ThreadPoolExecutor(16) as pool:
    answers = [pool.submit(ask, server, protocol) for server in sys.argv[1:] for protocol in ("udp", "tcp")]
print(*(answer.result() for answer in answers))
"""


def start_server(namespace: Namespace, name: str, corefile: str, **spec: object) -> None:
    """Start the testbed's CoreDNS in a pod, with another configuration."""
    original = namespace.cluster.get("-n", "kube-system", "deployment/coredns")["spec"]["template"]["spec"]
    kept = ("name", "image", "imagePullPolicy", "command", "args", "securityContext", "volumeMounts")
    programs = next(volume for volume in original["volumes"] if volume["name"] == "programs")
    pod = {
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "containers": [{field: original["containers"][0][field] for field in kept}],
        "volumes": [programs, {"name": "config", "configMap": {"name": name}}],
    }
    metadata = {"name": name, "labels": {"server": name}}
    objects = [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"Corefile": corefile}},
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod | spec},
    ]
    namespace.kubectl("create", "-f", "-", objects=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def hold_addresses(*addresses: str) -> Object:
    """Return a sidecar that gives the node these addresses while its pod runs, as NodeLocal DNSCache does."""
    add, remove = (" && ".join(f"ip address {verb} {one}/32 dev lo" for one in addresses) for verb in ("add", "del"))
    return {
        "name": "addresses",
        "image": TOOLS,
        "imagePullPolicy": "Never",
        "restartPolicy": "Always",
        "command": ["sleep", "infinity"],
        "securityContext": {"capabilities": {"add": ["NET_ADMIN"]}},
        "lifecycle": {
            "postStart": {"exec": {"command": ["sh", "-c", add]}},
            "preStop": {"exec": {"command": ["sh", "-c", remove]}},
        },
    }


def find_answering(tenant: Installation, servers: dict[str, str]) -> set[str]:
    """Return the name and protocol of each server that answers the engine's pod."""
    found = tenant.namespace.in_pod(POD, "python3", "-I", "-c", QUERY, *servers.values()).split()
    names = {address: name for name, address in servers.items()}
    return {f"{names[address]}/{protocol}" for address, protocol in (word.split("/") for word in found)}


def assert_answering(tenant: Installation, servers: dict[str, str], *names: str) -> None:
    """Assert that exactly these servers answer, by UDP and TCP. New policies take a moment to apply."""
    expected = {f"{name}/{protocol}" for name in names for protocol in ("udp", "tcp")}
    assert eventually(lambda: find_answering(tenant, servers) == expected, seconds=60), find_answering(tenant, servers)


@pytest.fixture(scope="module")
def servers(kubernetes: Kubernetes, tenant: Installation) -> Iterator[dict[str, str]]:
    """The address of each server. All of them answer without policies, or a missing answer would prove nothing."""
    # This fails on a cluster that has the namespace, so the tests never delete a real one.
    kubernetes.kubectl("create", "namespace", "openshift-dns")
    namespace = kubernetes.inside("openshift-dns")
    try:
        assert eventually(lambda: namespace.cluster.succeeds("-n", namespace.name, "get", "serviceaccount/default"))
        start_server(namespace, "dns-default", ZONE % 5353)
        # A pod in the node's network is not matched by its namespace.
        start_server(
            namespace,
            "node-cache",
            ZONE % 53 + ZONE % 5353,
            hostNetwork=True,
            initContainers=[hold_addresses(NODE_LOCAL, OTHER_CACHE)],
        )
        ports = [{"name": name.lower(), "protocol": name, "port": 53, "targetPort": 5353} for name in ("UDP", "TCP")]
        spec = {"selector": {"server": "dns-default"}, "ports": ports}
        service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "dns-default"}, "spec": spec}
        namespace.kubectl("create", "-f", "-", objects=json.dumps(service))
        addresses = {
            "OpenShift": f"{namespace.get('service/dns-default')['spec']['clusterIP']}:53",
            "NodeLocal": f"{NODE_LOCAL}:53",
            "NodeLocal on 5353": f"{NODE_LOCAL}:5353",
            "other cache": f"{OTHER_CACHE}:53",
        }
        tenant.apply(networkPolicy={"enabled": False})
        namespace.kubectl("wait", "--for=condition=Ready", "pods", "--all", "--timeout=240s")
        assert_answering(tenant, addresses, *addresses)
        yield addresses
    finally:
        tenant.apply()
        kubernetes.kubectl("delete", "namespace", namespace.name, "--wait=false")


@pytest.mark.parametrize(
    ("policy", "answering"),
    [
        pytest.param({"dns": [KUBE_DNS]}, [], id="only kube-dns"),
        pytest.param({"dnsPorts": [53]}, ["NodeLocal"], id="only port 53"),
        pytest.param({"dns": [{"ipBlock": {"cidr": f"{OTHER_CACHE}/32"}}]}, ["other cache"], id="own address"),
        # Last, so that the following tests find the tenant's usual policies enforced.
        pytest.param({}, ["OpenShift", "NodeLocal"], id="defaults"),
    ],
)
def test_engine_reaches_exactly_the_listed_dns_servers(
    tenant: Installation, servers: dict[str, str], policy: Values, answering: list[str]
) -> None:
    tenant.apply(networkPolicy=policy)

    assert_answering(tenant, servers, *answering)
