"""The Flowplane chart on a real API server: its accounts can manage engines and nothing else."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from uuid import uuid4

import pytest

from provisioning.models.self_tests import generate_test_id
from tests.charts import cases
from tests.charts.cases import Object, run_helm
from tests.charts.dry_run import assert_stored_unchanged
from tests.charts.product_cases import ALL, CHART, EXTERNAL, NAMESPACE, RELEASE, render_case
from tests.charts.product_objects import READ_BY_WATCH, USED_PERMISSIONS
from tests.kubernetes import KubectlError, Kubernetes, eventually

pytestmark = pytest.mark.kubernetes

ENGINE = cases.NAMESPACE
FOREIGN_NAMESPACE = "unrelated"
SYSTEM_NAMESPACE = "flowplane-system"
MANAGED_LABELS = {"app.kubernetes.io/managed-by": "flowplane", "flowplane.dev/cluster": cases.CLUSTER_ID}
RESTRICTED = {"pod-security.kubernetes.io/enforce": "restricted"}
KINDS = (
    *(
        ("", resource)
        for resource in ("namespaces", "pods", "pods/proxy", "pods/exec", "secrets", "configmaps", "events", "nodes")
    ),
    *(
        ("", resource)
        for resource in ("persistentvolumeclaims", "services", "serviceaccounts", "serviceaccounts/token")
    ),
    *(("apps", resource) for resource in ("statefulsets", "deployments", "daemonsets")),
    ("batch", "jobs"),
    ("policy", "poddisruptionbudgets"),
    ("networking.k8s.io", "networkpolicies"),
    ("networking.k8s.io", "ingresses"),
    ("rbac.authorization.k8s.io", "clusterroles"),
)
VERBS = ("get", "list", "watch", "create", "patch", "update", "delete", "deletecollection", "escalate", "bind")
REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
POLICY_MESSAGE = "namespaces of engine clusters only"
SERVER_SIDE = ("--server-side", "--validate=false", "--field-manager=flowplane", "--force-conflicts", "-f", "-")


@dataclass(frozen=True)
class Account:
    """A Flowplane service account, impersonated through kubectl."""

    cluster: Kubernetes
    name: str

    @property
    def user(self) -> str:
        return f"system:serviceaccount:{NAMESPACE}:{self.name}"

    def kubectl(self, *arguments: str, objects: str = "") -> str:
        return self.cluster.kubectl(f"--as={self.user}", *arguments, objects=objects)

    def apply(self, namespace: str, *objects: Object) -> str:
        """Apply the objects server-side, as Flowplane does."""
        return self.kubectl("apply", "-n", namespace, *SERVER_SIDE, objects="".join(map(json.dumps, objects)))

    def allowed(self, kinds: Iterable[tuple[str, str]], verbs: Iterable[str]) -> dict[tuple[str, str], bool]:
        """Return whether RBAC allows each (resource, verb). The admission policy is not consulted."""

        def is_allowed(*check: str) -> bool:
            review = self.cluster.api.request("POST", REVIEWS, _build_access_review(*check), Impersonate_User=self.user)
            return review["status"]["allowed"]

        return {(resource, verb): is_allowed(group, resource, verb) for group, resource in kinds for verb in verbs}

    def refusal(self, *arguments: str, objects: str = "") -> str:
        """Run a kubectl command that must fail, and return its error."""
        with pytest.raises(KubectlError) as caught:
            self.kubectl(*arguments, objects=objects)
        return str(caught.value)


def _build_access_review(group: str, resource: str, verb: str) -> Object:
    kind, _, part = resource.partition("/")
    attributes = {"group": group, "resource": kind, "subresource": part, "verb": verb, "namespace": "default"}
    return {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": attributes},
    }


def namespace_named(name: str, **labels: str) -> Object:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": dict(labels)}}


def config_map(name: str, value: str = "1") -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"value": value}}


def remove(cluster: Kubernetes, *namespaces: str) -> None:
    cluster.kubectl("delete", "namespace", "--ignore-not-found", "--wait=true", "--timeout=240s", *namespaces)


@pytest.fixture(scope="module")
def installed(kubernetes: Kubernetes, helm: str) -> Iterator[Kubernetes]:
    """The installed release and its permissions. Its pods do not need to run."""
    flags = ("--kubeconfig", str(kubernetes.kubeconfig), "--namespace", NAMESPACE)
    run_helm(helm, "uninstall", RELEASE, *flags)
    remove(kubernetes, NAMESPACE, FOREIGN_NAMESPACE, SYSTEM_NAMESPACE, ENGINE)
    kubernetes.apply(json.dumps(namespace_named(NAMESPACE, **RESTRICTED)))
    kubernetes.apply(json.dumps(namespace_named(FOREIGN_NAMESPACE)))
    result = run_helm(helm, "install", RELEASE, str(CHART), *flags, values=EXTERNAL)
    assert result.returncode == 0, result.stderr
    worker = Account(kubernetes, "worker")
    probe = json.dumps(config_map("probe"))
    # The roles and the policy take a moment to apply. Until then, the error comes from RBAC.
    assert eventually(
        lambda: (
            POLICY_MESSAGE
            in output_or_error(
                worker, "create", "--validate=false", "--dry-run=server", "-n", "default", "-f", "-", objects=probe
            )
        )
    )
    yield kubernetes
    run_helm(helm, "uninstall", RELEASE, *flags)
    remove(kubernetes, NAMESPACE, FOREIGN_NAMESPACE, SYSTEM_NAMESPACE, ENGINE)


def output_or_error(account: Account, *arguments: str, objects: str = "") -> str:
    """Return kubectl's output, or its error if it fails."""
    try:
        return account.kubectl(*arguments, objects=objects)
    except KubectlError as refused:
        return str(refused)


@pytest.fixture(scope="module")
def worker(installed: Kubernetes) -> Account:
    return Account(installed, "worker")


@pytest.fixture(scope="module")
def engine(worker: Account) -> Account:
    """The worker account, after it has created an engine namespace."""
    manifest = json.dumps(namespace_named(ENGINE, **MANAGED_LABELS, **RESTRICTED))
    worker.kubectl("create", "--validate=false", "-f", "-", objects=manifest)
    return worker


@pytest.mark.parametrize("name", ALL)
def test_server_stores_objects_unchanged(installed: Kubernetes, helm: str, name: str) -> None:
    assert_stored_unchanged(installed, render_case(helm, name), "helm")


def test_admission_policy_passes_type_checking(installed: Kubernetes) -> None:
    policy = installed.get("validatingadmissionpolicy", f"flowplane-{NAMESPACE}-confined")
    assert eventually(
        lambda: "typeChecking" in installed.get("validatingadmissionpolicy", policy["metadata"]["name"])["status"]
    )
    checked = installed.get("validatingadmissionpolicy", policy["metadata"]["name"])["status"]["typeChecking"]
    assert not checked.get("expressionWarnings"), checked


def test_accounts_have_exactly_the_used_permissions(installed: Kubernetes, worker: Account) -> None:
    for account, permissions in (
        (worker, USED_PERMISSIONS),
        (Account(installed, "clock"), USED_PERMISSIONS),
        (Account(installed, "watch"), {kind: {"list", "watch"} for kind in READ_BY_WATCH}),
    ):
        for (resource, verb), is_allowed in account.allowed(KINDS, VERBS).items():
            assert is_allowed is (verb in permissions.get(resource, ())), (account.name, verb, resource)


def test_only_the_clock_reads_logs_and_only_those_of_engines(installed: Kubernetes) -> None:
    for name, pod, error in (
        ("clock", "engine-98", "NotFound"),
        ("clock", "engine-cell2-3", "NotFound"),
        ("clock", "web", "Forbidden"),
        ("worker", "engine-0", "Forbidden"),
    ):
        assert error in Account(installed, name).refusal("get", "--raw", f"/api/v1/namespaces/default/pods/{pod}/log")


@pytest.mark.parametrize("name", ["web", "migration"])
def test_other_accounts_have_no_permissions(installed: Kubernetes, name: str) -> None:
    account = Account(installed, name)
    assert not any(account.allowed(KINDS, VERBS).values())


def test_an_engine_is_applied_changed_and_removed(engine: Account, helm: str) -> None:
    objects = [obj for obj in cases.render_case(helm, "managed") if obj["kind"] != "Namespace"]
    for _ in range(2):
        engine.apply(ENGINE, *objects)
    engine.kubectl("patch", "statefulset", "engine", "-n", ENGINE, "--type=merge", "-p", '{"spec":{"replicas":0}}')
    raised = '{"metadata":{"annotations":{"flowplane.dev/epoch":"7"}}}'
    engine.kubectl("patch", "namespace", ENGINE, "--type=merge", "-p", raised)
    for scope in (f"--namespace={ENGINE}", "-A"):
        engine.kubectl("get", "pods,persistentvolumeclaims,jobs,events,secrets", scope)
    engine.kubectl("delete", "service", "gateway", "-n", ENGINE)


def test_system_namespace_accepts_only_config_maps(worker: Account) -> None:
    worker.kubectl(
        "create",
        "--validate=false",
        "-f",
        "-",
        objects=json.dumps(namespace_named(SYSTEM_NAMESPACE, app="region-state")),
    )
    worker.apply(SYSTEM_NAMESPACE, config_map("register"))
    worker.apply(SYSTEM_NAMESPACE, config_map("register", "2"))
    worker.kubectl("delete", "configmap", "register", "-n", SYSTEM_NAMESPACE)
    worker.apply(SYSTEM_NAMESPACE, config_map("fences"))
    secret = json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "taken"}})
    assert "ConfigMaps to flowplane-system" in worker.refusal(
        "create", "--validate=false", "-n", SYSTEM_NAMESPACE, "-f", "-", objects=secret
    )


@pytest.mark.parametrize("target", ["default", "kube-system", FOREIGN_NAMESPACE, NAMESPACE])
def test_writes_to_other_namespaces_are_denied(worker: Account, target: str) -> None:
    new = json.dumps(config_map("ours"))
    assert POLICY_MESSAGE in worker.refusal("create", "--validate=false", "-n", target, "-f", "-", objects=new)
    assert POLICY_MESSAGE in worker.refusal("delete", "configmap", "kube-root-ca.crt", "-n", target, "--wait=false")
    assert POLICY_MESSAGE in worker.refusal(
        "patch", "configmap", "kube-root-ca.crt", "-n", target, "--type=merge", "-p", '{"data":{"a":"b"}}'
    )


def test_unmanaged_namespaces_cannot_be_changed(worker: Account, installed: Kubernetes) -> None:
    unprefixed = json.dumps(namespace_named("mine", **MANAGED_LABELS, **RESTRICTED))
    assert POLICY_MESSAGE in worker.refusal("create", "--validate=false", "-f", "-", objects=unprefixed)
    assert POLICY_MESSAGE in worker.refusal("delete", "namespace", FOREIGN_NAMESPACE, "--wait=false")
    foreign = "fp-unmanaged"
    installed.apply(json.dumps(namespace_named(foreign, **RESTRICTED)))
    try:
        assert "managed by flowplane" in worker.refusal("delete", "namespace", foreign, "--wait=false")
        claim = json.dumps({"metadata": {"labels": MANAGED_LABELS}})
        assert "managed by flowplane" in worker.refusal("patch", "namespace", foreign, "--type=merge", "-p", claim)
    finally:
        installed.kubectl("delete", "namespace", foreign, "--wait=false")


def test_an_engines_namespace_stays_restricted(engine: Account) -> None:
    for level in ('"privileged"', "null"):
        change = f'{{"metadata":{{"labels":{{"pod-security.kubernetes.io/enforce":{level}}}}}}}'
        assert "restricted" in engine.refusal("patch", "namespace", ENGINE, "--type=merge", "-p", change)
    unrestricted = json.dumps(namespace_named("fp-open", **MANAGED_LABELS))
    assert "restricted" in engine.refusal("create", "--validate=false", "-f", "-", objects=unrestricted)


@pytest.mark.parametrize("owner", ["self-test", "team", "operator"])
def test_only_the_reclaim_policy_of_a_self_tests_volume_can_be_changed(worker: Account, owner: str) -> None:
    cluster_id = uuid4() if owner == "team" else generate_test_id()
    claim = {"namespace": f"fp-{cluster_id}", "name": "data-engine-0", "uid": str(uuid4())}
    name = "provided-disk" if owner == "operator" else f"pvc-{claim['uid']}"
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "csi": {"driver": "absent.example", "volumeHandle": name},
        "claimRef": claim,
        "persistentVolumeReclaimPolicy": "Retain",
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
    worker.cluster.apply(json.dumps(volume))

    def patch(metadata: Object, **changes: object) -> str:
        change = json.dumps({"metadata": metadata, "spec": {"persistentVolumeReclaimPolicy": "Delete", **changes}})
        return output_or_error(worker, "patch", "pv", name, "--dry-run=server", "--type=merge", "-p", change)

    refusal = "only if a self-test has created it"
    try:
        assert ("patched" if owner == "self-test" else refusal) in patch({})
        assert refusal in patch({}, claimRef={"namespace": FOREIGN_NAMESPACE})
        assert refusal in patch({}, claimRef=None)
        assert refusal in patch({"annotations": {"pv.kubernetes.io/provisioned-by": "another"}})
        assert refusal in patch({"finalizers": None})
    finally:
        worker.cluster.kubectl("delete", "pv", name)


def test_uninstall_keeps_engines_and_region_state(installed: Kubernetes, engine: Account, helm: str) -> None:
    """Must run last: it uninstalls the release that the other tests use."""
    engine.apply(ENGINE, config_map("mark"))
    flags = ("--kubeconfig", str(installed.kubeconfig), "--namespace", NAMESPACE)
    before = {name: {obj["kind"] for obj in list_objects(installed, name)} for name in (ENGINE, SYSTEM_NAMESPACE)}

    result = run_helm(helm, "uninstall", RELEASE, *flags)
    assert result.returncode == 0, result.stderr
    remove(installed, NAMESPACE)

    assert {
        name: {obj["kind"] for obj in list_objects(installed, name)} for name in (ENGINE, SYSTEM_NAMESPACE)
    } == before
    assert "StatefulSet" in before[ENGINE]
    assert "ConfigMap" in before[SYSTEM_NAMESPACE]
    assert not any(
        obj["metadata"]["name"].startswith(f"flowplane-{NAMESPACE}-")
        for kind in ("clusterroles", "clusterrolebindings", "validatingadmissionpolicies")
        for obj in installed.get(kind)["items"]
    )


def list_objects(cluster: Kubernetes, namespace: str) -> list[Object]:
    kinds = "statefulsets,services,secrets,configmaps,networkpolicies,serviceaccounts,resourcequotas"
    objects: list[Object] = cluster.get(kinds, "-n", namespace)["items"]
    return objects
