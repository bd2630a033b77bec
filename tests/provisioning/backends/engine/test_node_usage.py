"""What is read of a node's usage, from any release."""

import json
from types import SimpleNamespace
from uuid import uuid4

import pytest
from django.conf import settings

from provisioning.backends.engine.client import NodeResponse
from provisioning.backends.engine.usage import read_usage
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.objects.names import TIMELINE
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.local.client import MAX_RESPONSE_BYTES
from provisioning.domain.spec import ObservedUsage
from tests.provisioning.backends.apiserver import Reply, kubeconfig, scripted

STARTED = {"instances_started": [[490_000, 3]]}


def read(body, *, status=200, started_on=4):
    response = NodeResponse(status, json.dumps(body).encode())
    return read_usage(SimpleNamespace(request=lambda *_, **__: response), lambda: started_on)


def test_a_node_names_its_timeline_and_what_that_has_inherited():
    body = {**STARTED, "epoch": 2, "instances_inherited": [[490_000, 1]]}

    assert read(body) == ObservedUsage(2, {490_000: 3}, {490_000: 1})


def test_an_earlier_release_is_on_the_timeline_that_it_was_started_on():
    assert read(STARTED) == ObservedUsage(4, {490_000: 3}, None)
    assert read(STARTED, started_on=0) == ObservedUsage(0, {490_000: 3}, {})
    assert read(STARTED, started_on=None) is None


@pytest.mark.parametrize(
    ("pods", "usage"),
    [([{"metadata": {"annotations": {TIMELINE: "4"}}}], ObservedUsage(4, {490_000: 3}, None)), ([], None)],
)
def test_on_kubernetes_that_timeline_needs_only_the_permission_to_list_pods(tmp_path, pods, usage):
    allowed = {"/proxy/usage": Reply(body=STARTED), "metadata.name%3Dengine-1": Reply(body={"items": pods})}
    with scripted(Reply(403), by_path=allowed) as server:
        region = KubernetesSettings(
            "r", kubeconfig(tmp_path, server.port), settings.CHART, settings.CA_CERT_FILE, settings.CA_KEY_FILE
        )
        assert KubernetesBackend(region).read_usage(uuid4(), 1) == usage


@pytest.mark.parametrize("pairs", [None, "ab", [[1]], [[1, -1]], [[1, 2**63]], [["order 7", 1]], [[1, True]]])
def test_only_numbers_are_read(pairs):
    assert read({"instances_started": pairs}) is None


def test_a_node_that_is_not_ready_gives_nothing():
    assert read(STARTED, status=503) is None


def test_the_longest_response_is_read_whole():
    pairs = [[490_000 + hour, 10**9] for hour in range(10_000)]

    assert len(json.dumps({"instances_started": pairs, "instances_inherited": pairs})) < MAX_RESPONSE_BYTES
