"""The objects of a cluster with one node, in the API server's format."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

from provisioning.backends.engine.node import restore_from
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.spec import DesiredCluster, Lifecycle
from tests.provisioning.backends.kubernetes_harness import FIRST, SMALL

CLUSTER_ID = UUID("5d3b1c9e-6c4f-4f5e-9d2b-0f6f8f1f2a3b")
NOW = datetime(2026, 11, 28, 12, 0, tzinfo=UTC)
SETTINGS = KubernetesSettings("r", None, Path("chart"), Path("ca"), Path("key"), image="a/b")
DESIRED = DesiredCluster(
    CLUSTER_ID, 1, Lifecycle.RUNNING, FIRST, SMALL, f"{CLUSTER_ID}/1", f"{CLUSTER_ID}.region.example"
)
LABELS = {"app.kubernetes.io/component": "engine", "flowplane.dev/cluster": str(CLUSTER_ID)}


def stamp(seconds_ago: float) -> str:
    return (NOW - timedelta(seconds=seconds_ago)).strftime("%Y-%m-%dT%H:%M:%SZ")


def namespace(**metadata: Any) -> dict[str, Any]:
    return {"metadata": {"name": f"fp-{CLUSTER_ID}", "labels": LABELS, **metadata}}


def workload(replicas: int = 1, release: str = "1.2.0", timeline: int = 0, age_seconds: float = 60) -> dict[str, Any]:
    started = {"flowplane.dev/digest": DESIRED.digest, "flowplane.dev/release": release}
    started["flowplane.dev/data-epoch"] = str(timeline)
    return {
        "metadata": {
            "name": "engine",
            "creationTimestamp": stamp(age_seconds),
            "annotations": {"flowplane.dev/starts": "1"},
        },
        "spec": {"replicas": replicas, "template": {"metadata": {"annotations": started}}},
    }


def pod(desired: DesiredCluster = DESIRED, age_seconds: float = 60, **status: Any) -> dict[str, Any]:
    annotations = {
        "flowplane.dev/digest": desired.digest,
        "flowplane.dev/release": desired.release.version,
        "flowplane.dev/data-epoch": str(desired.data.timeline),
        "flowplane.dev/restore-from": restore_from(desired.data),
    }
    metadata = {"name": "engine-0", "uid": "u", "labels": LABELS, "annotations": annotations}
    servers = {"name": "FLOWPLANE_ENGINE_LOG_SERVERS", "value": ",".join("a" * desired.size.replication_factor)}
    return {
        "metadata": {**metadata, "creationTimestamp": stamp(age_seconds)},
        "spec": {"containers": [{"env": [servers]}]},
        "status": {"phase": "Running", **status},
    }


def ready(desired: DesiredCluster = DESIRED, since: float = 60) -> dict[str, Any]:
    return pod(
        desired,
        conditions=[{"type": "Ready", "status": "True", "lastTransitionTime": stamp(since)}],
        containerStatuses=[{"name": "engine", "state": {"running": {}}, "restartCount": 0}],
    )


def exited(code: int, desired: DesiredCluster = DESIRED, state: str = "waiting") -> dict[str, Any]:
    container = {"name": "engine", "state": {state: {}}, "lastState": {"terminated": {"exitCode": code}}}
    return pod(desired, containerStatuses=[container])
