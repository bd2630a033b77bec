"""The engine features that each backend supports so far. Pure."""

from __future__ import annotations

# Values of `Region.backend`. The tests' in-memory region runs several nodes, which keeps that planner logic tested.
_SINGLE_NODE_BACKENDS = frozenset({"local", "kubernetes"})


def runs_several_nodes(backend: str) -> bool:
    """Return whether clusters in regions of this kind can have more than one node or partition."""
    return backend not in _SINGLE_NODE_BACKENDS
