"""Real engines with the platforms' values, where the testbed imitates what those platforms do."""

import json
from dataclasses import replace

import pytest
import yaml

from provisioning.domain.spec import BackupRef, TaskState
from tests.charts.cases import merged
from tests.charts.installations import POD
from tests.charts.platforms.admission import RAISED_CPU, TOLERATION, VARIABLE, admitting
from tests.charts.product_cases import CHART
from tests.kubernetes import eventually
from tests.provisioning.backends.contract import converge
from tests.provisioning.backends.kubernetes_harness import KubernetesHarness, real_region
from tools.testbed.images import TOOLS

pytestmark = pytest.mark.kubernetes

# The namespace and the label of each pod. The last one has an agent's label in the wrong namespace.
CALLERS = {"gke": ("kube-system", "k8s-app"), "aks": ("kube-system", "app"), "other": ("default", "k8s-app")}


def read_region_values(platform):
    return yaml.safe_load((CHART / "platforms" / f"{platform}.yaml").read_text())["region"]["values"]


def test_a_cluster_is_backed_up_and_resized_while_admission_changes_its_pods(kubernetes, tmp_path):
    with real_region(kubernetes, tmp_path) as settings:
        values = merged(merged(settings.values, read_region_values("gke")), read_region_values("aks"))
        region = KubernetesHarness(replace(settings, values=values), kubernetes)
        desired = region.desired()
        namespace = region.namespace(desired)
        try:
            with admitting(namespace, tmp_path) as decisions:
                converge(region.backend, desired, region.next_token)
                with_backup = replace(desired, backup=BackupRef(desired.cluster_id, 1))
                converge(region.backend, with_backup, region.next_token, lambda seen: seen.backup is TaskState.DONE)
                larger = replace(desired, spec_generation=2, size=replace(desired.size, memory_mib=768))
                assert eventually(lambda: not region.backend.reserve(larger, [0], fencing_token=region.next_token()))
                converge(region.backend, larger, region.next_token)
                assert region.another_backend().observe(larger).drift == ""

            pod = namespace.get("pod", POD)["spec"]
            (engine,) = pod["containers"]
            assert engine["resources"]["requests"] == {"cpu": RAISED_CPU, "memory": "768Mi"}
            assert TOLERATION in pod["tolerations"]
            assert VARIABLE in engine["env"]
            assert any(name.startswith("reservation") for name, _ in decisions)
            assert all(is_admitted for _, is_admitted in decisions)
            probe = engine["livenessProbe"]["httpGet"]["path"]
            assert kubernetes.succeeds(
                "get", "--raw", f"/api/v1/namespaces/{namespace.name}/pods/{POD}:9600/proxy{probe}"
            )
        finally:
            kubernetes.kubectl("delete", "namespace", namespace.name, "--ignore-not-found", "--wait=false")


@pytest.fixture
def callers(kubernetes):
    """Idle pods like those through which a managed API server connects. Yields the namespace of each."""
    container = {"name": "agent", "image": TOOLS, "command": ["sleep", "infinity"]}
    namespaces = {}
    for name, (namespace, label) in CALLERS.items():
        metadata = {"name": name, "namespace": namespace, "labels": {label: "konnectivity-agent"}}
        spec = {"containers": [container], "terminationGracePeriodSeconds": 0}
        kubernetes.apply(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
        namespaces[name] = kubernetes.inside(namespace)
    for name, namespace in namespaces.items():
        namespace.kubectl("wait", "--for=condition=Ready", f"pod/{name}", "--timeout=240s")
    yield namespaces
    for name, namespace in namespaces.items():
        namespace.kubectl("delete", "pod", name, "--wait=false")


def test_only_the_platforms_own_agents_reach_the_management_port(tenant, callers):
    address = tenant.namespace.get("pod", POD)["status"]["podIP"]

    def find_answered():
        request = ("curl", "--fail", "--connect-timeout", "2", f"http://{address}:9600/status")
        return {name for name, namespace in callers.items() if namespace.can(name, *request)}

    try:
        tenant.apply(networkPolicy=read_region_values("gke")["networkPolicy"])
        assert eventually(lambda: find_answered() == {"gke"})
        tenant.apply(networkPolicy=read_region_values("aks")["networkPolicy"])
        assert eventually(lambda: find_answered() == {"aks"})
    finally:
        tenant.apply()
    assert eventually(lambda: not find_answered())
