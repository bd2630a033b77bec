"""The public Zeebe gateway protocol over the engine's commands, and the check of access tokens."""

from flowplane_engine.node.gateway.handlers import partition_handlers
from flowplane_engine.node.gateway.methods import methods, node_handlers

__all__ = ["methods", "node_handlers", "partition_handlers"]
