"""What each kind of region can do with Flowplane's engine so far. Pure."""

from __future__ import annotations

# Values of Region.backend. The region that tests keep in memory runs several nodes, so that the planner's rules for
# them stay tested.
_SINGLE_NODE_BACKENDS = frozenset({"local", "kubernetes"})


def runs_several_nodes(backend: str) -> bool:
    """Return whether clusters in regions of this kind can have more than one node or partition."""
    return backend not in _SINGLE_NODE_BACKENDS
