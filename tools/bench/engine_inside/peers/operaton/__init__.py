"""Operaton 1.0.3, a BPMN engine on a relational database. Maven downloads it on the first run."""

from tools.bench.engine_inside.peers.operaton.server import running_operaton

__all__ = ["running_operaton"]
