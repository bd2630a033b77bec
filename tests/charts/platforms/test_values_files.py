"""The platforms' values files give what those platforms document. These tests only render."""

from __future__ import annotations

import pytest

from tests.charts.cases import get_object
from tests.charts.platforms.rendering import PLATFORMS, find_rules, render_engine, render_flowplane, run_with_file
from tests.charts.product_cases import CHART
from tests.charts.product_objects import pods

pytestmark = pytest.mark.kubernetes


def test_every_file_is_tested() -> None:
    assert {file.stem for file in (CHART / "platforms").iterdir()} == set(PLATFORMS)


@pytest.mark.parametrize("platform", PLATFORMS)
def test_helm_lint_passes(helm: str, platform: str) -> None:
    run_with_file(helm, platform, "lint", "--strict")


@pytest.mark.parametrize("platform", PLATFORMS)
def test_the_api_server_is_reachable_at_any_address(helm: str, platform: str) -> None:
    ports = [443, 6443] if platform == "openshift" else [443]
    rules = find_rules(render_flowplane(helm, platform), "kubernetes-api")
    assert rules == [{"ports": [{"port": port, "protocol": "TCP"} for port in ports]}]


@pytest.mark.parametrize("platform", PLATFORMS)
def test_the_web_process_and_the_management_port_have_peers(helm: str, platform: str) -> None:
    assert find_rules(render_flowplane(helm, platform), "web")[0]["from"]
    assert find_rules(render_engine(helm, platform), "management")[0]["from"]


@pytest.mark.parametrize(("platform", "label"), [("gke", "k8s-app"), ("aks", "app")])
def test_the_api_servers_agents_reach_the_management_port(helm: str, platform: str, label: str) -> None:
    (rule,) = find_rules(render_engine(helm, platform), "management")
    assert rule["from"][0]["podSelector"] == {"matchLabels": {label: "konnectivity-agent"}}


@pytest.mark.parametrize("platform", PLATFORMS)
def test_autoscalers_leave_a_single_node_in_place(helm: str, platform: str) -> None:
    objects = render_engine(helm, platform, stays_awake=True)
    template = get_object(objects, "StatefulSet", "engine")["spec"]["template"]
    assert template["metadata"]["annotations"]["karpenter.sh/do-not-disrupt"] == "true"
    assert template["metadata"]["annotations"]["cluster-autoscaler.kubernetes.io/safe-to-evict"] == "false"


@pytest.mark.parametrize("platform", ["eks", "gke", "aks"])
def test_a_dns_server_on_the_machine_is_reachable(helm: str, platform: str) -> None:
    rule = {"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]}
    assert rule in find_rules(render_flowplane(helm, platform), "names")
    assert rule in find_rules(render_engine(helm, platform), "names")


def test_the_load_balancer_of_eks_checks_the_health_of_pods(helm: str) -> None:
    annotations = get_object(render_flowplane(helm, "eks"), "Ingress", "web")["metadata"]["annotations"]
    assert annotations["alb.ingress.kubernetes.io/target-type"] == "ip"
    assert annotations["alb.ingress.kubernetes.io/healthcheck-path"] == "/healthz"


def test_the_gateway_of_gke_checks_the_health_of_pods(helm: str) -> None:
    objects = render_flowplane(helm, "gke")
    spec = get_object(objects, "HealthCheckPolicy", "web")["spec"]
    assert spec["targetRef"] == {"group": "", "kind": "Service", "name": "web"}
    assert spec["default"]["config"]["httpHealthCheck"]["requestPath"] == "/healthz"
    assert {"ipBlock": {"cidr": "35.191.0.0/16"}} in find_rules(objects, "web")[0]["from"]


def test_a_volume_on_gke_is_large_enough_for_hyperdisk(helm: str) -> None:
    (claim,) = get_object(render_engine(helm, "gke"), "StatefulSet", "engine")["spec"]["volumeClaimTemplates"]
    assert claim["spec"]["resources"]["requests"]["storage"] == "4Gi"


def test_every_container_on_aks_has_both_probes(helm: str) -> None:
    for component, spec in pods(render_flowplane(helm, "aks") + render_engine(helm, "aks")):
        assert spec["containers"][0].keys() >= {"livenessProbe", "readinessProbe"}, component


def test_openshift_assigns_the_users(helm: str) -> None:
    for component, spec in pods(render_flowplane(helm, "openshift") + render_engine(helm, "openshift")):
        assert not spec["securityContext"].keys() & {"runAsUser", "runAsGroup", "fsGroup"}, component
