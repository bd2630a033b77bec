"""Kubernetes features on the real node: volumes, DNS, Services, policies and limits."""

from __future__ import annotations

import json
import socket
import urllib.request
from collections.abc import Iterator

import pytest

from tests.kubernetes import KubectlError, Kubernetes, Namespace, eventually
from tests.testbed import objects
from tests.testbed.routes import OUTSIDE_ADDRESSES, route_to

pytestmark = pytest.mark.kubernetes
NAME = "testbed-site"
FETCH = ("curl", "--silent", "--fail", "--max-time", "2")


@pytest.fixture(scope="module")
def site(kubernetes: Kubernetes) -> Iterator[Namespace]:
    """Two web servers, ready, and a client."""
    kubernetes.apply(objects.SITE.replace("PLACE", NAME))
    namespace = kubernetes.inside(NAME)
    try:
        namespace.kubectl("rollout", "status", "statefulset/web", "--timeout=240s")
        namespace.kubectl("wait", "--for=condition=Ready", "pod/client", "--timeout=240s")
        yield namespace
    finally:
        kubernetes.kubectl("delete", "namespace", NAME, "--wait=true", "--timeout=240s")
    assert eventually(lambda: not _volumes(kubernetes)), "a volume outlived its namespace"


def _volumes(kubernetes: Kubernetes) -> list[str]:
    claims = (volume["spec"]["claimRef"]["namespace"] for volume in kubernetes.get("persistentvolume")["items"])
    return [namespace for namespace in claims if namespace == NAME]


def test_every_claim_has_its_own_volume(site: Namespace) -> None:
    claims = site.get("persistentvolumeclaim")["items"]
    assert {claim["status"]["phase"] for claim in claims} == {"Bound"}
    assert len({claim["spec"]["volumeName"] for claim in claims}) == 2


def test_pods_and_services_have_dns_names(site: Namespace) -> None:
    pod = site.get("pod/web-0")["status"]["podIP"]
    assert pod in site.in_pod("client", "getent", "hosts", f"web-0.web.{NAME}.svc.cluster.local")
    address = site.get("service/site")["spec"]["clusterIP"]
    assert address in site.in_pod("client", "getent", "hosts", "site")


def test_pod_is_reachable_by_name_and_through_its_service(site: Namespace) -> None:
    assert eventually(lambda: site.can("client", *FETCH, "http://web-1.web:8080/"))
    assert eventually(lambda: site.can("client", *FETCH, "http://site/"))


def test_a_program_in_the_testbed_reaches_services_by_name(site: Namespace) -> None:
    def responds() -> bool:
        try:
            with urllib.request.urlopen(f"http://site.{NAME}.svc.cluster.local/", timeout=3) as response:
                return response.read() in {b"web-0", b"web-1"}
        except OSError:
            return False

    assert eventually(responds)


def test_pods_have_no_route_to_the_outside(site: Namespace) -> None:
    """A pod's only link goes to the node, so query the node's forwarding routes. No packet is sent."""
    client, server = (site.get("pod", name)["status"]["podIP"] for name in ("client", "web-0"))
    links = json.loads(site.in_pod("client", "ip", "-json", "link", "show", "up"))
    (peer,) = (link["link_index"] for link in links if link.get("ifname", "lo") != "lo")
    from_pod = ("from", client, "iif", socket.if_indextoname(peer))
    assert route_to(server, *from_pod).returncode == 0
    for address in OUTSIDE_ADDRESSES:
        assert "Network is unreachable" in route_to(address, *from_pod).stderr, address


@pytest.mark.chaos
def test_a_volume_is_kept_when_its_pod_is_replaced(site: Namespace) -> None:
    before = site.get("pod/web-0")["metadata"]["uid"]
    site.delete_pod("web-0")
    assert eventually(lambda: site.can("web-0", "true"), seconds=90)
    site.kubectl("wait", "--for=condition=Ready", "pod/web-0", "--timeout=240s")
    assert site.get("pod/web-0")["metadata"]["uid"] != before
    assert site.in_pod("web-0", "cat", "/data/starts").count("started") == 2


def test_a_restricted_namespace_refuses_a_privileged_pod(site: Namespace) -> None:
    with pytest.raises(KubectlError, match="violates PodSecurity"):
        site.kubectl("apply", "-f", "-", objects=objects.PRIVILEGED)


def test_limit_range_sets_the_default_limit(site: Namespace) -> None:
    assert site.get("pod/client")["spec"]["containers"][0]["resources"]["limits"]["memory"] == "64Mi"


@pytest.mark.chaos
def test_quota_rejects_excess_pods(site: Namespace) -> None:
    site.kubectl("scale", "statefulset/web", "--replicas=6")
    try:
        assert eventually(lambda: "exceeded quota" in site.kubectl("get", "events"))
        # With the client there would be seven pods. A quota recalculated from a stale cache may admit one extra.
        assert len(site.get("pod")["items"]) < 7
    finally:
        site.kubectl("scale", "statefulset/web", "--replicas=2")
        # The client is the third pod. Later tests need quota for one more.
        assert eventually(lambda: used_pods(site) == "3", seconds=90)


def used_pods(site: Namespace) -> str:
    """Return the number of pods that the quota counts."""
    return str(site.get("resourcequota/quota")["status"]["used"]["pods"])


@pytest.mark.chaos
def test_ingress_policy_allows_only_listed_peers(site: Namespace) -> None:
    reach = (*FETCH, "http://web-1.web:8080/")
    site.kubectl("apply", "-f", "-", objects=objects.ONLY_KNOWN_CLIENTS)
    try:
        assert eventually(lambda: not site.can("client", *reach)), "an unlisted client connected"
        site.kubectl("label", "pod", "client", "known=yes")
        assert eventually(lambda: site.can("client", *reach)), "a listed client was blocked"
    finally:
        site.kubectl("label", "pod", "client", "known-")
        site.kubectl("delete", "networkpolicy", "web")
    assert eventually(lambda: site.can("client", *reach))


@pytest.mark.chaos
def test_egress_policy_allows_only_listed_destinations(site: Namespace) -> None:
    reach = (*FETCH, "http://web-1.web:8080/")
    site.kubectl("apply", "-f", "-", objects=objects.ONLY_DNS_EGRESS)
    try:
        assert eventually(lambda: not site.can("client", *reach)), "egress was not blocked"
        assert site.can("client", "getent", "hosts", "site"), "DNS was blocked"
    finally:
        site.kubectl("delete", "networkpolicy", "client")
    assert eventually(lambda: site.can("client", *reach))


@pytest.mark.chaos
def test_pods_isolated_in_both_directions_can_reply(site: Namespace) -> None:
    site.kubectl("apply", "-f", "-", objects=objects.ISOLATED)
    try:
        reach = (*FETCH, "http://web-1.web:8080/")
        assert eventually(lambda: not site.can("web-0", *reach)), "one server reached another"
        assert eventually(lambda: site.can("client", *reach)), "a reply was blocked"
        assert eventually(lambda: site.can("client", *reach) and not site.can("web-0", *reach)), (
            "both rules must apply together"
        )
    finally:
        site.kubectl("delete", "networkpolicy", "isolated", "in", "out")


def test_a_simulated_pod_is_ready_at_once_and_runs_nothing(site: Namespace) -> None:
    site.kubectl("apply", "-f", "-", objects=objects.SIMULATED.replace("PLACE", NAME))
    try:
        site.kubectl("wait", "--for=condition=Ready", "pod/simulated", "--timeout=240s")
        assert site.get("pod/simulated")["spec"]["nodeName"].startswith("simulated-")
        assert site.get("pod/client")["spec"]["nodeName"] == "node"
    finally:
        site.kubectl("delete", "pod", "simulated")
