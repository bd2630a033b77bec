"""What admission control does to Flowplane's own apply is no drift. Any later edit still is."""

import json
from uuid import UUID

import pytest

from provisioning.backends.kubernetes import admission, apply
from provisioning.backends.kubernetes.fence import FencedNamespace
from provisioning.backends.kubernetes.objects.drift import first_difference, first_policy_difference, key_of
from tests.provisioning.backends.apiserver import Reply, client_of, kubeconfig, scripted

FENCED = FencedNamespace(UUID(int=1), "fp-1", "u", "1", {}, is_new=True)


def stateful_set(replicas=1, tolerations=(), **changes):
    container = {
        "name": "engine",
        "image": "engine:1",
        "imagePullPolicy": "IfNotPresent",
        "env": [{"name": "OURS"}],
        "resources": {"requests": {"cpu": "200m"}},
    }
    pod = {"containers": [container | changes], "tolerations": [{"key": "ours"}, *tolerations]}
    spec = {"replicas": replicas, "template": {"spec": pod}}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "engine"}, "spec": spec}


def apply_once(folder, desired, stored):
    """Return the namespace's annotations after an apply that the server answers with `stored`."""
    with scripted(Reply(body=stored)) as server:
        apply.apply_objects(client_of(kubeconfig(folder, server.port)), FENCED, [desired])
    patches = [json.loads(request.body) for request in server.requests if "/namespaces/fp-1?" in request.path]
    return patches[0]["metadata"]["annotations"] if patches else {}


def find_drift(annotations, desired, stored):
    live = {key_of(desired): stored}
    return first_difference([desired], live, admission.find_admitted(annotations, [desired], live))


@pytest.mark.parametrize(
    "change",
    [
        {"resources": {"requests": {"cpu": "250m"}}},
        {"tolerations": [{"key": "theirs"}]},
        {"env": [{"name": "OURS"}, {"name": "THEIRS"}]},
        {"image": "mirror.example/engine:1"},
        {"imagePullPolicy": "Always"},
    ],
)
def test_the_servers_answer_counts_as_applied(tmp_path, change):
    desired = stateful_set()
    stored = stateful_set(**change)
    assert find_drift({}, desired, stored)

    annotations = apply_once(tmp_path, desired | {"metadata": {"name": "engine", "resourceVersion": "7"}}, stored)

    metadata = {"name": "engine", "resourceVersion": "9", "labels": {"their": "label"}}
    listed = {"metadata": metadata, "spec": stored["spec"], "status": {"readyReplicas": 1}}
    assert find_drift(annotations, desired, listed) == ""
    assert find_drift(annotations, desired, stateful_set(replicas=2, **change))
    assert find_drift(annotations, stateful_set(image="engine:2"), stored)


def test_a_changed_network_policy_stays_drift(tmp_path):
    desired = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": {}}
    stored = desired | {"spec": {"ingress": [{}]}}
    assert find_drift(apply_once(tmp_path, desired, stored), desired, stored)


def test_other_drift_does_not_hide_that_of_a_policy():
    policy = {"kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": {}}
    live = {key_of(stateful_set()): stateful_set(replicas=2)}
    assert first_policy_difference([stateful_set(), policy], live) == "NetworkPolicy deny is missing"
    assert first_policy_difference([stateful_set(), policy], live | {key_of(policy): policy}) == ""
