"""Rendering of the Flowplane chart: golden files, invariants and invalid values."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from flowplane_shared import addresses
from provisioning.backends.kubernetes.objects.names import node_of
from tests.charts.cases import Object, Values, assert_matches_golden, find_ignored_values, get_object, run_helm
from tests.charts.product_cases import (
    ALL,
    CHART,
    EXTERNAL,
    NAMESPACE,
    OIDC,
    RELEASE,
    TRIAL,
    external,
    golden_texts,
    render,
    render_case,
)
from tests.charts.product_objects import (
    READ_BY_WATCH,
    REPLACED,
    USED_PERMISSIONS,
    containers,
    pod,
    pods,
    secrets,
)

pytestmark = pytest.mark.kubernetes

CHECKOUT = Path(__file__).parents[2]
SETTINGS = "".join((CHECKOUT / "config" / name).read_text() for name in ("settings.py", "sign_in.py"))
REGION_RIGHTS = CHECKOUT / "docs" / "region-rights.yaml"
CLUSTER_SCOPED = {"ClusterRole", "ClusterRoleBinding", "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"}
# All kinds that `helm uninstall` deletes.
KINDS = CLUSTER_SCOPED | {
    "ConfigMap",
    "Deployment",
    "Ingress",
    "Job",
    "NetworkPolicy",
    "PodDisruptionBudget",
    "Service",
    "ServiceAccount",
    "StatefulSet",
}
HARMLESS_VOLUMES = {"configMap", "emptyDir", "projected", "secret"}


@pytest.fixture(scope="module")
def rendered(helm: str) -> dict[str, list[Object]]:
    """The objects of all cases, rendered once."""
    return {name: render_case(helm, name) for name in ALL}


@pytest.fixture(params=ALL)
def objects(request: pytest.FixtureRequest, rendered: dict[str, list[Object]]) -> list[Object]:
    """The objects of each case."""
    return rendered[request.param]


def strings(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield str(name)
            yield from strings(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from strings(inner)
    else:
        yield str(value)


def test_output_matches_the_golden_files(helm: str) -> None:
    assert_matches_golden(golden_texts(helm), "tests.charts.product_cases")


@pytest.mark.parametrize("name", ALL)
def test_helm_lint_passes(helm: str, name: str) -> None:
    result = run_helm(helm, "lint", "--strict", str(CHART), "--namespace", NAMESPACE, values=ALL[name])
    assert result.returncode == 0, result.stdout + result.stderr


def test_every_object_has_ownership_labels(objects: list[Object]) -> None:
    names = [(obj["kind"], obj["metadata"]["name"]) for obj in objects]
    assert len(names) == len(set(names))
    for obj in objects:
        labels = obj["metadata"]["labels"]
        assert labels["app.kubernetes.io/name"] == "flowplane"
        assert labels["app.kubernetes.io/instance"] == RELEASE
        assert labels["app.kubernetes.io/managed-by"] == "Helm"
        if obj["kind"] in CLUSTER_SCOPED:
            assert obj["metadata"]["name"].startswith(f"flowplane-{NAMESPACE}-"), "installations must not collide"
        else:
            assert obj["metadata"]["namespace"] == NAMESPACE


def test_release_owns_no_region_objects(objects: list[Object]) -> None:
    """Uninstalling the release or deleting its namespace must not affect engines or region state."""
    for obj in objects:
        assert obj["kind"] in KINDS, "deleting a Namespace, CRD or volume also deletes its contents"
        assert obj["metadata"].keys() <= {"name", "namespace", "labels", "annotations"}, (
            "no owner references or finalizers"
        )
        assert "helm.sh/hook" not in obj["metadata"].get("annotations", {})
        assert not any(word in text for text in strings(obj) for word in ("ownerReferences", "flowplane.dev/cluster"))
        # Helm's label must differ from the one that Flowplane selects by (names.MANAGER).
        assert obj["metadata"]["labels"]["app.kubernetes.io/managed-by"] != "flowplane"


@pytest.mark.parametrize("namespace", ["flowplane-system", "fp-0c0ffee0-0000-4000-8000-000000000001"])
def test_reserved_namespaces_are_rejected(helm: str, namespace: str) -> None:
    result = run_helm(helm, "template", "x", str(CHART), "--namespace", namespace, values=EXTERNAL)
    assert result.returncode != 0
    assert "Choose another namespace." in result.stderr


def test_every_pod_meets_the_restricted_standard(objects: list[Object]) -> None:
    for component, spec in pods(objects):
        assert spec["enableServiceLinks"] is False
        assert spec["securityContext"]["runAsNonRoot"] is True
        assert spec["securityContext"]["runAsUser"] == (999 if component.startswith("trial-") else 1001)
        assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
        assert not spec.keys() & {"hostNetwork", "hostPID", "hostIPC"}
        for volume in spec["volumes"]:
            assert volume.keys() - {"name"} <= HARMLESS_VOLUMES
            for source in volume.get("projected", {}).get("sources", []):
                assert source.keys() <= {"secret", "configMap"}
        for container in containers(spec):
            assert container["securityContext"] == {
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "runAsNonRoot": True,
                "capabilities": {"drop": ["ALL"]},
            }
            assert container["resources"]["limits"].keys() == {"memory"}
            assert container["resources"]["requests"]["memory"] == container["resources"]["limits"]["memory"]
            assert not any("subPath" in mount for mount in container["volumeMounts"])
            mounted = {mount["name"] for mount in container["volumeMounts"]}
            assert mounted <= {volume["name"] for volume in spec["volumes"]} | {"data"}


# Releases that ran the former engine require these. `web.image` selects such a release during an upgrade.
FORMER_ENGINE_SETTINGS = {"JAVA_HOME", "OFFERING"}


def test_settings_are_known_and_complete(objects: list[Object]) -> None:
    known = set(re.findall(r'(?:env\.\w+|_store = env\.all_or_none)\(\s*"([A-Z0-9_]+)"', SETTINGS))
    known |= set(re.findall(r'"((?:BACKUP_S3|OIDC|STRIPE)_[A-Z_]+)"', SETTINGS))
    needed = set(re.findall(r'env\.(?:text|web_address|fernet_keys)\("([A-Z0-9_]+)"\)', SETTINGS))
    for _, spec in pods(objects):
        for container in containers(spec):
            names = [entry["name"] for entry in container.get("env", ())]
            assert len(names) == len(set(names))
            given = {name.removeprefix("FLOWPLANE_") for name in names if name.startswith("FLOWPLANE_")}
            if not given:
                continue
            if container["image"].endswith(":before"):
                assert given >= FORMER_ENGINE_SETTINGS
                given -= FORMER_ENGINE_SETTINGS
            plain = {name if name in known else name.removesuffix("_FILE") for name in given}
            assert plain <= known
            assert needed - {"BACKUP_S3_ENDPOINT", "OIDC_ISSUER", "STATUS_S3_ENDPOINT"} <= plain


def test_files_referenced_by_settings_are_mounted(objects: list[Object]) -> None:
    for component, spec in pods(objects):
        volumes = {volume["name"]: volume for volume in spec["volumes"]}
        for container in containers(spec):
            mounted = set()
            for mount in container["volumeMounts"]:
                for source in volumes.get(mount["name"], {}).get("projected", {}).get("sources", []):
                    for kind in source.values():
                        mounted |= {f"{mount['mountPath']}/{item['path']}" for item in kind["items"]}
            for entry in container.get("env", ()):
                if entry["name"].endswith("_FILE") and entry["value"].startswith("/etc/"):
                    is_for_reconcilers = entry["name"].startswith("FLOWPLANE_CA_")
                    if not is_for_reconcilers or component in ("worker", "clock"):
                        assert entry["value"] in mounted, (component, entry["name"])


def test_output_contains_no_secrets(objects: list[Object]) -> None:
    assert "Secret" not in {obj["kind"] for obj in objects}
    for _, spec in pods(objects):
        for container in containers(spec):
            assert all("valueFrom" not in entry for entry in container.get("env", ()))


def test_each_pod_reads_only_the_secrets_it_needs(objects: list[Object]) -> None:
    roles = {"web": {"app"}, "worker": {"system"}, "clock": {"system"}, "watch": {"system"}}
    roles |= {"migration": {"owner", "system"}, "trial-postgres": {"owner", "app", "system"}, "trial-redis": set()}
    for component, spec in pods(objects):
        read = secrets(spec)
        databases = {name.removeprefix("flowplane-database-") for name in read if "database" in name}
        assert databases == roles[component]
        is_reconciler = component in ("worker", "clock")
        authority = read.get("flowplane-authority", set())
        assert ("tls.key" in authority) is is_reconciler
        assert ("tls.crt" in authority) is (is_reconciler or component == "web")
        assert "flowplane-backup-store" not in read or is_reconciler or component == "web"
        assert "flowplane-oidc" not in read or component == "web"
        assert "flowplane-stripe" not in read or component in ("web", "clock")


@pytest.mark.parametrize("web_secret", ["", "fewer-rights"])
def test_web_gets_the_backup_store_with_its_own_keys_if_it_has_any(helm: str, web_secret: str) -> None:
    store = {"enabled": True, "endpoint": "https://store.example", "bucket": "engines", "webSecret": web_secret}
    region = {"values": {"backupStore": {"network": {"cidr": "198.51.100.7/32"}}}}
    objects = render(helm, external(backupStore=store, region=region, networkPolicy={"enabled": False}))

    (web,) = pod(objects, "web")["containers"]
    assert {"name": "FLOWPLANE_BACKUP_S3_BUCKET", "value": "engines"} in web["env"]
    shared = "flowplane-backup-store"
    assert secrets(pod(objects, "web")).keys() & {shared, "fewer-rights"} == {web_secret or shared}
    assert secrets(pod(objects, "worker")).keys() & {shared, "fewer-rights"} == {shared}


def test_the_operators_second_factor_can_be_switched_off(helm: str) -> None:
    (web,) = pod(render(helm, external(signIn={"operatorMfa": False})), "web")["containers"]
    assert {"name": "FLOWPLANE_OPERATOR_MFA", "value": "off"} in web["env"]


def test_migration_runs_first_and_alone_uses_the_owner_role(objects: list[Object]) -> None:
    spec = pod(objects, "migration")
    (migrate,), (bootstrap,) = spec["initContainers"], spec["containers"]
    assert migrate["command"] == ["python", "manage.py", "migrate", "--no-input"]
    assert bootstrap["command"][:3] == ["python", "manage.py", "bootstrap"]
    assert {mount["name"] for mount in migrate["volumeMounts"]} == {"settings-owner", "tmp"}
    assert {mount["name"] for mount in bootstrap["volumeMounts"]} == {"settings-system", "tmp"}
    for component, other in pods(objects):
        if component in ("web", "worker", "clock", "watch"):
            (wait,) = other["initContainers"]
            assert "migrate --check" in wait["command"][-1]
            assert wait["image"] == other["containers"][0]["image"], "old code knows nothing of new migrations"
            assert wait["env"] == other["containers"][0]["env"]


def test_new_image_tag_changes_the_job_name(rendered: dict[str, list[Object]], helm: str) -> None:
    def name(objects: list[Object]) -> str:
        (job,) = (obj for obj in objects if obj["kind"] == "Job")
        return str(job["metadata"]["name"])

    same = render(helm, external(web={"replicas": 5}))
    other = render(helm, external(image={"tag": "next"}))
    assert name(same) == name(rendered["external"]) != name(other)


def test_probes_check_progress(objects: list[Object]) -> None:
    for component in ("worker", "clock", "watch"):
        spec = pod(objects, component)
        (container,) = spec["containers"]
        file = {entry["name"]: entry["value"] for entry in container["env"]}["FLOWPLANE_PULSE_FILE"]
        for probe in ("startupProbe", "livenessProbe"):
            command = container[probe]["exec"]["command"]
            assert command[:4] == ["python", "-I", "/srv/flowplane/common/pulse.py", file]
            assert float(command[4]) >= 60
        assert any(file.startswith(f"{mount['mountPath']}/") for mount in container["volumeMounts"])
    (web,) = pod(objects, "web")["containers"]
    for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
        request = web[probe]["httpGet"]
        assert request["path"] == "/healthz", "installation-wide problems must not take web offline"
        assert request["httpHeaders"] == [{"name": "Host", "value": "flowplane.example"}], "Django refuses other names"
        assert "flowplane.example" in {entry["name"]: entry["value"] for entry in web["env"]}["FLOWPLANE_ALLOWED_HOSTS"]


def test_grace_periods_allow_a_clean_shutdown(objects: list[Object]) -> None:
    web = pod(objects, "web")
    command = web["containers"][0]["command"]
    graceful_timeout = int(command[command.index("--graceful-timeout") + 1])
    pre_stop = int(web["containers"][0]["lifecycle"]["preStop"]["exec"]["command"][1])
    assert pre_stop + graceful_timeout < web["terminationGracePeriodSeconds"] <= 30
    for component in ("worker", "clock"):
        assert pod(objects, component)["terminationGracePeriodSeconds"] == 30


def test_rollout_keeps_web_available_and_never_runs_two_watch_processes(objects: list[Object]) -> None:
    for name in ("web", "worker", "clock"):
        spec = get_object(objects, "Deployment", name)["spec"]
        assert spec["strategy"] == {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}}
        budgets = [obj for obj in objects if obj["kind"] == "PodDisruptionBudget"]
        assert (name in {obj["metadata"]["name"] for obj in budgets}) is (spec["replicas"] > 1)
    watch = get_object(objects, "Deployment", "watch")["spec"]
    assert (watch["replicas"], watch["strategy"]) == (1, {"type": "Recreate"})


def test_selectors_match_their_pods(objects: list[Object]) -> None:
    pod_labels = {
        component: obj["spec"]["template"]["metadata"]["labels"]
        for obj in objects
        if obj["kind"] in ("StatefulSet", "Deployment", "Job")
        for component in [obj["spec"]["template"]["metadata"]["labels"]["app.kubernetes.io/component"]]
    }
    for obj in objects:
        if obj["kind"] == "Service":
            assert obj["spec"]["selector"].items() <= pod_labels[obj["metadata"]["name"]].items()
        elif obj["kind"] in ("StatefulSet", "Deployment", "PodDisruptionBudget"):
            selector = obj["spec"]["selector"]["matchLabels"]
            assert selector.items() <= pod_labels[selector["app.kubernetes.io/component"]].items()


def permissions_of(role: Object) -> dict[str, set[str]]:
    verbs: dict[str, set[str]] = {}
    for rule in role["rules"]:
        is_log = "pods/log" in rule["resources"]
        assert rule.keys() == {"apiGroups", "resources", "verbs", *(["resourceNames"] if is_log else [])}
        if is_log:
            assert all(node_of({"metadata": {"name": name}}) is not None for name in rule["resourceNames"])
        for resource in rule["resources"]:
            assert resource not in verbs
            verbs[resource] = set(rule["verbs"])
    return verbs


def test_chart_grants_exactly_the_used_permissions(rendered: dict[str, list[Object]]) -> None:
    objects = rendered["external"]
    assert permissions_of(get_object(objects, "ClusterRole", "flowplane-flowplane-engines")) == USED_PERMISSIONS
    assert permissions_of(get_object(objects, "ClusterRole", "flowplane-flowplane-watch")) == {
        key: {"list", "watch"} for key in READ_BY_WATCH
    }
    assert permissions_of(get_object(objects, "ClusterRole", "flowplane-flowplane-logs")) == {"pods/log": {"get"}}
    for name, accounts in (("engines", ["worker", "clock"]), ("logs", ["clock"]), ("watch", ["watch"])):
        binding = get_object(objects, "ClusterRoleBinding", f"flowplane-flowplane-{name}")
        assert [subject["name"] for subject in binding["subjects"]] == accounts
        assert binding["roleRef"]["name"] == binding["metadata"]["name"]
    for name, extra in (("everything", ("ingresses",)), ("tls-route", ("tlsroutes", "servicemonitors"))):
        engines = permissions_of(get_object(rendered[name], "ClusterRole", "flowplane-flowplane-engines"))
        assert engines == USED_PERMISSIONS | {key: {"list", "create", "patch", "delete"} for key in extra}
        watch = permissions_of(get_object(rendered[name], "ClusterRole", "flowplane-flowplane-watch"))
        assert watch == {key: {"list", "watch"} for key in (*READ_BY_WATCH, *extra)}


def test_guide_lists_exactly_the_used_permissions() -> None:
    guide = permissions_of(yaml.safe_load(REGION_RIGHTS.read_text()))
    watched = {key: verbs | ({"watch"} if key in READ_BY_WATCH else set()) for key, verbs in USED_PERMISSIONS.items()}
    assert guide == watched | {"pods/log": {"get"}, "ingresses": {"list", "watch", "create", "patch", "delete"}}


def test_no_permission_allows_privilege_escalation(objects: list[Object]) -> None:
    for obj in objects:
        if obj["kind"] == "ClusterRole":
            for rule in obj["rules"]:
                given = {*rule["apiGroups"], *rule["resources"], *rule["verbs"]}
                assert not any("*" in word for word in given)
                assert not given & {"escalate", "bind", "impersonate", "deletecollection"}
                assert "update" not in rule["verbs"] or REPLACED.issuperset(rule["resources"])
                assert not given & {"rbac.authorization.k8s.io", "pods/exec", "serviceaccounts/token", "nodes"}


def test_only_pods_that_call_kubernetes_get_a_token(objects: list[Object]) -> None:
    bound = {subject["name"] for obj in objects if obj["kind"] == "ClusterRoleBinding" for subject in obj["subjects"]}
    for obj in objects:
        if obj["kind"] == "ServiceAccount":
            assert obj["automountServiceAccountToken"] is False
    for component, spec in pods(objects):
        assert spec["serviceAccountName"] == ("trial" if component.startswith("trial-") else component)
        get_object(objects, "ServiceAccount", spec["serviceAccountName"])
        has_token = spec["automountServiceAccountToken"]
        assert has_token is False or component in ("worker", "clock", "watch")
        assert has_token or component not in bound


def test_remote_regions_use_only_their_kubeconfigs(rendered: dict[str, list[Object]]) -> None:
    objects = rendered["other-clusters"]
    assert not [obj for obj in objects if obj["kind"] in CLUSTER_SCOPED]
    for component, spec in pods(objects):
        assert spec["automountServiceAccountToken"] is False
        mounted = {mount["mountPath"] for container in spec["containers"] for mount in container["volumeMounts"]}
        assert ("/etc/kubeconfigs" in mounted) is (component in ("worker", "clock", "watch"))


def matches(selector: Object, labels: dict[str, str]) -> bool:
    if not selector.get("matchLabels", {}).items() <= labels.items():
        return False
    return all(labels.get(term["key"]) in term["values"] for term in selector.get("matchExpressions", ()))


def test_network_policies_allow_only_required_traffic(rendered: dict[str, list[Object]]) -> None:
    for name in set(ALL) - {"open-network"}:
        objects = rendered[name]
        policies = [obj for obj in objects if obj["kind"] == "NetworkPolicy"]
        closed = get_object(objects, "NetworkPolicy", "default-deny")["spec"]
        policies.remove(get_object(objects, "NetworkPolicy", "outbound"))  # see the next test
        assert closed.keys() == {"podSelector", "policyTypes"}
        reach: dict[str, set[int]] = {}
        for component, _ in pods(objects):
            labels = {"app.kubernetes.io/name": "flowplane", "app.kubernetes.io/instance": RELEASE}
            labels["app.kubernetes.io/component"] = component
            assert matches(closed["podSelector"], labels)
            reach[component] = set()
            for policy in policies:
                if matches(policy["spec"]["podSelector"], labels):
                    for rule in policy["spec"].get("egress", ()):
                        assert rule["to"]
                        reach[component] |= {port["port"] for port in rule["ports"]}
        store = {443} if name == "everything" else set()
        stores, outside = {53, 5353, 5432, 6379}, {587, 6443}
        provider = {443} if name == "sign-in" else set()
        stripe = {443} if name == "stripe" else set()
        assert reach["web"] == stores | provider | store | stripe, "web is exposed, so it may reach only what it needs"
        assert reach["worker"] == stores | outside | store
        assert reach["clock"] == reach["worker"] | stripe | {8000}
        assert reach["watch"] == stores | {6443}
        assert reach["migration"] == {53, 5353, 5432}
        assert all(reach[component] == {53, 5353} for component in reach if component.startswith("trial-"))
        opened = {obj["metadata"]["name"] for obj in policies if "ingress" in obj["spec"]}
        assert opened == {"web", "status-web"} | ({"trial-postgres", "trial-redis"} if name == "trial" else set())


def test_web_and_clock_may_reach_the_addresses_that_flowplane_accepts(rendered: dict[str, list[Object]]) -> None:
    policy = get_object(rendered["external"], "NetworkPolicy", "outbound")["spec"]
    assert [term["values"] for term in policy["podSelector"]["matchExpressions"]] == [["web", "clock"]]
    (rule,) = policy["egress"]
    assert rule["ports"] == [{"port": 443, "protocol": "TCP"}]
    assert {it for peer in rule["to"] for it in peer["ipBlock"]["except"]} == set(map(str, addresses._NOT_PUBLIC))


@pytest.mark.parametrize("ports", [{"port": 8443}, {"port": 30000, "endPort": 32767}])
def test_only_web_may_reach_the_engines(helm: str, ports: Values) -> None:
    peers = [{"ipBlock": {"cidr": "198.51.100.44/32"}}]
    objects = render(helm, external(networkPolicy={"engines": {"peers": peers, **ports}}))
    policy = get_object(objects, "NetworkPolicy", "engines")["spec"]
    assert policy["egress"] == [{"to": peers, "ports": [{**ports, "protocol": "TCP"}]}]
    assert [term["values"] for term in policy["podSelector"]["matchExpressions"]] == [["web"]]


def test_evaluation_databases_are_off_by_default(rendered: dict[str, list[Object]]) -> None:
    for name, objects in rendered.items():
        trials = [obj for obj in objects if obj["metadata"]["name"].startswith("trial")]
        assert bool(trials) is (name == "trial")


REFUSED: list[tuple[Values, str]] = [
    ({"image": {"repository": ""}}, "image.repository: is required."),
    ({"image": {"digest": "sha256:1"}}, "/image/digest"),
    ({"addresses": {"public": ""}}, "addresses.public: is required."),
    ({"addresses": {"public": "flowplane.example"}}, "/addresses/public"),
    ({"addresses": {"api": "https://x/path"}}, "/addresses/api"),
    ({"addresses": {"alsoAllowed": ["*"]}}, "/addresses/alsoAllowed"),
    ({"mail": {"from": "nobody"}}, "/mail/from"),
    ({"secrets": {"secretKey": "x"}}, "secretKey"),
    ({"secrets": {"existingSecret": ""}}, "/secrets/existingSecret"),
    ({"database": {"url": "postgresql://x"}}, "url"),
    ({"signIn": {"signUp": "domain"}}, "signIn.signUpDomains: is required"),
    ({"signIn": {"signUp": "open", "signUpDomains": ["corp.example"]}}, "signIn.signUp: is open, but"),
    ({"signIn": {"signUpDomains": ["*.corp.example"]}}, "/signIn/signUpDomains/0"),
    ({"signIn": {"oidc": {"enabled": True}}}, "signIn.oidc.issuer: is required"),
    ({"stripe": {"enabled": True}}, "networkPolicy.stripe.peers: is required"),
    ({"signIn": {"oidc": {"only": True}}}, "signIn.oidc.only: needs"),
    ({"signIn": {"oidc": {"clientSecret": "x"}}}, "clientSecret"),
    ({"signIn": {"oidc": OIDC}}, "networkPolicy.oidc.peers: is required"),
    ({"offering": "free"}, "/offering"),
    ({"region": {"slug": ""}}, "region.slug: is required."),
    ({"region": {"slug": "North Pole"}}, "/region/slug"),
    ({"region": {"domain": ""}}, "region.domain: is required."),
    ({"region": {"engineImage": ""}}, "region.engineImage: is required"),
    ({"region": {"engineImage": "camunda/zeebe"}}, "the previous default camunda/zeebe is not supported"),
    ({"web": {"image": "r.example/flowplane:1:1"}}, "/web/image"),
    ({"httpRoute": {"parentRefs": [{"name": "edge", "section": "https"}]}}, "'section'"),
    ({"scheduling": {"tolerations": [{"key": "a", "effect": "NoSchedul"}]}}, "/scheduling/tolerations/0/effect"),
    ({"web": {"replicas": 0}}, "/web/replicas"),
    ({"watch": {"replicas": 2}}, "replicas"),
    ({"worker": {"memoryMiB": 16}}, "/worker/memoryMiB"),
    ({"backupStore": {"enabled": True}}, "backupStore."),
    (
        {"backupStore": {"enabled": True, "endpoint": "https://s", "bucket": "b"}},
        "networkPolicy.backupStore.peers: is required",
    ),
    ({"ingress": {"enabled": True}}, "ingress: set className and tlsSecret."),
    ({"networkPolicy": {"webFrom": [{}]}}, "/networkPolicy/webFrom/0"),
    ({"networkPolicy": {"dns": []}}, "/networkPolicy/dns"),
    ({"networkPolicy": {"database": {"peers": []}}}, "networkPolicy.database.peers: is required"),
    ({"networkPolicy": {"broker": {"peers": []}}}, "networkPolicy.broker.peers: is required"),
    ({"networkPolicy": {"mail": {"peers": []}}}, "networkPolicy.mail.peers: is required"),
    ({"networkPolicy": {"kubernetesApi": {"peers": []}}}, "networkPolicy.kubernetesApi.peers: is required"),
    ({"networkPolicy": {"mail": {"port": 0}}}, "/networkPolicy/mail/port"),
    (
        {"networkPolicy": {"engines": {"peers": [{"ipBlock": {"cidr": "198.51.100.44/32"}}], "endPort": 80}}},
        "networkPolicy.engines.endPort: must be",
    ),
    ({"trial": {"postgres": {"enabled": "yes"}}}, "/trial/postgres/enabled"),
    ({"region": {"values": {"storge": {"className": "fast"}}}}, "storge"),
    ({"region": {"values": {"edge": {"kind": "route"}}}}, "/region/values/edge/kind"),
    ({"region": {"values": {"edge": {"kind": "tlsRoute"}}}}, "region.values.edge.tlsRoute: set gateway"),
    ({"region": {"values": {"namespace": {"create": True}}}}, "region.values.namespace.create: Flowplane sets"),
    ({"region": {"values": {"size": {"brokers": 3}}}}, "region.values.size.brokers: Flowplane sets"),
    ({"region": {"values": {"clusterSecret": {"existingSecret": "all"}}}}, "existingSecret: Flowplane sets"),
    ({"region": {"values": {"replicas": 0}}}, "region.values.replicas: Flowplane sets"),
    (
        {"backupStore": {"enabled": True, "endpoint": "https://s", "bucket": "b"}, "networkPolicy": {"enabled": False}},
        "region.values.backupStore.network.cidr: is required",
    ),
    ({"extraEnv": [{"name": "FLOWPLANE_SECRET_KEY", "value": "x"}]}, "FLOWPLANE_SECRET_KEY is already set"),
    ({"web": {"resources": {"limits": {"cpu": "50m"}}}}, "web.resources.limits.cpu: 50m is below"),
    ({"monitoring": {"serviceMonitor": {"enabled": True}}}, "needs secrets.withMetricsToken"),
    ({"trustedProxies": ["*"]}, "/trustedProxies/0"),
    ({"service": {"type": "NodePort"}}, "trustedProxies: is required"),
    ({"extraVolumeMounts": [{"name": "tmp", "mountPath": "/tmp/"}]}, "the path /tmp/ is already in use"),
    ({"region": {"values": {"extraEnvFrom": [{"secretRef": {"name": "flowplane"}}]}}}, "own Secret flowplane would"),
    *(
        ({"region": {"values": {"extraVolumes": [{"name": "a", **volume}]}}}, message)
        for volume, message in (
            ({"secret": {"secretName": "flowplane-oidc"}}, "own Secret flowplane-oidc"),
            ({"secret": {"secretName": "flowplane-authority"}}, "own Secret flowplane-authority"),
            ({"secret": {"secretName": "b", "defaultmode": 288}}, "defaultmode"),
            ({"persistentVolumeClaim": {"claimName": "b"}}, "a needs a claim"),
        )
    ),
    ({"nothing": 1}, "nothing"),
]


@pytest.mark.parametrize(
    ("overrides", "message"), REFUSED, ids=[json.dumps(overrides)[:60] for overrides, _ in REFUSED]
)
def test_invalid_values_are_rejected_by_name(helm: str, overrides: Values, message: str) -> None:
    result = run_helm(helm, "template", "x", str(CHART), "--namespace", NAMESPACE, values=external(**overrides))
    assert result.returncode != 0, result.stdout
    assert message in result.stderr


def test_values_file_lists_every_value() -> None:
    text = (CHART / "values.yaml").read_text()
    schema = json.loads((CHART / "values.schema.json").read_text())

    def compare(values: Any, part: Any, path: str) -> None:
        if "properties" not in part:
            return
        assert part["additionalProperties"] is False, path
        assert set(values) == set(part["properties"]), path
        for name, value in values.items():
            compare(value, part["properties"][name], f"{path}.{name}")

    compare(yaml.safe_load(text), schema, "")


def test_ignored_values_are_accepted(helm: str) -> None:
    """Guarantee: values written for an earlier chart keep working."""
    ignored = {"offering": "commercial", "secrets": {"withLicense": True}, "region": {"edgeRestPort": 8443}}
    assert render(helm, external(**ignored)) == render(helm, EXTERNAL)
    assert find_ignored_values(helm, CHART, external(**ignored)) == [
        "offering",
        "secrets.withLicense",
        "region.edgeRestPort",
    ]
    assert find_ignored_values(helm, CHART, EXTERNAL) == []


BACKUP: Values = {"enabled": True, "recipients": ["age1" + "q" * 58], "existingClaim": "files"}


@pytest.mark.parametrize(("values", "policy_count"), [(EXTERNAL, 1), (TRIAL, 2)], ids=["external", "trial"])
def test_scheduled_backup_has_the_owner_role_the_authority_and_the_database(
    helm: str, values: Values, policy_count: int
) -> None:
    objects = render(helm, values | {"backup": BACKUP})
    template = get_object(objects, "CronJob", "backup")["spec"]["jobTemplate"]["spec"]["template"]
    spec = template["spec"]
    read = secrets(spec)
    assert {name for name in read if "database" in name} == {"flowplane-database-owner"}
    assert read["flowplane-authority"] == {"tls.crt", "tls.key"}
    assert {"name": "backups", "persistentVolumeClaim": {"claimName": "files"}} in spec["volumes"]
    assert spec["containers"][0]["command"][-1] == f"--recipient={BACKUP['recipients'][0]}"
    assert spec["automountServiceAccountToken"] is False
    component = template["metadata"]["labels"]["app.kubernetes.io/component"]
    policies = [obj for obj in objects if obj["kind"] == "NetworkPolicy" and component in strings(obj["spec"])]
    assert len(policies) == policy_count
    assert all("5432" in strings(policy["spec"]) for policy in policies)


def backup_pod(helm: str, values: Values, **backup: str) -> Object:
    job = get_object(render(helm, values | {"backup": BACKUP | backup}), "CronJob", "backup")
    return job["spec"]["jobTemplate"]["spec"]["template"]["spec"]


def test_backup_uses_the_programs_of_the_trial_server_or_of_the_named_image(helm: str) -> None:
    server = get_object(render(helm, TRIAL), "StatefulSet", "trial-postgres")["spec"]["template"]["spec"]
    assert backup_pod(helm, TRIAL)["initContainers"][0]["image"] == server["containers"][0]["image"]
    assert "POSTGRES_BIN" not in str(backup_pod(helm, EXTERNAL))
    own = {"extraEnv": [{"name": "FLOWPLANE_POSTGRES_BIN", "value": "/opt/postgres"}]}
    assert "initContainers" not in backup_pod(helm, TRIAL | own)

    spec = backup_pod(helm, EXTERNAL | {"global": {"imageRegistry": "mirror.example"}}, postgresImage="postgres:18")
    (copy,), (backup,) = spec["initContainers"], spec["containers"]
    (mount,) = copy["volumeMounts"]
    assert copy["image"] == "mirror.example/postgres:18"
    assert copy["command"][-2:] == ["copy-postgres", mount["mountPath"]]
    assert mount | {"readOnly": True} in backup["volumeMounts"]
    assert {"name": "FLOWPLANE_POSTGRES_BIN", "value": f"{mount['mountPath']}/bin"} in backup["env"]


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"postgresImage": "postgres:17:1"}, "/backup/postgresImage"),
        ({"recipients": []}, "backup.recipients: is required"),
        ({"recipients": ["AGE-SECRET-KEY-1"]}, "/backup/recipients/0"),
        ({"existingClaim": ""}, "backup.existingClaim: is required"),
    ],
)
def test_incomplete_backup_values_are_rejected(helm: str, change: Values, message: str) -> None:
    result = run_helm(helm, "template", RELEASE, str(CHART), values=external(backup=BACKUP | change))
    assert result.returncode != 0
    assert message in result.stderr


def test_the_values_in_the_installation_guide_are_accepted(helm: str) -> None:
    guide = (CHECKOUT / "docs/admin/install-kubernetes.md").read_text()
    values = yaml.safe_load(re.search(r"```yaml\n(.*?)```", guide, re.DOTALL)[1])
    assert {"Deployment", "Ingress"} <= {obj["kind"] for obj in render(helm, values)}


def test_regions_stores_and_a_cloud_identity_need_no_shared_key(helm: str) -> None:
    store = {"enabled": True, "endpoint": "https://store.example", "bucket": "engines", "identity": True}
    store |= {"regionsSecret": "stores", "webRegionsSecret": "fewer-rights"}
    region = {"values": {"backupStore": {"network": {"cidr": "198.51.100.7/32"}}}}
    objects = render(helm, external(backupStore=store, region=region, networkPolicy={"enabled": False}))

    for component, secret in (("web", "fewer-rights"), ("clock", "stores")):
        spec = pod(objects, component)
        assert secrets(spec).keys() & {"flowplane-backup-store", "stores", "fewer-rights"} == {secret}
        names = {entry["name"] for entry in spec["containers"][0]["env"]}
        assert names >= {"FLOWPLANE_REGION_STORES_FILE", "FLOWPLANE_BACKUP_S3_IDENTITY"}
