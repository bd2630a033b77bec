"""Rendering of the engine chart: golden files, invariants and invalid values."""

from __future__ import annotations

import base64
import itertools
import json
import re
from collections.abc import Iterator
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any

import pytest
import yaml

from provisioning.domain.spec import STOP_GRACE_SECONDS
from tests.charts.cases import (
    ALL,
    CHART,
    CLUSTER_ID,
    MINIMAL,
    NAMESPACE,
    STORE,
    Object,
    Values,
    assert_matches_golden,
    find_ignored_values,
    get_object,
    golden_texts,
    merged,
    minimal,
    render,
    render_case,
    run_helm,
)
from tests.charts.engine_objects import amount, container_of, pod_of, variables

pytestmark = pytest.mark.kubernetes

MANAGEMENT_PORT = 9600
HARMLESS_VOLUMES = {"configMap", "secret"}


@pytest.fixture(scope="module")
def rendered(helm: str) -> dict[str, list[Object]]:
    """The objects of all cases, rendered once."""
    return {name: render_case(helm, name) for name in ALL}


@pytest.fixture(params=ALL)
def objects(request: pytest.FixtureRequest, rendered: dict[str, list[Object]]) -> list[Object]:
    """The objects of each case."""
    return rendered[request.param]


def test_output_matches_the_golden_files(helm: str) -> None:
    assert_matches_golden(golden_texts(helm), "tests.charts.cases")


@pytest.mark.parametrize("name", ALL)
def test_helm_lint_passes(helm: str, name: str) -> None:
    result = run_helm(helm, "lint", "--strict", str(CHART), "--namespace", NAMESPACE, values=ALL[name])
    assert result.returncode == 0, result.stdout + result.stderr


def test_every_object_has_ownership_labels(objects: list[Object]) -> None:
    managers = set()
    for obj in objects:
        labels = obj["metadata"]["labels"]
        assert labels["app.kubernetes.io/name"] == "engine-cluster"
        assert labels["app.kubernetes.io/instance"] == "orders"
        assert labels["app.kubernetes.io/component"]
        assert labels["flowplane.dev/cluster"] == CLUSTER_ID
        managers.add(labels["app.kubernetes.io/managed-by"])
        if obj["kind"] == "Namespace":
            assert obj["metadata"]["name"] == NAMESPACE
        else:
            assert obj["metadata"]["namespace"] == NAMESPACE
    template = pod_of(objects)
    assert template["metadata"]["labels"]["flowplane.dev/cluster"] == CLUSTER_ID
    assert managers in ({"Helm"}, {"flowplane"})


def test_no_two_objects_have_the_same_name(objects: list[Object]) -> None:
    names = [(obj["kind"], obj["metadata"]["name"]) for obj in objects]
    assert len(names) == len(set(names))


def test_every_pod_meets_the_restricted_standard(objects: list[Object]) -> None:
    template = pod_of(objects)
    spec = template["spec"]
    assert spec["automountServiceAccountToken"] is False
    assert spec["serviceAccountName"] == "engine"
    assert spec["enableServiceLinks"] is False
    assert spec["securityContext"]["runAsNonRoot"] is True
    assert spec["securityContext"]["runAsUser"] == spec["securityContext"]["fsGroup"] == 1001
    assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert not spec.keys() & {"hostNetwork", "hostPID", "hostIPC"}
    for volume in spec["volumes"]:
        assert volume.keys() - {"name"} <= HARMLESS_VOLUMES
    container = container_of(objects)
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "runAsNonRoot": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert "livenessProbe" not in container
    assert not any("subPath" in mount for mount in container["volumeMounts"])
    assert not any("hostPort" in port for port in container.get("ports", []))
    (account,) = (obj for obj in objects if obj["kind"] == "ServiceAccount")
    assert account["automountServiceAccountToken"] is False
    namespaces = [obj for obj in objects if obj["kind"] == "Namespace"]
    for namespace in namespaces:
        assert namespace["metadata"]["labels"]["pod-security.kubernetes.io/enforce"] == "restricted"


def test_every_mount_has_a_volume(objects: list[Object]) -> None:
    owner, template = get_object(objects, "StatefulSet", "engine"), pod_of(objects)
    volumes = {volume["name"] for volume in template["spec"]["volumes"]}
    volumes |= {claim["metadata"]["name"] for claim in owner["spec"].get("volumeClaimTemplates", [])}
    container = container_of(objects)
    assert {mount["name"] for mount in container["volumeMounts"]} <= volumes


def test_secrets_use_data_instead_of_string_data(objects: list[Object]) -> None:
    for obj in objects:
        if obj["kind"] == "Secret":
            assert "stringData" not in obj
            for value in obj["data"].values():
                assert base64.b64decode(value, validate=True)


def test_services_and_policies_select_the_pod(objects: list[Object]) -> None:
    labels = pod_of(objects)["metadata"]["labels"].items()
    ports = {port["name"] for port in container_of(objects)["ports"]}
    for obj in objects:
        if obj["kind"] == "Service":
            assert obj["spec"]["selector"].items() <= labels
            assert {port["targetPort"] for port in obj["spec"]["ports"]} <= ports
        if obj["kind"] == "PodDisruptionBudget":
            assert obj["spec"]["selector"]["matchLabels"].items() <= labels
        if obj["kind"] == "NetworkPolicy":
            assert obj["spec"]["podSelector"].get("matchLabels", {}).items() <= labels


@pytest.mark.parametrize("name", ALL)
def test_nothing_opens_the_management_port(name: str, rendered: dict[str, list[Object]]) -> None:
    policies = [obj for obj in rendered[name] if obj["kind"] == "NetworkPolicy"]
    if not ALL[name]["networkPolicy"].get("enabled", True):
        assert not policies
        return
    assert get_object(policies, "NetworkPolicy", "default-deny")["spec"] == {
        "podSelector": {},
        "policyTypes": ["Ingress", "Egress"],
    }
    opened = [
        policy["metadata"]["name"]
        for policy in policies
        for rule in policy["spec"].get("ingress", [])
        if not rule.get("ports") or any(port["port"] == MANAGEMENT_PORT for port in rule["ports"])
    ]
    assert opened == (["management"] if ALL[name]["networkPolicy"].get("managementFrom") else [])
    for policy in policies:
        for rule in (*policy["spec"].get("ingress", []), *policy["spec"].get("egress", [])):
            # An empty peer list allows all traffic.
            assert rule.get("from") or rule.get("to")
            assert all("endPort" not in port for port in rule["ports"])


def test_every_node_with_a_log_server_may_deliver_alerts(helm: str) -> None:
    objects = render(helm, minimal(release={"version": "1.7.0"}, size={"brokers": 4, "replicationFactor": 3}))
    (selector,) = (obj["spec"]["podSelector"] for obj in objects if obj["metadata"]["name"] == "webhooks")
    (pods,) = selector["matchExpressions"]
    assert pods["values"] == ["engine-0", "engine-1", "engine-2"]
    assert pods["key"] not in selector["matchLabels"]


def test_only_a_node_with_a_view_reaches_public_addresses(helm: str) -> None:
    def find_policies(version: str, webhooks: dict[str, object]) -> list[Object]:
        objects = render(helm, minimal(release={"version": version}, networkPolicy={"webhooks": webhooks}))
        return [obj["spec"] for obj in objects if obj["metadata"]["name"] == "webhooks"]

    (policy,) = find_policies("1.4.0", {"except": ["1.2.3.0/24", "2600:1::/32"]})
    (rule,) = policy["egress"]
    assert policy["podSelector"]["matchLabels"]["statefulset.kubernetes.io/pod-name"] == "engine-0"
    assert rule["ports"] == [{"port": 443, "protocol": "TCP"}]
    blocks = {ip_network(peer["ipBlock"]["cidr"]): [*map(ip_network, peer["ipBlock"]["except"])] for peer in rule["to"]}
    # The API server rejects an exception outside its block.
    assert all(closed[0] in block for block, exceptions in blocks.items() for closed in exceptions)

    def is_open(text: str) -> bool:
        address = ip_address(text)
        return any(address in block and all(address not in it for it in closed) for block, closed in blocks.items())

    private = ["10.0.0.1", "172.16.0.1", "192.168.0.1", "100.64.0.1", "169.254.169.254", "fd00::1", "2002:a00:1::"]
    public = ["1.2.4.1", "2600:2::1"]
    assert [*filter(is_open, [*private, "1.2.3.4", "2600:1::1", *public])] == public
    assert find_policies("1.3.0", {}) == find_policies("1.4.0", {"enabled": False}) == []

    def find_ports(version: str, webhooks: dict[str, object]) -> list[int]:
        return [port["port"] for port in find_policies(version, webhooks)[0]["egress"][0]["ports"]]

    # Null removes the default, as reused values do.
    assert (
        find_ports("1.6.0", {})
        == find_ports("1.6.0", {"ports": None})
        == [443, 4318, 9092, 9093, 9094, 9096, 9194, 9196, 9198, 9411]
    )
    assert [find_ports(version, {"ports": [443, 9196]}) for version in ("1.5.0", "1.10.0")] == [[443], [443, 9196]]


def test_only_listed_peers_reach_the_client_port(rendered: dict[str, list[Object]], helm: str) -> None:
    (rule,) = get_object(rendered["minimal"], "NetworkPolicy", "clients")["spec"]["ingress"]
    assert rule == {"from": MINIMAL["networkPolicy"]["clientsFrom"], "ports": [{"port": 26500, "protocol": "TCP"}]}

    without_clients = render(helm, merged(MINIMAL, {"networkPolicy": {"clientsFrom": []}}))
    assert not [obj for obj in without_clients if obj["metadata"]["name"] == "clients"]


def test_quantities_are_canonical(objects: list[Object]) -> None:
    def quantities(part: Any, name: str = "") -> Iterator[str]:
        if isinstance(part, dict):
            for key, value in part.items():
                yield from quantities(value, key)
        elif isinstance(part, list):
            for value in part:
                yield from quantities(value, name)
        elif name.split(".")[-1] in ("cpu", "memory", "storage", "sizeLimit", "pods", "persistentvolumeclaims"):
            yield part

    for quantity in quantities(objects):
        assert isinstance(quantity, str)
        number, unit = re.fullmatch(r"(\d+)(m|Mi|Gi|Ti|)", quantity).groups()  # type: ignore[union-attr]
        assert not (unit == "m" and int(number) % 1000 == 0), quantity
        assert not (unit in ("Mi", "Gi") and int(number) % 1024 == 0), quantity


@pytest.mark.parametrize("name", ["minimal", "managed", "suspended", "retained"])
def test_quota_matches_the_size(name: str, rendered: dict[str, list[Object]]) -> None:
    objects = rendered[name]
    hard = get_object(objects, "ResourceQuota", "engine")["spec"]["hard"]
    resources = container_of(objects)["resources"]
    (claim,) = get_object(objects, "StatefulSet", "engine")["spec"]["volumeClaimTemplates"]
    volume = amount(claim["spec"]["resources"]["requests"]["storage"])
    retained = ALL[name].get("storage", {}).get("retained", {"claims": 0, "mebibytes": 0})
    assert hard["pods"] == "1"
    assert hard["requests.cpu"] == resources["requests"]["cpu"]
    assert hard["requests.memory"] == hard["limits.memory"] == resources["limits"]["memory"]
    assert int(hard["persistentvolumeclaims"]) == 1 + retained["claims"]
    assert amount(hard["requests.storage"]) == volume + retained["mebibytes"] * 2**20
    container_limits, claim_limits = get_object(objects, "LimitRange", "engine")["spec"]["limits"]
    assert container_limits["max"]["memory"] == resources["limits"]["memory"]
    assert amount(claim_limits["max"]["storage"]) == max(volume, retained["mebibytes"] * 2**20)


def test_pod_annotations_match_its_settings(rendered: dict[str, list[Object]]) -> None:
    pod, env = pod_of(rendered["managed"]), variables(container_of(rendered["managed"]))
    assert pod["spec"]["terminationGracePeriodSeconds"] == STOP_GRACE_SECONDS
    assert (env["DATA_EPOCH"], env["RESTORE_FROM"]) == ("2", "another-cluster/1790000000")
    assert pod["metadata"]["annotations"] == {
        "flowplane.dev/digest": "0123456789abcdef",
        "flowplane.dev/release": "1.2.1",
        "flowplane.dev/data-epoch": env["DATA_EPOCH"],
        "flowplane.dev/restore-from": env["RESTORE_FROM"],
    }


def test_tls_and_tokens_are_always_configured(objects: list[Object]) -> None:
    container = container_of(objects)
    env = variables(container)
    mounts = {mount["mountPath"]: mount["name"] for mount in container["volumeMounts"]}
    assert env["AUDIENCE"] == MINIMAL["cluster"]["audience"]
    for setting, volume in {"TOKEN_KEYS": "token-keys", "TLS_CERTIFICATE": "tls", "TLS_KEY": "tls"}.items():
        assert mounts[str(Path(env[setting]).parent)] == volume


def test_a_suspended_cluster_keeps_everything_but_its_pods(rendered: dict[str, list[Object]]) -> None:
    plain, suspended = rendered["minimal"], rendered["suspended"]
    assert [obj["metadata"]["name"] for obj in plain] == [obj["metadata"]["name"] for obj in suspended]
    assert get_object(suspended, "StatefulSet", "engine")["spec"]["replicas"] == 0


def test_manifest_is_stored_on_the_namespace(rendered: dict[str, list[Object]]) -> None:
    (namespace,) = (obj for obj in rendered["managed"] if obj["kind"] == "Namespace")
    assert namespace["metadata"]["annotations"] == {
        "flowplane.dev/epoch": "7",
        "flowplane.dev/card.organization": "org",
        "flowplane.dev/card.cluster_name": 'Orders: "north" & <south>',
    }


REFUSED: list[tuple[Values, str]] = [
    ({"cluster": {"id": "Not A Label"}}, "/cluster/id"),
    ({"cluster": {"audience": ""}}, "/cluster/audience"),
    ({"cluster": {"hostName": "https://x"}}, "/cluster/hostName"),
    ({"cluster": {"nickname": "x"}}, "nickname"),
    ({"release": {"version": "latest"}}, "/release/version"),
    ({"image": {"repository": ""}}, "image.repository: is required and has no default"),
    ({"size": {"brokers": 0}}, "/size/brokers"),
    ({"size": {"partitions": "3"}}, "/size/partitions"),
    ({"size": {"color": "red"}}, "color"),
    ({"replicas": -1}, "/replicas"),
    ({"dataEpoch": 1}, "/dataEpoch"),
    ({"dataEpoch": "01"}, "/dataEpoch"),
    ({"image": {"digest": "sha256:1"}}, "/image/digest"),
    ({"image": {"pullPolicy": "Sometimes"}}, "/image/pullPolicy"),
    ({"tls": {"key": "-----BEGIN ENCRYPTED PRIVATE KEY-----\n"}}, "/tls/key"),
    ({"backupStore": {"endpoint": "store.example"}}, "/backupStore/endpoint"),
    ({"backupStore": {"network": {"cidr": "store.example"}}}, "/backupStore/network/cidr"),
    ({"networkPolicy": {"clientsFrom": [{}]}}, "/networkPolicy/clientsFrom/0"),
    ({"networkPolicy": {"clientsFrom": [{"podSelectors": {}}]}}, "podSelectors"),
    ({"networkPolicy": {"dns": []}}, "/networkPolicy/dns"),
    ({"networkPolicy": {"webhooks": {"ports": [0]}}}, "/networkPolicy/webhooks/ports/0"),
    ({"networkPolicy": {"webhooks": {"except": ["1.2.3.4"]}}}, "/networkPolicy/webhooks/except/0"),
    ({"edge": {"kind": "route"}}, "/edge/kind"),
    ({"updateStrategy": "Recreate"}, "/updateStrategy"),
    ({"card": {"a key": "x"}}, "a key"),
    ({"podLabels": {"flowplane.dev/cluster": "other"}}, "/podLabels/flowplane.dev"),
    ({"podSecurityContext": {"runAsUser": 0}}, "/podSecurityContext/runAsUser"),
    (
        {"extraEnv": [{"name": "FLOWPLANE_ENGINE_RESTORE_FROM", "value": "x"}]},
        "the chart sets FLOWPLANE_ENGINE_RESTORE_FROM",
    ),
    ({"extraVolumes": [{"name": "data", "emptyDir": {}}]}, "the name data is already in use"),
    ({"extraVolumeMounts": [{"name": "ca", "mountPath": "/ca"}]}, "there is no volume ca"),
    ({"nothing": 1}, "nothing"),
    ({"size": {"memoryMiB": 128}}, "/size/memoryMiB"),
    ({"size": {"brokers": 3}}, "size.brokers: must be 1 without replication"),
    ({"size": {"partitions": 33}}, "size.partitions: must be at most 32"),
    ({"size": {"replicationFactor": 3}}, "size.brokers: must be at least 3"),
    ({"size": {"brokers": 2, "replicationFactor": 2}}, "size.replicationFactor: must be 1, 3 or 5"),
    ({"release": {"version": "1.0.0"}, "size": {"partitions": 2}}, "release.version: 1.0.0 runs only one node"),
    ({"image": {"tag": "1.0.1"}, "size": {"brokers": 3, "replicationFactor": 3}}, "image.tag: 1.0.1 runs only one"),
    ({"scheduling": {"antiAffinity": "always"}}, "/scheduling/antiAffinity"),
    (
        {"extraEnv": [{"name": "FLOWPLANE_ENGINE_PARTITIONS", "value": "2"}]},
        "chart sets FLOWPLANE_ENGINE_PARTITIONS",
    ),
    ({"image": {"tag": "8.5.8"}}, "image.tag: 8.5.8 is a release of the former engine"),
    ({"replicas": 2}, "replicas: must be 0 or 1"),
    ({"release": {"version": "8.6.0"}}, "release.version: 8.6.0 is a release of the former engine"),
    ({"image": {"repository": "camunda/zeebe"}}, "image.repository: camunda/zeebe is the former engine's image"),
    ({"image": {"repository": "mirror.example/camunda/zeebe"}}, "is the former engine's image"),
    ({"restoreFrom": "7", "dataEpoch": "1"}, "/restoreFrom"),
    ({"archiveIntervalSeconds": -1}, "/archiveIntervalSeconds"),
    ({"archiveIntervalSeconds": 60}, "archiveIntervalSeconds: needs a store"),
    (
        {"archiveIntervalSeconds": 60, "backupStore": STORE, "release": {"version": "1.1.0"}},
        "release.version: 1.1.0 cannot archive its log",
    ),
    ({"restoreFrom": "orders/7"}, "restoreFrom: raise dataEpoch"),
    ({"tls": {"key": ""}}, "tls: set existingSecret, or certificate and key."),
    ({"tokenKeys": {"jwks": ""}}, "tokenKeys: set jwks or existingConfigMap."),
    ({"tokenKeys": {"jwks": "{}"}}, "tokenKeys.jwks: must be a JSON document"),
    ({"tokenKeys": {"jwks": "nonsense"}}, "tokenKeys.jwks: must be a JSON document"),
    ({"tokenKeys": {"jwks": '{"keys": [{"kty": "RSA", "d": "AQ"}]}'}}, "tokenKeys.jwks: contains a private key."),
    ({"backupStore": {"enabled": True}}, "backupStore.endpoint: is required"),
    ({"backupStore": {**STORE, "accessKey": ""}}, "backupStore: set existingSecret, or accessKey and secretKey."),
    ({"backupStore": {**STORE, "network": {"cidr": ""}}}, "backupStore.network.cidr: is required"),
    ({"edge": {"kind": "tlsRoute"}}, "edge.tlsRoute: set gateway and grpcListener"),
    ({"monitoring": {"serviceMonitor": {"enabled": True}}}, "the network policy blocks the management port"),
]


@pytest.mark.parametrize(
    ("overrides", "message"), REFUSED, ids=[json.dumps(overrides)[:60] for overrides, _ in REFUSED]
)
def test_invalid_values_are_rejected_by_name(helm: str, overrides: Values, message: str) -> None:
    result = run_helm(helm, "template", "x", str(CHART), "--namespace", NAMESPACE, values=minimal(**overrides))
    assert result.returncode != 0, result.stdout
    assert message in result.stderr


WITHOUT_EFFECT = yaml.safe_load((CHART / "without-effect.yaml").read_text())
PREVIOUS_DEFAULTS = yaml.safe_load(Path(__file__).with_name("previous-values.yaml").read_text())
IGNORED_VALUES: Values = {
    "release": {"mainClass": "a.Main", "servesRest": True},
    "license": {"key": "a", "existingSecret": "b"},
    "restore": {"enabled": True, "checkpoints": {"1": "4503"}},
    "letGo": {"enabled": True},
    "beginAnew": {"enabled": True},
    "gateway": {"mode": "standalone"},
    "mayBeginEmptyFrom": 0,
    "exporters": {"environment": {"ZEEBE_BROKER_EXPORTERS_OWN_JARPATH": "/exporters/own.jar"}},
}


def test_ignored_values_are_accepted(helm: str) -> None:
    """Guarantee: every value of chart 0.1.0 is accepted, and one warning lists those that are ignored."""
    values = merged(PREVIOUS_DEFAULTS, minimal(**IGNORED_VALUES))
    assert render(helm, values) == render(helm, minimal(networkPolicy={"dns": values["networkPolicy"]["dns"]}))
    assert find_ignored_values(helm, CHART, values) == WITHOUT_EFFECT
    assert find_ignored_values(helm, CHART, MINIMAL) == []


def test_quantities_of_any_size_are_exact(helm: str) -> None:
    for memory, storage in itertools.product((1023, 2048), (256, 1048576)):
        objects = render(helm, minimal(size={"memoryMiB": memory, "diskMiB": storage, "cpuMillis": 2000}))
        spec = get_object(objects, "StatefulSet", "engine")["spec"]
        (engine,) = spec["template"]["spec"]["containers"]
        assert amount(engine["resources"]["limits"]["memory"]) == memory * 2**20
        assert engine["resources"]["requests"]["cpu"] == "2"
        claim = spec["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"]
        assert amount(claim) == (2 * storage + 512) * 2**20


@pytest.mark.parametrize(
    ("version", "expected"), [("1.3.9", ("288", None)), ("1.4.0", ("256", "256")), ("1.30.0", ("256", "256"))]
)
def test_only_a_release_with_the_view_leaves_memory_and_disk_for_it(helm, version, expected) -> None:
    settings = variables(container_of(render(helm, minimal(release={"version": version}))))
    assert (settings["MEMORY_LIMIT"], settings.get("VIEW_DISK")) == expected


def test_values_file_documents_every_value() -> None:
    """Every value in the schema appears in values.yaml, with a comment, or in without-effect.yaml."""
    text = (CHART / "values.yaml").read_text()
    schema = json.loads((CHART / "values.schema.json").read_text())

    def compare(values: Any, part: Any, path: str) -> None:
        if "properties" not in part:
            return
        assert part["additionalProperties"] is False, path
        ignored = {name for name in part["properties"] if f"{path}.{name}".lstrip(".") in WITHOUT_EFFECT}
        assert set(values) == set(part["properties"]) - ignored, path
        for name, value in values.items():
            compare(value, part["properties"][name], f"{path}.{name}")

    compare(yaml.safe_load(text), schema, "")
    for block in text.split("\n\n"):
        assert "# " in block, f"not explained: {block}"
