"""The product's Celery application, with fake regions in which there is nothing to do.

    celery -A tools.bench.queue_region worker ...

Every cluster is observed as converged, so only the reconciler is measured: claim, lease, plan and record.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from types import SimpleNamespace
from typing import Any, cast
from uuid import UUID

from django.conf import settings
from redis import Redis

from config.celery import app
from provisioning import executor
from provisioning.backends.base import ClusterBackend, FoundCluster
from provisioning.backends.engine.figures import NodeFigures
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.key_scope import KeyScope
from provisioning.backends.engine.stores.store import StoreClient, require_store
from provisioning.domain.cells import FIRST_CELL
from provisioning.domain.spec import DesiredCluster, Endpoint, ObservedCluster, ObservedNode, ReleaseState

__all__ = ["app"]

BACKEND = "bench"
IDLE, REPORTING, SLOW = "bench-idle", "bench-reporting", "bench-slow"
# The duration of `observe` in the slow region: longer than a reconciliation, shorter than an engine start.
DELAY_SECONDS = 0.05
# With this age the reconciler assumes that a watch is running, and does not recheck within half a minute.
OBSERVED_AGE_SECONDS = 0.1


def started_key(cluster_id: UUID) -> str:
    """Return the Redis key for the time of a reconciliation's first call to its region."""
    return f"bench.started.{cluster_id}"


def redis_client() -> Redis:
    """Return a client of the broker's Redis, which reports results to the benchmark."""
    return Redis(unix_socket_path=settings.CELERY_BROKER_URL.removeprefix("redis+socket://"))


class ConvergedBackend:
    """A backend whose clusters are always in their desired state."""

    def __init__(self, slug: str) -> None:
        self._delay_seconds = DELAY_SECONDS if slug == SLOW else 0.0
        self._redis = redis_client() if slug == REPORTING else None

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        if self._redis is not None:
            self._redis.lpush(started_key(desired.cluster_id), time.time())
        if self._delay_seconds:
            time.sleep(self._delay_seconds)
        nodes = tuple(
            ObservedNode(
                node_id=node,
                running=True,
                digest=desired.digest,
                release=desired.release.version,
                responds=True,
                healthy=True,
            )
            for node in desired.node_ids
        )
        return ObservedCluster(
            exists=True,
            nodes=nodes,
            available=True,
            healthy_partitions=desired.size.partitions,
            release=ReleaseState.READY,
            endpoint=Endpoint(f"{desired.host_name}:26500"),
            age_seconds=OBSERVED_AGE_SECONDS,
        )

    def read_usage(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> None:
        """Give no reading, because few reconciliations take one."""

    def read_figures(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> NodeFigures:
        return NodeFigures(NodeStatus.SERVING)

    def read_region_record(self) -> Mapping[str, Any]:
        return {}

    def write_region_record(self, record: Mapping[str, Any]) -> None:
        pass

    @property
    def store_access(self) -> SimpleNamespace:
        return SimpleNamespace(find_scope=KeyScope, renew_key=lambda _: 86_400)

    def publish_keys(self, jwks: Mapping[str, Any]) -> None:
        pass

    def inventory(self) -> Iterator[FoundCluster]:
        return iter(())

    def bucket(self) -> Bucket:
        return StoreClient(require_store(None))


# The other backend methods are never called, because there is nothing to do.
executor.BACKENDS[BACKEND] = lambda slug: cast(ClusterBackend, ConvergedBackend(slug))
