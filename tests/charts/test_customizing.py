"""Platform customization values in both charts. These tests only render."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.charts import cases, product_cases
from tests.charts.cases import ARBITRARY_USER, SCRAPER, STORE, Object, Values, get_object, merged, minimal
from tests.charts.customized import BOTH, LIMITED, PRODUCT, ZONES
from tests.charts.engine_objects import container_of, pod_of, variables
from tests.charts.product_cases import EXTERNAL, external
from tests.charts.product_objects import containers, pod, pods, secrets

pytestmark = pytest.mark.kubernetes

ENGINE = merged(
    minimal(**BOTH, **LIMITED),
    {
        "namespace": {"create": True},
        "tls": {"existingSecret": "tls", "secretKeys": {"certificate": "chain.pem"}},
        "tokenKeys": {"existingConfigMap": "keys", "key": "jwks.json"},
        "backupStore": {**STORE, "existingSecret": "store", "secretKeys": {"accessKey": "ID"}},
        "quota": {"extraCpuMillis": 100, "extraMemoryMiB": 1024, "extraDiskMiB": 512},
    },
)


@pytest.fixture(scope="module")
def engine(helm: str) -> list[Object]:
    return cases.render(helm, ENGINE)


@pytest.fixture(scope="module")
def product(helm: str) -> list[Object]:
    return product_cases.render(helm, PRODUCT)


@pytest.fixture(params=["engine", "product"])
def objects(request: pytest.FixtureRequest) -> list[Object]:
    return list(request.getfixturevalue(request.param))


def region_values(objects: list[Object]) -> Values:
    return dict(yaml.safe_load(get_object(objects, "ConfigMap", "regions")["data"]["north.yaml"]))


def web_of(objects: list[Object]) -> Object:
    return dict(pod(objects, "web")["containers"][0])


def test_every_object_and_pod_gets_the_labels_and_annotations(objects: list[Object]) -> None:
    for obj in objects:
        for kind in ("Labels", "Annotations"):
            assert BOTH[f"common{kind}"].items() <= obj["metadata"][kind.lower()].items()
            if template := obj.get("spec", {}).get("template"):
                assert (BOTH[f"common{kind}"] | BOTH[f"pod{kind}"]).items() <= template["metadata"][
                    kind.lower()
                ].items()
        annotations = obj["metadata"]["annotations"]
        assert ("corp.example/role" in annotations) is (obj["kind"] == "ServiceAccount")
        is_entry = obj["kind"] == "Service" and obj["metadata"]["name"] != "engines"
        assert ("corp.example/internal" in annotations) is is_entry


def test_every_pod_and_container_gets_the_extras(objects: list[Object]) -> None:
    for component, spec in pods(objects):
        assert spec["imagePullSecrets"] == [{"name": "mirror"}, {"name": "own"}]
        assert ARBITRARY_USER.items() <= spec["securityContext"].items()
        (constraint,) = spec["topologySpreadConstraints"]
        assert ZONES.items() <= constraint.items()
        assert constraint["labelSelector"]["matchLabels"]["app.kubernetes.io/component"] == component
        assert {"client", "ca-bundle"} <= {volume["name"] for volume in spec["volumes"]}
        for container in containers(spec):
            assert container["image"].rpartition("/")[0] == "mirror.example:5000/team"
            assert container["resources"]["limits"]["cpu"] == "500m"
            assert {"NO_PROXY", "SSL_CERT_FILE"} <= variables(container).keys()
            assert container["envFrom"] == BOTH["extraEnvFrom"]
            assert {"/client", "/etc/ca-bundle"} <= {mount["mountPath"] for mount in container["volumeMounts"]}


def test_dns_is_open_on_gke_and_openshift_and_link_local_addresses_get_only_port_53(objects: list[Object]) -> None:
    rules = [rule for obj in objects if obj["kind"] == "NetworkPolicy" for rule in obj["spec"].get("egress", ())]

    def ports_to(peer: str) -> set[int]:
        return {port["port"] for rule in rules if peer in str(rule["to"]) for port in rule["ports"]}

    assert ports_to("169.254.20.10/32") == ports_to("169.254.169.254/32") == {53}
    assert ports_to("kube-dns") == ports_to("node-local-dns") == ports_to("openshift-dns") == {53, 5353}
    assert ports_to("198.51.100.9/32") == {26379}


@pytest.mark.parametrize("context", [None, dict.fromkeys(ARBITRARY_USER)], ids=["whole", "each"])
def test_the_platform_may_assign_the_user(helm: str, context: Values | None) -> None:
    unset = {"podSecurityContext": context}
    product = product_cases.render(helm, merged(product_cases.TRIAL, {**unset, "region": {"values": unset}}))
    for _, spec in pods(product + cases.render(helm, minimal(**region_values(product)))):
        assert spec["securityContext"].keys() == {"runAsNonRoot", "fsGroupChangePolicy", "seccompProfile"}


def test_secret_key_names_are_configurable(engine: list[Object], product: list[Object]) -> None:
    assert secrets(pod(product, "worker")) == {
        "flowplane": {"secret-key", "KEYS", "credential-pepper", "email-url", "TOKEN"},
        "flowplane-database-system": {"uri"},
        "flowplane-broker": {"REDIS_URL"},
        "flowplane-authority": {"tls.crt", "ca.key"},
    }
    container = container_of(engine)
    assert {"/tls/chain.pem", "/tls/tls.key", "/token-keys/jwks.json"} <= set(variables(container).values())
    assert {"secretKeyRef": {"name": "store", "key": "ID"}} in [entry.get("valueFrom") for entry in container["env"]]


def test_the_quota_leaves_room_for_a_sidecar_and_a_larger_claim(engine: list[Object]) -> None:
    hard = get_object(engine, "ResourceQuota", "engine")["spec"]["hard"]
    assert (hard["requests.cpu"], hard["limits.memory"], hard["requests.storage"]) == ("300m", "1664Mi", "3Gi")
    limits = get_object(engine, "LimitRange", "engine")["spec"]["limits"]
    assert [limit["max"] for limit in limits] == [{"memory": "1664Mi"}, {"storage": "3Gi"}]


def test_prometheus_reaches_web_with_the_token(product: list[Object]) -> None:
    monitor = get_object(product, "ServiceMonitor", "web")["spec"]
    assert (
        monitor["selector"]["matchLabels"].items()
        <= get_object(product, "Service", "web")["metadata"]["labels"].items()
    )
    assert monitor["endpoints"][0]["authorization"] == {"credentials": {"name": "flowplane", "key": "TOKEN"}}
    assert SCRAPER[0] in get_object(product, "NetworkPolicy", "web")["spec"]["ingress"][0]["from"]


def test_web_serves_dual_stack_behind_external_tls(product: list[Object]) -> None:
    assert "tls" not in get_object(product, "Ingress", "web")["spec"]
    assert "[::]:8000" in web_of(product)["command"]


def test_changed_values_reach_the_processes_and_the_job(helm: str, product: list[Object]) -> None:
    assert region_values(product) == {"global": BOTH["global"]}
    change = {"region": {"values": {"storage": {"className": "fast"}}}, "migration": {"podLabels": {"a": "b"}}}
    changed = product_cases.render(helm, merged(PRODUCT, change))
    assert pod_of([get_object(product, "Deployment", "worker")]) != pod_of(
        [get_object(changed, "Deployment", "worker")]
    )
    assert len({obj["metadata"]["name"] for obj in product + changed if obj["kind"] == "Job"}) == 2


@pytest.mark.parametrize(
    ("values", "trusted"),
    [
        ({}, "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7"),
        ({"trustedProxies": ["10.42.0.0/16", "fd00::1"]}, "10.42.0.0/16,fd00::1"),
        ({"trustedProxies": []}, None),
        ({"service": {"type": "LoadBalancer"}, "trustedProxies": ["10.0.0.9"]}, "10.0.0.9"),
    ],
)
def test_web_gets_the_trusted_proxies(helm: str, values: Values, trusted: str | None) -> None:
    assert variables(web_of(product_cases.render(helm, external(**values)))).get("FLOWPLANE_TRUSTED_PROXIES") == trusted


def test_a_memory_request_raises_the_default_limit_and_never_lowers_it(helm):
    requests = {"web": "1Gi", "worker": "128Mi", "clock": "0.5G"}
    values = {name: {"resources": {"requests": {"memory": amount}}} for name, amount in requests.items()}
    objects = product_cases.render(helm, external(**values))
    limits = [pod(objects, name)["containers"][0]["resources"]["limits"]["memory"] for name in requests]
    assert limits == ["1Gi", "512Mi", "0.5G"]


def test_engines_may_trust_the_flowplane_ca_certificate(helm):
    values = {"caBundle": {"existingSecret": "flowplane-authority", "key": "tls.crt"}}
    assert region_values(product_cases.render(helm, external(region={"values": values}))) == values


def test_web_image_override_gets_only_supported_settings(helm: str, tmp_path: Path) -> None:
    web = web_of(product_cases.render(helm, external(web={"image": "other:1"}, trustedProxies=["10.0.0.1"])))
    (tmp_path / "python").write_text('#!/bin/sh\necho "${FLOWPLANE_TRUSTED_PROXIES-unset} $*"\n')
    (tmp_path / "python").chmod(0o755)

    def start(folder: Path) -> str:
        environment = variables(web) | {"PATH": str(tmp_path)}
        return subprocess.check_output(web["command"], cwd=folder, env=environment, text=True)

    assert start(tmp_path).startswith("unset -m hypercorn --workers 0")
    assert start(cases.CHART.parents[1]).startswith("10.0.0.1 -m hypercorn --config python:config.hypercorn ")


def test_other_ingress_controllers_get_no_nginx_annotations(helm: str) -> None:
    ingress = {"className": "haproxy", "annotations": {"haproxy.org/ssl-passthrough": "true"}}
    assert "nginx" not in str(cases.render(helm, minimal(edge={"kind": "ingress", "ingress": ingress})))


def test_relying_on_ingress_nginx_gets_a_warning(helm: str) -> None:
    edge = {"edge": {"kind": "ingress"}}
    for chart, values in ((cases.CHART, minimal(**edge)), (product_cases.CHART, external(region={"values": edge}))):
        result = cases.run_helm(helm, "install", "--dry-run=client", "notes", str(chart), values=values)
        assert "ingress-nginx, which is retired" in result.stdout


@pytest.mark.parametrize(
    ("chart", "defaults", "values"),
    [
        (cases.CHART, "previous-values.yaml", cases.MINIMAL),
        (product_cases.CHART, "previous-product-values.yaml", EXTERNAL),
    ],
    ids=["engine", "product"],
)
@pytest.mark.parametrize("is_changed", [False, True])
def test_reused_values_render_the_same_pods(
    helm: str, tmp_path: Path, chart: Path, defaults: str, values: Values, is_changed: bool
) -> None:
    values = merged(
        values,
        {"caBundle": {"existingConfigMap": "ca"}, "podSecurityContext": {"runAsUser": 2000}} if is_changed else {},
    )
    reused = shutil.copytree(chart, tmp_path / "chart")
    shutil.copy(Path(__file__).with_name(defaults), reused / "values.yaml")
    before, now = (dict(pods(cases.render(helm, values, chart=path, namespace="a"))) for path in (reused, chart))
    assert before == now


@pytest.mark.parametrize("values", [None, {"scheduling": None, "gateway": {"mode": "standalone"}}])
def test_empty_and_obsolete_region_values_are_accepted(helm: str, values: Values | None) -> None:
    assert region_values(product_cases.render(helm, external(region={"values": values}))) == (values or {})


def render_errors(helm: str, values: Values) -> Iterator[str]:
    """Yield Helm's errors for these values in both charts, and as a region's values."""
    for chart, given in (
        (cases.CHART, minimal(**values)),
        (product_cases.CHART, external(**values)),
        (product_cases.CHART, external(region={"values": values})),
    ):
        yield cases.run_helm(helm, "template", "a", str(chart), values=given).stderr


@pytest.mark.parametrize("name", ["e:1.2.0", "r.example:5000/e:1", f"r/e@sha256:{'0' * 64}", "https://r/e", "r/e/"])
def test_a_repository_that_cannot_take_a_tag_is_refused_by_name(helm: str, name: str) -> None:
    for error in render_errors(helm, {"image": {"repository": name}}):
        assert "image.repository" in error.replace("/", ".")
    values = external(region={"engineImage": name})
    result = cases.run_helm(helm, "template", "a", str(product_cases.CHART), values=values)
    assert "region.engineImage" in result.stderr.replace("/", ".")


def test_every_member_of_kubernetes_own_structures_is_checked(helm: str) -> None:
    typos = iter(range(1000))

    def misspell(part: object, name: str = "") -> object:
        """Add a different unknown member to every structure."""
        if isinstance(part, list):
            return [misspell(item) for item in part]
        if isinstance(part, dict) and name != "matchLabels":
            return {key: misspell(value, key) for key, value in part.items()} | {f"typo{next(typos)}x": "a"}
        return part

    values = yaml.safe_load(Path(__file__).with_name("structures.yaml").read_text())
    assert list(render_errors(helm, values)) == ["", "", ""]
    wrong = {name: misspell(part) for name, part in values.items()}
    added = {f"typo{number}x" for number in range(next(typos))}
    for error in render_errors(helm, wrong):
        assert set(re.findall(r"typo\d+x", error)) == added
