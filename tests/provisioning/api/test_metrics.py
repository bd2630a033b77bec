"""A team's Prometheus finds its clusters, and reads their metrics from a real engine."""

import re

import pytest
from prometheus_client.parser import text_string_to_metric_families

from common.pools.errors import NoSlot, ShareUsedUp
from embedded.http_client import wait_for
from provisioning import services
from provisioning.models import Cluster
from tenants import tokens
from tenants.models import Credential
from tests.provisioning.rows import make_healthy
from tests.views import HOST, MODEL, view_engine
from tools.scratch import free_port

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db]

TARGETS = "/api/v1/metrics/targets"
OF_LOAD = {
    "bottleneck",
    "command_seconds",
    "sync_seconds",
    "cpu_ratio",
    "cpu_wait_ratio",
    "recent_refusals",
    "unmeasured_nodes",
}


@pytest.fixture
def client(bearer, alice):
    return bearer(alice, "clusters:read", "workflows:read")


def scrape(client):
    (target,) = client.get(TARGETS).json()
    response = client.get(target["labels"]["__metrics_path__"], headers={"Accept": "text/plain;version=0.0.4"})
    assert (response.status_code, response["Cache-Control"]) == (200, "no-store")
    samples = [it for family in text_string_to_metric_families(response.text) for it in family.samples]
    values = {(it.name.removeprefix("flowplane_cluster_"), *it.labels.values()): it.value for it in samples}
    assert len(values) == len(samples)
    return values


@pytest.mark.engine
def test_a_running_cluster_has_its_figures(client, cluster, view_engine):
    view_engine.serve(cluster)
    for number in range(12):  # more than the overview has
        view_engine.deploy(f"orders{number}")
    odd = MODEL.format(process_id="odd", revision=1).replace('type="odd"', 'type="注&quot;\\&#10;文"')
    view_engine.command("deployments", files={"resources": ("odd.bpmn", odd)})
    for process in ("orders0", "orders0", "odd"):
        view_engine.start(process)
    view_engine.fail_job("orders0")
    wait_for(lambda: view_engine.request("GET", "/view/v1/load").json()["periods"] or None, seconds=60, what="A sample")
    values = scrape(client)
    expected = {
        ("state", "running"): 1,
        ("active_instances",): 3,
        ("process_active_instances", "orders0"): 2,
        ("process_incidents", "orders0"): 1,
        ("process_called_incidents", "orders0"): 0,
        ("jobs", "ready", '注"\\\n文'): 1,
    }
    assert {key: values[key] for key in expected} == expected
    assert sum(key[0] == "process_incidents" for key in values) == 13
    assert values["node_memory_bytes",] > 0
    assert sum(value for key, value in values.items() if key[0] == "bottleneck") == 1
    Cluster.objects.update(release="1.6.0")
    # The costliest processes appear only with a later sample.
    lost = {key[0] for key in values.keys() - scrape(client).keys()} - {"process_cpu_seconds"}
    assert lost >= OF_LOAD
    assert {name[:5] for name in lost - OF_LOAD} == {"node_", "info"}


def test_a_cluster_that_does_not_answer_says_why(client, alice, cluster):
    def read_state():
        values = scrape(client)
        assert {key[0] for key in values} == {"state", "info", "available"}
        return [key[1] for key, value in values.items() if key[0] == "state" and value]

    tokens.ensure_signing_key()
    assert read_state() == ["starting"]
    make_healthy(cluster)
    Cluster.objects.update(endpoint_grpc=f"{HOST}:{free_port()}")
    assert read_state() == ["unreachable"]
    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    assert read_state() == ["suspended"]
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    assert read_state() == ["deleting"]


def test_tags_become_valid_labels_and_select_targets(client, cluster):
    Cluster.objects.update(tags={"cost-center": "1", "cost_center": "2", "a.b/c": "3", "部門": "4", "pci": ""})
    labels = client.get(TARGETS, {"tag": "pci"}).json()[0]["labels"]
    assert sum(bool(re.fullmatch("tag_[a-z0-9_]+", name)) for name in labels) == 5
    assert (labels["tag_cost_center"], labels["tag_a_b_c"], labels["tag_pci"]) == ("2", "3", "true")
    assert client.get(TARGETS, {"tag": "other"}).json() == []


def test_a_limited_credential_finds_and_reads_only_its_clusters(client, cluster):
    Credential.objects.update(limits={"clusters": [], "stages": ["prod"]})
    assert client.get(TARGETS).json() == []
    assert client.get(f"/api/v1/clusters/{cluster.pk}/view/metrics").status_code == 404


@pytest.mark.parametrize("refusal", [NoSlot, ShareUsedUp])
def test_a_cluster_that_cannot_be_asked_for_lack_of_a_slot_is_unreachable(client, cluster, monkeypatch, refusal):
    def refuse(*_, **__):
        raise refusal("There are too many calls.")

    tokens.ensure_signing_key()
    make_healthy(cluster)
    Cluster.objects.update(endpoint_grpc=f"{HOST}:{free_port()}")
    monkeypatch.setattr("common.pools.enter", refuse)
    assert scrape(client)["state", "unreachable"] == 1
