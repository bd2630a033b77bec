"""Drift is repaired while nodes wait for their restart, whether or not another one stays down."""

import json
from dataclasses import replace

import pytest

from provisioning.backends.kubernetes import observation, observer
from tests.provisioning.backends.contract import await_observed, with_retries
from tests.provisioning.backends.contract_harnesses import new_cluster, reconcile_fully
from tests.provisioning.backends.kubernetes_faults import find_volume
from tests.provisioning.backends.kubernetes_harness import REPLICATED, SMALL, KubernetesHarness, make_settings

pytestmark = pytest.mark.kubernetes


def make_unschedulable(namespace, node_id):
    term = {"matchExpressions": [{"key": "no-such-label", "operator": "Exists"}]}
    change = json.dumps({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}})
    namespace.cluster.kubectl("patch", "pv", find_volume(namespace, node_id)["metadata"]["name"], "-p", change)
    namespace.delete_pod(f"engine-{node_id}")


@pytest.mark.parametrize(("size", "down_node"), [(REPLICATED, 2), (REPLICATED, None), (SMALL, None)])
def test_a_deleted_policy_comes_back_and_the_template_stays(kubernetes, tmp_path, monkeypatch, size, down_node):
    monkeypatch.setattr(observation, "LATE_SECONDS", 0)
    monkeypatch.setattr(observer, "COMPARE_LATE_SECONDS", 0)
    harness = KubernetesHarness(make_settings(kubernetes, tmp_path), kubernetes)
    with new_cluster(harness, size=size) as running:
        reconcile_fully(harness, running)
        namespace = harness.namespace(running)
        before = namespace.get("statefulset/engine")["spec"]
        if down_node is not None:
            make_unschedulable(namespace, down_node)
        restarted = replace(running, requested_restarts=1)
        namespace.kubectl("delete", "networkpolicy/default-deny")
        await_observed(harness.backend, restarted, lambda observed: "default-deny" in observed.drift)

        with_retries(harness.backend.repair, restarted, fencing_token=harness.next_token())

        assert namespace.get("networkpolicy/default-deny")
        assert harness.backend.observe(restarted).drift == ""
        assert namespace.get("statefulset/engine")["spec"] == before
