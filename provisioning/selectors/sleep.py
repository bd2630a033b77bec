"""Reads how an unused cluster wakes."""

from __future__ import annotations

from provisioning.models import Cluster


def wakes_slowly(cluster: Cluster) -> bool:
    """Return whether an unused cluster's wake has to start a pod."""
    return cluster.region.backend == "kubernetes"
