"""What the chart renders and refuses for a trial, and for its edge in production."""

import pytest
import yaml

from embedded.environment import ServerPorts
from tests.charts import cases
from tests.charts.cases import get_object, merged, run_helm
from tests.charts.dry_run import assert_stored_unchanged
from tests.charts.platforms.rendering import find_rules
from tests.charts.product_cases import CHART, INGRESS, external, render
from tests.charts.product_objects import containers, pods
from tests.charts.trial.commands import FORWARD

pytestmark = pytest.mark.kubernetes

STANDALONE = yaml.safe_load((CHART / "trial.yaml").read_text())
WITH_EDGE = external(edge={"enabled": True})
WITH_WAKER = merged(WITH_EDGE, {"waker": {"enabled": True}})


@pytest.mark.parametrize("values", [STANDALONE, WITH_EDGE, WITH_WAKER], ids=["trial", "production", "waker"])
def test_the_api_server_stores_the_objects_unchanged(kubernetes, helm, values):
    assert run_helm(helm, "lint", "--strict", str(CHART), values=values).returncode == 0
    objects = cases.render(helm, values, chart=CHART, namespace="default")
    assert_stored_unchanged(kubernetes, objects, "helm")
    for _, spec in pods(objects):
        assert spec["securityContext"]["runAsNonRoot"]
        assert all(container["securityContext"]["readOnlyRootFilesystem"] for container in containers(spec))


def test_each_trial_has_its_own_secrets_which_nothing_replaces(helm):
    other = render(helm, STANDALONE)
    generated = [obj for obj in render(helm, STANDALONE) if obj["kind"] == "Secret"]
    shared = set()
    for secret in generated:
        assert secret["immutable"]
        assert secret["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
        shared |= secret["data"].items() & get_object(other, "Secret", secret["metadata"]["name"])["data"].items()
    assert {key for key, _ in shared} == {"email-url", "access-key"}


def test_no_policy_of_a_trial_has_an_empty_list_of_peers(helm):
    """Such a list would allow every address."""
    for policy in (obj["spec"] for obj in render(helm, STANDALONE) if obj["kind"] == "NetworkPolicy"):
        for rule in (*policy.get("ingress", ()), *policy.get("egress", ())):
            assert all(rule.values())


def test_engines_admit_the_edge_beside_the_regions_own_clients(helm):
    objects = render(helm, merged(WITH_EDGE, {"region": {"values": {"networkPolicy": {"clientsFrom": INGRESS}}}}))
    region = yaml.safe_load(get_object(objects, "ConfigMap", "regions")["data"]["north.yaml"])
    own, edge = find_rules(cases.render(helm, cases.minimal(**region)), "clients")[0]["from"]
    assert [own] == INGRESS
    assert edge["podSelector"] == get_object(objects, "Deployment", "edge")["spec"]["selector"]
    assert edge["namespaceSelector"] == {"matchLabels": {"kubernetes.io/metadata.name": "flowplane"}}


def test_the_edge_in_production_serves_only_engines_and_survives_a_drain(helm):
    objects = render(helm, merged(WITH_EDGE, {"serviceAccount": {"annotations": {"cloud/role": "backups"}}}))
    service = get_object(objects, "Service", "edge")["spec"]
    assert (service["type"], [port["port"] for port in service["ports"]]) == ("LoadBalancer", [443])
    assert get_object(objects, "PodDisruptionBudget", "edge")
    assert "web" not in get_object(objects, "ConfigMap", "edge")["data"]["haproxy.cfg"]
    assert "annotations" not in get_object(objects, "ServiceAccount", "edge")["metadata"]
    assert "Secret" not in {obj["kind"] for obj in objects}


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"ingress": {"enabled": True}}, "could read the mailbox"),
        ({"httpRoute": {"enabled": True}}, "could read the mailbox"),
        ({"service": {"type": "NodePort"}}, "could read the mailbox"),
        ({"edge": {"enabled": False}}, "trial.standalone: needs"),
        ({"backupStore": {"endpoint": "https://store.example"}}, "cannot be combined"),
        ({"trial": {"store": {"enabled": False}}}, "backupStore.endpoint: is required"),
        ({"trial": {"store": {"enabled": False}}, "region": {"kubeconfigSecret": "other"}}, "puts them elsewhere"),
    ],
)
def test_contradicting_values_are_refused(helm, change, message):
    assert message in run_helm(helm, "template", str(CHART), values=merged(STANDALONE, change)).stderr


def test_every_image_names_its_registry(helm):
    """CRI-O refuses a short name."""
    images = [container["image"] for _, spec in pods(render(helm, STANDALONE)) for container in containers(spec)]

    assert {image.partition("/")[0] for image in images} == {"docker.io", "localhost"}


@pytest.mark.parametrize("name", ["web", "edge"])
def test_a_rollout_can_wait_for_a_slow_load_balancer(helm, name):
    objects = render(helm, merged(WITH_EDGE, {name: {"minReadySeconds": 40, "stopDelaySeconds": 100}}))

    deployment = get_object(objects, "Deployment", name)["spec"]
    pod = deployment["template"]["spec"]
    assert deployment["minReadySeconds"] == 40
    assert pod["containers"][0]["lifecycle"]["preStop"]["exec"]["command"] == ["sleep", "100"]
    assert pod["terminationGracePeriodSeconds"] >= 120


def test_flowplane_reaches_the_edge_on_ports_that_are_not_published(helm):
    objects = render(helm, WITH_EDGE)

    assert [port["name"] for port in get_object(objects, "Service", "edge")["spec"]["ports"]] == ["clients"]
    assert "type" not in get_object(objects, "Service", "edge-internal")["spec"]
    assert "=edge-internal:26501" in str(get_object(objects, "Deployment", "web"))
    assert "=edge-internal:8404" in str(get_object(objects, "Deployment", "clock"))


def test_a_trial_can_do_without_network_policies(helm):
    off = {"networkPolicy": {"enabled": False}}

    objects = render(helm, merged(STANDALONE, {**off, "region": {"values": off}}))

    assert "NetworkPolicy" not in {obj["kind"] for obj in objects}


@pytest.mark.parametrize(
    ("edge", "connections"),
    [
        ({}, "32000"),
        ({"memoryMiB": 256}, "8000"),
        ({"resources": {"limits": {"memory": "256Mi"}}}, "4000"),
        ({"maxConnections": 50}, "50"),
    ],
)
def test_the_edges_connections_fit_its_memory(helm, edge, connections):
    deployment = get_object(render(helm, merged(WITH_EDGE, {"edge": edge})), "Deployment", "edge")

    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    assert {"name": "MAX_CONNECTIONS", "value": connections} in container["env"]


@pytest.mark.parametrize(("change", "has_waker"), [({}, False), ({"waker": {"enabled": True}}, True)])
def test_the_waker_runs_only_on_request(helm, change, has_waker):
    objects = render(helm, merged(WITH_EDGE, change))

    assert ("WAKER" in str(get_object(objects, "Deployment", "edge"))) == has_waker
    assert ("PriorityClass" in {obj["kind"] for obj in objects}) == has_waker


def test_a_waker_without_its_defaults_is_refused(helm):
    values = merged(WITH_EDGE, {"waker": {"enabled": True, "replicas": None}})

    result = run_helm(helm, "template", "flowplane", str(CHART), values=values)

    assert "waker: has no defaults" in result.stderr


def test_the_page_forwards_the_trials_ports_which_the_demo_leaves_free() -> None:
    public, api = (int(STANDALONE["addresses"][name].rpartition(":")[2]) for name in ("public", "api"))

    assert f" {public}:8080 {api}:8443 " in FORWARD
    assert {public, api}.isdisjoint({ServerPorts().plain, ServerPorts().tls})


@pytest.mark.parametrize(("percent", "writes"), [(5, {"statefulsets", "persistentvolumes"}), (0, set())])
def test_the_waker_has_rights_for_placeholders_only_if_it_keeps_any(helm, percent, writes):
    objects = render(helm, merged(WITH_WAKER, {"waker": {"headroomPercent": percent}}))

    bindings = [obj for obj in objects if any(it["name"] == "waker" for it in obj.get("subjects", ()))]
    rules = [
        rule for it in bindings for rule in get_object(objects, it["roleRef"]["kind"], it["roleRef"]["name"])["rules"]
    ]
    written = {name for rule in rules if set(rule["verbs"]) - {"get", "list", "watch"} for name in rule["resources"]}
    assert written == {"statefulsets/scale", *writes}
