"""The single values and defaults that managed platforms depend on. These tests only render."""

from __future__ import annotations

import pytest

from tests.charts import cases, product_cases
from tests.charts.cases import Values, get_object, merged, minimal
from tests.charts.platforms.rendering import find_rules
from tests.charts.product_cases import external, host
from tests.charts.product_objects import pod, pods

pytestmark = pytest.mark.kubernetes

POD_IDENTITY = {
    "to": [{"ipBlock": {"cidr": "169.254.170.23/32"}}, {"ipBlock": {"cidr": "fd00:ec2::23/128"}}],
    "ports": [{"port": 80, "protocol": "TCP"}],
}
HTTPS = [{"port": 443, "protocol": "TCP"}]


@pytest.mark.parametrize("store", [{"identity": True}, {"roleArn": "arn:aws:iam::111122223333:role/engines"}])
def test_flowplane_can_fetch_keys_for_its_cloud_identity(helm: str, store: Values) -> None:
    objects = product_cases.render(helm, external(backupStore=store))
    public = find_rules(objects, "outbound")[0]["to"]
    assert find_rules(objects, "cloud-identity") == [POD_IDENTITY, {"to": public, "ports": HTTPS}]
    selector = get_object(objects, "NetworkPolicy", "cloud-identity")["spec"]["podSelector"]
    assert selector["matchExpressions"][0]["values"] == ["web", "worker", "clock"]


def test_a_named_token_service_replaces_the_public_addresses(helm: str) -> None:
    values = external(backupStore={"identity": True}, networkPolicy={"tokenService": {"peers": host("10.0.0.9")}})
    objects = product_cases.render(helm, values)
    assert find_rules(objects, "cloud-identity") == [POD_IDENTITY]
    assert find_rules(objects, "token-service") == [{"to": host("10.0.0.9"), "ports": HTTPS}]


def test_a_cloud_identity_does_not_open_public_addresses_that_were_closed(helm: str) -> None:
    values = external(backupStore={"identity": True}, networkPolicy={"outbound": {"enabled": False}})
    assert find_rules(product_cases.render(helm, values), "cloud-identity") == [POD_IDENTITY]


def test_an_engine_can_fetch_keys_for_its_cloud_identity(helm: str) -> None:
    store = cases.STORE | {"identity": True, "accessKey": "", "secretKey": ""}
    objects = cases.render(helm, minimal(backupStore=store, release={"version": "1.7.0"}))
    public = find_rules(objects, "webhooks")[0]["to"]
    assert find_rules(objects, "cloud-identity") == [POD_IDENTITY, {"to": public, "ports": HTTPS}]


def test_the_local_dns_of_aks_gets_only_port_53(helm: str) -> None:
    for objects in (cases.render_case(helm, "minimal"), product_cases.render_case(helm, "external")):
        (rule,) = (it for it in find_rules(objects, "names") if {"ipBlock": {"cidr": "169.254.10.0/24"}} in it["to"])
        assert {port["port"] for port in rule["ports"]} == {53}


def test_lenient_probes_reach_every_container_of_flowplane(helm: str) -> None:
    backup = {"enabled": True, "existingClaim": "backups", "recipients": ["age1" + "q" * 58]}
    objects = product_cases.render(helm, merged(product_cases.TRIAL, {"lenientProbes": True, "backup": backup}))
    job = {"kind": "Job", **get_object(objects, "CronJob", "backup")["spec"]["jobTemplate"]}
    for component, spec in pods([*objects, job]):
        assert spec["containers"][0].keys() >= {"livenessProbe", "readinessProbe"}, component


def test_the_lenient_probe_gives_an_engine_a_day_for_a_restore(helm: str) -> None:
    probe = pod(cases.render(helm, minimal(lenientProbes=True)), "engine")["containers"][0]["livenessProbe"]
    assert probe["periodSeconds"] * probe["failureThreshold"] == 24 * 3600


def test_passthrough_on_openshift_has_no_path_and_no_certificate(helm: str) -> None:
    ingress = {"className": "openshift-default", "annotations": {"route.openshift.io/termination": "passthrough"}}
    objects = cases.render(helm, minimal(edge={"kind": "ingress", "ingress": ingress}))
    spec = get_object(objects, "Ingress", "grpc")["spec"]
    (path,) = spec["rules"][0]["http"]["paths"]
    assert path["pathType"] == "ImplementationSpecific"
    assert "path" not in path
    assert "tls" not in spec


def test_unready_pods_do_not_block_a_drain(helm: str) -> None:
    objects = cases.render_case(helm, "replicated") + product_cases.render_case(helm, "external")
    budgets = [obj["spec"] for obj in objects if obj["kind"] == "PodDisruptionBudget"]
    assert [budget.get("unhealthyPodEvictionPolicy") for budget in budgets] == ["AlwaysAllow"] * 3


def test_autoscalers_may_still_move_replicated_nodes(helm: str) -> None:
    values = merged(cases.REPLICATED, {"scheduling": {"keepSingleNodeInPlace": True}})
    assert cases.render(helm, values) == cases.render_case(helm, "replicated")


@pytest.mark.parametrize(("disk_mib", "volume"), [(1024, "4Gi"), (2048, "4608Mi")])
def test_a_volume_and_its_limits_have_at_least_the_minimum_size(helm: str, disk_mib: int, volume: str) -> None:
    objects = cases.render(helm, minimal(storage={"minimumMiB": 4096}, size={"diskMiB": disk_mib}))
    (claim,) = get_object(objects, "StatefulSet", "engine")["spec"]["volumeClaimTemplates"]
    assert claim["spec"]["resources"]["requests"]["storage"] == volume
    assert get_object(objects, "ResourceQuota", "engine")["spec"]["hard"]["requests.storage"] == volume
    assert get_object(objects, "LimitRange", "engine")["spec"]["limits"][1]["max"]["storage"] == volume


def test_the_http_route_spells_out_the_servers_defaults(helm: str) -> None:
    service = {"group": "", "kind": "Service", "name": "web"}
    values = external(httpRoute={"enabled": True, "parentRefs": [{"name": "edge"}, service]})
    spec = get_object(product_cases.render(helm, values), "HTTPRoute", "web")["spec"]
    assert spec["parentRefs"] == [{"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "edge"}, service]
    (rule,) = spec["rules"]
    assert rule["matches"] == [{"path": {"type": "PathPrefix", "value": "/"}}]
    assert rule["backendRefs"] == [{**service, "port": 80, "weight": 1}]
