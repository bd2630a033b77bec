"""Desired and observed states for the tests of pure modules."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from uuid import UUID

from provisioning.domain.spec import (
    DesiredCluster,
    DesiredRelease,
    DesiredSize,
    Lifecycle,
    ObservedCluster,
    ObservedNode,
    ReleaseState,
)

RELEASE = DesiredRelease("1.2.0")
SIZE = DesiredSize(nodes=1, partitions=1, replication_factor=1, memory_mib=640, heap_mib=160, disk_mib=1024)


def desired(lifecycle: Lifecycle = Lifecycle.RUNNING, *, audience: str = "a/1", **overrides: Any) -> DesiredCluster:
    base = DesiredCluster(UUID(int=1), 1, lifecycle, RELEASE, SIZE, audience=audience, host_name="a.example")
    return replace(base, **overrides)


DIGEST = desired().digest
HEALTHY_NODE = ObservedNode(0, running=True, digest=DIGEST, release="1.2.0", responds=True, healthy=True)
HEALTHY = ObservedCluster(exists=True, nodes=(HEALTHY_NODE,), available=True, release=ReleaseState.READY)
STOPPED = ObservedCluster(exists=True, nodes=(ObservedNode(0, digest=DIGEST),), release=ReleaseState.READY)
NOTHING = ObservedCluster()
