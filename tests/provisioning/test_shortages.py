"""A shortage shows soon in a large region, and looking for it costs the API server few requests."""

import json
from copy import copy
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest
from django.db.models import F
from django.db.models.functions import Now

from common.errors import Permanent
from provisioning import executor
from provisioning.backends.engine.client import NodeResponse
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.client.api import Listing
from provisioning.backends.kubernetes.objects.events import find_warned_clusters
from provisioning.models import Cluster, ClusterReading
from provisioning.monitoring import readings
from tests.provisioning.backends.kubernetes_objects import CLUSTER_ID, NOW, SETTINGS, stamp
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy, reloaded

LATER = datetime(2100, 1, 1, tzinfo=UTC)


@dataclass
class CountingApi:
    """An API server with more nodes than could run here. `reasons` has the shortages, by namespace."""

    events: list = field(default_factory=list)
    reasons: dict = field(default_factory=dict)
    refuses_lists: bool = False
    requests: int = 0
    now: datetime = NOW

    def find(self, *_, **__):
        self.requests += 1
        if self.refuses_lists:
            raise Permanent("Forbidden.")
        return Listing(tuple(self.events), "")

    def request_pod(self, namespace, *_):
        self.requests += 1
        return NodeResponse(200, json.dumps({"state": "serving", "reason": self.reasons.get(namespace)}).encode())


def warning(cluster_id, reason="ProbeWarning", count=1, seconds_ago=5):
    metadata = {"namespace": f"fp-{cluster_id}"}
    return {"metadata": metadata, "reason": reason, "count": count, "lastTimestamp": stamp(seconds_ago)}


@pytest.fixture
def cluster(alice, region):
    """An idle cluster that was read two minutes ago."""
    row = create_healthy(alice, cluster_request())
    Cluster.objects.update(due_at=LATER)
    ClusterReading.objects.create(cluster=row, read_at=Now() - timedelta(minutes=2))
    return reloaded(row)


@pytest.fixture
def api(cluster, monkeypatch):
    backend = KubernetesBackend(SETTINGS)
    backend._api = CountingApi()
    executor.BACKENDS["pretend"] = lambda _slug: backend
    executor.backend_of.cache_clear()
    monkeypatch.setattr(readings, "monotonic", lambda: 0.0)
    return backend._api


def fill_region(cluster, total):
    """Add idle clusters whose turn comes before this one's."""
    rows = []
    for number in range(total - 1):
        row = copy(cluster)
        audience = copy(cluster.audience)
        row.pk = audience.pk = uuid4()
        row.name = f"idle-{number}"
        row.audience = audience
        rows.append(row)
    type(cluster.audience).objects.bulk_create(row.audience for row in rows)
    Cluster.objects.bulk_create(rows, batch_size=200)


def list_enqueued():
    return list(Cluster.objects.exclude(due_at=LATER))


@pytest.mark.parametrize(("total", "lists"), [(36, 0), (37, 1)])
def test_idle_clusters_cost_at_most_one_request_more_than_their_rotation(cluster, api, total, lists):
    fill_region(cluster, total)

    readings.read_due()

    assert api.requests == readings.NODES_PER_PASS + lists
    assert list_enqueued() == []


@pytest.mark.parametrize(("total", "rotation"), [(40, 12), pytest.param(4000, 67, marks=pytest.mark.product)])
def test_a_cluster_with_a_warning_is_reconciled_after_one_pass(cluster, api, total, rotation):
    fill_region(cluster, total)
    api.reasons[f"fp-{cluster.pk}"] = "disk_low"
    api.events.append(warning(cluster.pk))

    readings.read_due()

    assert list_enqueued() == [cluster]
    assert api.requests == rotation + 2


def test_a_warning_comes_before_clusters_that_may_grow(cluster, api, monkeypatch):
    fill_region(cluster, 40)
    others = Cluster.objects.exclude(pk=cluster.pk)
    others.update(max_disk_gib=8)
    ClusterReading.objects.bulk_create(ClusterReading(cluster=row, fill_percent=60) for row in others)
    api.reasons[f"fp-{cluster.pk}"] = "disk_low"
    api.events.append(warning(cluster.pk))
    monkeypatch.setattr(readings, "PASS_SECONDS", 0)

    readings.read_due()

    assert list_enqueued() == [cluster]


def test_a_shortage_without_a_warning_is_reconciled_at_its_turn(cluster, api):
    api.reasons[f"fp-{cluster.pk}"] = "memory_low"

    readings.read_due()

    assert list_enqueued() == [cluster]


@pytest.mark.parametrize("has_ended", [False, True])
def test_a_known_shortage_is_reconciled_when_it_ends(cluster, api, has_ended):
    api.reasons[f"fp-{cluster.pk}"] = "disk_low"
    readings.read_due()
    fill_region(cluster, 40)
    short = cluster.stored_health | {"nodes": [cluster.stored_health["nodes"][0] | {"state": "short"}]}
    Cluster.objects.filter(pk=cluster.pk).update(stored_health=short, due_at=LATER)
    ClusterReading.objects.update(read_at=F("read_at") - 2 * readings.INTERVAL)
    if has_ended:
        api.reasons.clear()

    readings.read_due()

    assert (cluster in list_enqueued()) == has_ended


def test_the_rotation_goes_on_if_the_warnings_cannot_be_listed(cluster, api):
    fill_region(cluster, 40)
    api.refuses_lists = True

    readings.read_due()

    assert ClusterReading.objects.exclude(cluster=cluster).count() == readings.NODES_PER_PASS


@pytest.mark.parametrize(
    ("event", "is_warned"),
    [
        pytest.param(warning(CLUSTER_ID, seconds_ago=310), True, id="a lasting shortage"),
        pytest.param(warning(CLUSTER_ID, seconds_ago=900), False, id="an earlier shortage"),
        pytest.param(warning(CLUSTER_ID, "Unhealthy", count=3), False, id="an ordinary start"),
        pytest.param(warning(CLUSTER_ID, "Unhealthy", count=25), True, id="a kubelet that holds events back"),
        pytest.param(warning("other"), False, id="another application"),
    ],
)
def test_which_events_make_a_cluster_urgent(event, is_warned):
    assert bool(find_warned_clusters([event], NOW)) == is_warned
