"""With real processes: a region whose API server accepts connections but never responds does not block others."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest
import yaml
from django.db.models import F
from django.db.models.functions import Now

from provisioning import services, workqueue
from provisioning.backends.kubernetes.client.watch import ALWAYS_WATCHED
from provisioning.domain.enums import OperationState
from provisioning.models import Cluster, Operation, Region
from tests.factories import Person, make_person
from tests.provisioning import shared_region
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.shared_region import SharedRegion

pytestmark = pytest.mark.faults

TIMEOUT_SECONDS = 120.0
CLUSTERS = 12


@pytest.fixture
def hung_server() -> Iterator[socket.socket]:
    """A listening socket that never responds."""
    with socket.create_server(("127.0.0.1", 0), backlog=512) as listener:
        listener.settimeout(TIMEOUT_SECONDS)
        yield listener


@pytest.fixture
def unreachable(
    shared: SharedRegion, hung_server: socket.socket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Region]:
    """A Kubernetes region behind that socket, with due clusters of another organization."""
    slug = f"{shared.folder.name}-dead"
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "it",
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        "clusters": [{"name": "it", "cluster": {"server": f"http://127.0.0.1:{hung_server.getsockname()[1]}"}}],
        "users": [{"name": "it", "user": {"token": "anything"}}],
    }
    (tmp_path / f"{slug}.yaml").write_text(yaml.safe_dump(config))
    monkeypatch.setenv("FLOWPLANE_KUBECONFIG_DIR", str(tmp_path))
    region = Region.objects.create(slug=slug, name="Dead", backend="kubernetes", domain="dead.example")
    make_clusters(make_person().organization, CLUSTERS, region=slug)
    yield region
    Operation.objects.filter(cluster__region=region).delete()
    Cluster.objects.filter(region=region).delete()
    region.delete()


@pytest.mark.timeout(3 * TIMEOUT_SECONDS + 60)
def test_a_cluster_starts_while_another_region_is_unreachable(
    committed: Person, shared: SharedRegion, unreachable: Region, tmp_path: Path
) -> None:
    blocked = Cluster.objects.filter(region=unreachable)
    running = [shared_region.spawn(name, shared.folder, log=tmp_path / f"{name}.log") for name in ("worker", "clock")]
    try:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while (
            blocked.filter(failures__gt=0).count() < CLUSTERS
            or Region.objects.get(pk=unreachable.pk).unreachable_since is None
        ):
            assert time.monotonic() < deadline, "the outage was not detected"
            time.sleep(0.1)
        waits = []
        for number in range(2):
            blocked.update(due_at=Now() - timedelta(seconds=1), failures=F("failures") % 3)
            started = time.monotonic()
            deadline = started + TIMEOUT_SECONDS
            operation = services.create_cluster(
                actor=committed.actor, request=cluster_request(region=shared.folder.name, name=f"cluster {number}")
            )
            while Operation.objects.get(pk=operation.pk).state != OperationState.SUCCEEDED:
                assert time.monotonic() < deadline, "the unreachable region blocks the other one"
                time.sleep(0.05)
            waits.append(time.monotonic() - started)
        print(f"accepted -> healthy with an unreachable region: {', '.join(f'{wait:.1f} s' for wait in waits)}")
    finally:
        for process in running:
            shared_region.kill_process(process)
    first = blocked.earliest("created_at")
    reasons = {condition["reason"] for condition in first.conditions if condition["status"] == "Unknown"}
    assert reasons == {"RegionUnreachable"}


def test_only_a_responding_region_counts_as_watched(
    shared: SharedRegion, unreachable: Region, hung_server: socket.socket, tmp_path: Path
) -> None:
    watch = shared_region.spawn("watch", shared.folder, log=tmp_path / "watch.log")
    try:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not workqueue.is_watched(shared.folder.name):
            assert time.monotonic() < deadline, (tmp_path / "watch.log").read_text()
            time.sleep(0.1)
        connections = [hung_server.accept()[0] for _ in ALWAYS_WATCHED]
        watch.terminate()
        assert watch.wait(timeout=120) == 0
    finally:
        shared_region.kill_process(watch)
    for connection in connections:
        connection.close()
    assert workqueue.is_watched(shared.folder.name)
    assert not workqueue.is_watched(unreachable.slug)
